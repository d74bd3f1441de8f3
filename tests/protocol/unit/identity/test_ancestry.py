"""The walk up the process tree: what is judged is in the golden table; here is what is read, and what cannot be."""

import os
import subprocess
import sys
import tempfile
from pathlib import Path
from typing import NamedTuple

import pytest

from sot_tui.base.process_backends import procfs
from sot_tui.base.process_proof import SystemProcessInfo
from sot_tui.comm.home import CommHome
from sot_tui.identity import ancestry
from sot_tui.identity.ancestry import AncestorChain, AncestorProcess, TerminalAncestryCheckResult


class Entry(NamedTuple):
    """One process of a made-up /proc."""

    parent: int
    args: bytes = b"sh\0"
    started: int = 1
    state: bytes = b"S"


def write_process(pid: int, entry: Entry) -> None:
    folder = Path(procfs.ROOT, str(pid))
    folder.mkdir(exist_ok=True)
    zeros = b" ".join([b"0"] * 17)
    (folder / "stat").write_bytes(
        b"%d (a) b) %s %d %s %d 0 0\n" % (pid, entry.state, entry.parent, zeros, entry.started)
    )
    (folder / "cmdline").write_bytes(entry.args)


linux_only = pytest.mark.skipif(sys.platform != "linux", reason="/proc is Linux's")


def walked(table: dict[int, Entry], pid: int = 9, procs: SystemProcessInfo | None = None) -> AncestorChain:
    """Write a /proc that holds only `table`, and let the real backend walk it."""
    with tempfile.TemporaryDirectory() as root, pytest.MonkeyPatch.context() as patch:
        patch.setattr(procfs, "ROOT", root)
        for number, entry in table.items():
            write_process(number, entry)
        return ancestry.read_ancestors(CommHome("/none", procs=procs or SystemProcessInfo()), pid)


@linux_only
def test_walk_reaches_the_top_if_every_ancestor_is_readable() -> None:
    table = {9: Entry(5, started=30), 5: Entry(1, b"bash\0-c\0a b\0", 20), 1: Entry(0, b"/sbin/init\0", 10)}
    assert walked(table) == AncestorChain(
        (AncestorProcess(("bash", "-c", "a b")), AncestorProcess(("/sbin/init",))), complete=True
    )


@linux_only
def test_walk_from_this_process_starts_with_its_parent() -> None:
    walk = ancestry.read_ancestors(CommHome("/none"), os.getpid())
    with open(f"/proc/{os.getppid()}/cmdline", "rb") as file:
        assert "\0".join(walk.chain[0].args).encode() == file.read().removesuffix(b"\0")


@linux_only
@pytest.mark.parametrize("deep", [64, 65])
def test_walk_over_more_than_64_ancestors_is_refused(deep: int) -> None:
    """SUB-07, SUB-09: a chain of more than 64 processes is too long to verify, so the caller is refused."""
    table = {number: Entry(number + 1 if number <= deep else 0) for number in range(1, deep + 2)}
    walk = walked(table, 1)
    assert walk.complete is (deep == 64)
    assert (ancestry.analyze_ancestry(walk, "").verdict is TerminalAncestryCheckResult.OK) is (deep == 64)


@linux_only
@pytest.mark.parametrize(
    ("what", "table"),
    [
        ("a parent that is hidden", {9: Entry(5)}),
        ("an ancestor that is hidden", {9: Entry(5), 5: Entry(3)}),
        ("a parent that has ended", {9: Entry(5), 5: Entry(1, state=b"Z"), 1: Entry(0)}),
        ("a later process under the parent's id", {9: Entry(5, started=7), 5: Entry(1, started=8), 1: Entry(0)}),
        ("nothing at all", {}),
    ],
    ids=lambda value: value if isinstance(value, str) else "",
)
def test_walk_is_refused_if_an_ancestor_cannot_be_read(what: str, table: dict[int, Entry]) -> None:
    walk = walked(table)
    assert not walk.complete, what
    refusal = ancestry.analyze_ancestry(walk, "").identity_refusal_reason("")
    assert refusal is not None
    assert "cannot be read in full" in refusal


@linux_only
def test_walk_continues_at_the_new_parent_if_the_old_one_has_just_ended() -> None:
    class Reparented(SystemProcessInfo):
        def read_process_status(self, pid):
            if pid == 5:
                write_process(9, Entry(1, started=30))
            return super().read_process_status(pid)

    walk = walked({9: Entry(5, started=30), 1: Entry(0, b"init\0", 1)}, procs=Reparented())
    assert walk == AncestorChain((AncestorProcess(("init",)),), complete=True)


@linux_only
def test_walk_keeps_empty_or_non_utf8_arguments_unchanged() -> None:
    table = {9: Entry(5), 5: Entry(4, b"a\xff\0\0b\0"), 4: Entry(0, b"")}
    assert walked(table).chain == (AncestorProcess(("a\udcff", "", "b")), AncestorProcess(()))


@linux_only
def test_parent_lookup_names_its_program() -> None:
    code = (
        "import os; from sot_tui.identity import ancestry; from sot_tui.comm.home import CommHome; "
        "print(ancestry.read_parent_program_name(CommHome('/none'), os.getpid()))"
    )
    outer = ["bash", "-c", 'exec -a /x/sotd bash -c \'"$0" -c "$1"; exit\' "$0" "$1"', sys.executable, code]
    ran = subprocess.run(outer, capture_output=True, text=True, check=True)
    assert ran.stdout == "sotd\n"


def judged(*chain: tuple[str, ...], row: str = "") -> ancestry.AncestorAgentsReport:
    return ancestry.analyze_ancestry(AncestorChain(tuple(AncestorProcess(args) for args in chain), complete=True), row)


@pytest.mark.parametrize(
    ("script", "agents"),
    [
        ("/usr/lib/node_modules/@anthropic-ai/claude-code/cli.js", ("claude",)),
        ("node_modules/@openai/codex/bin/run.js", ("codex",)),
        ("C:\\npm\\node_modules\\@openai\\codex\\bin\\x.js", ("codex",)),
        ("/usr/lib/node_modules/@openai/codex-other/x.js", ()),
        ("/srv/codex/server.js", ()),
    ],
)
def test_node_with_an_argument_in_an_agents_package_is_that_agent(script: str, agents: tuple[str, ...]) -> None:
    """SUB-04: node counts as an agent if an argument is an agent's name or a path inside its package."""
    assert judged(("bash", "x"), ("node", "--inspect", script, "a")).agents == agents


def test_node_child_of_another_node_host_counts_as_a_second_agent() -> None:
    """SUB-04: a node host merges with the agent binary it started, and with nothing else."""
    assert judged(("node", "codex.js", "a"), ("node", "codex.js", "a")).agents == ("codex", "codex")


def test_capsule_whose_folder_comes_after_the_dashes_is_another_capsule() -> None:
    chain = ("sot-capsule", "--", "/s/workspaces/ws-1")
    assert judged(chain, row="ws-1").verdict is TerminalAncestryCheckResult.OTHER_CAPSULE
    assert judged(chain).verdict is TerminalAncestryCheckResult.OK


def test_unknown_arguments_match_nothing() -> None:
    """SUB-10, ROW-05: with unreadable arguments, an agent counts as one layer and node causes a refusal."""
    native = AncestorProcess(("codex",), args_complete=False)
    host = AncestorProcess(("node", "codex"))
    assert ancestry.analyze_ancestry(AncestorChain((native, host), complete=True), "").agents == ("codex", "codex")
    assert (
        ancestry.analyze_ancestry(AncestorChain((native,), complete=True), "").verdict is TerminalAncestryCheckResult.OK
    )
    assert (
        ancestry.analyze_ancestry(
            AncestorChain((AncestorProcess(("node",), args_complete=False),), complete=True), ""
        ).verdict
        is TerminalAncestryCheckResult.UNREAD
    )
    capsule = AncestorChain((AncestorProcess(("sot-capsule",), args_complete=False),), complete=True)
    assert ancestry.analyze_ancestry(capsule, "ws-1").verdict is TerminalAncestryCheckResult.OTHER_CAPSULE


@linux_only
def test_command_line_that_equals_the_end_mark_ends_the_walk_as_at_the_top() -> None:
    """LIM-06: on Linux, the command line `!end` is mistaken for the root of the process tree."""
    above = {5: Entry(3, b"claude\0"), 3: Entry(2, b"!end\0"), 2: Entry(1, b"codex\0")}
    walk = walked({9: Entry(5), **above})
    assert walk == AncestorChain((AncestorProcess(("claude",)),), complete=True)
    assert ancestry.analyze_ancestry(walk, "ws-1").verdict is TerminalAncestryCheckResult.TOP
    more = walked({9: Entry(5), **above, 3: Entry(2, b"!end\0x\0"), 1: Entry(0)})
    assert ancestry.analyze_ancestry(more, "").agents == ("claude", "codex")


@pytest.mark.parametrize("mark", ["\x1f", "\x1e", "\x1c", "\x1b", "\n", "\r"])
@linux_only
def test_argument_with_a_record_mark_is_still_one_argument(mark: str) -> None:
    """LIM-04: marker bytes cannot split an argument, as our walk uses no text record."""
    hidden = f"x{mark}codex{mark}!end".encode()
    table = {9: Entry(5), 5: Entry(4, b"node\0" + hidden + b"\0"), 4: Entry(0, b"init\0")}
    walk = walked(table)
    assert walk.chain[0].args == ("node", hidden.decode())
    assert ancestry.analyze_ancestry(walk, "").agents == ()
