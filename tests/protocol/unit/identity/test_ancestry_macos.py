"""Every ancestry case on a Mac's process table, where some processes show only their name."""

import re
from pathlib import Path
from typing import Any

import pytest

from sot_tui.base.process_backends.interface import ProcessStatus
from sot_tui.base.processes import UNKNOWN
from sot_tui.comm.home import CommHome
from sot_tui.identity import ancestry, joining, session_identity, start as session_start
from sot_tui.identity.ancestry import AncestorAgentsReport, TerminalAncestryCheckResult
from tests.protocol.golden.tables import rows
from tests.support.fake_session import FakeSession, MachineWithAncestors

LISTING = Path(__file__).parents[3].joinpath("data", "macos", "ps.txt").read_text(encoding="utf-8")
"""A Mac's processes in the form that `ps` prints, with the trees of all cases. `(name)` has hidden arguments."""
ALPHA = "ws-alpha-1"
BETA = "ws-beta-2"
GAMMA = "ws-gamma-3"
EPS = "ws-eps-5"


def parse_listing(listing):
    lines = (re.fullmatch(r" *(\d+) +(\d+) (.*)", line) for line in listing.split("\n"))
    return {int(line[1]): (int(line[2]), line[3].split()) for line in lines if line}


TABLE = parse_listing(LISTING)


class Mac(MachineWithAncestors):
    """A Mac with a table of each pid's parent and arguments. The session is one of these processes."""

    def __init__(self, pid: int, table=TABLE) -> None:
        super().__init__()
        self._pid = pid
        self._table = table

    def pid(self) -> int:
        return self._pid

    def read_process_start_time(self, pid: int) -> str | None:
        return "1767323045" if pid == self._pid else None

    def read_process_status(self, pid):
        if pid not in self._table:
            return None
        parent, args = self._table[pid]
        return ProcessStatus(parent, args[0].strip("()"))

    def read_process_arguments(self, pid):
        args = self._table[pid][1]
        return UNKNOWN if args[0].startswith("(") else args


def walked(pid, table=TABLE):
    return ancestry.read_ancestors(CommHome("/none", procs=Mac(pid, table)), pid)


def judged(pid: int, row: str = "", table=TABLE) -> AncestorAgentsReport:
    return ancestry.analyze_ancestry(walked(pid, table), row)


def chain_table(chain, ends="top"):
    """Return a table in which pid 100 has these ancestors, nearest first. If it ends short, one is missing."""
    return {
        place + 100: (place + 101 if place < len(chain) or ends != "top" else 0, args)
        for place, args in enumerate([["sot-tui"], *chain])
    }


OK = TerminalAncestryCheckResult.OK
UNREAD = TerminalAncestryCheckResult.UNREAD
OTHER = TerminalAncestryCheckResult.OTHER_CAPSULE
TOP = TerminalAncestryCheckResult.TOP
CASES: dict[str, tuple[int, str, tuple[str, ...], TerminalAncestryCheckResult]] = {
    "one agent": (732, "", ("claude",), OK),
    "no agent, and an editor on its notes": (760, "", (), OK),
    "an application whose path has a space above": (657, "", (), OK),
    "a node host and its native child, same arguments": (802, "", ("codex",), OK),
    "a node host and its native child, other arguments": (812, "", ("codex", "codex"), OK),
    "a node host in its npm package, below it a node that hosts none": (832, "", ("claude",), OK),
    "an agent inside an agent": (843, "", ("codex", "claude"), OK),
    "a row's process": (913, ALPHA, ("claude",), OK),
    "an agent inside a row's agent": (915, ALPHA, ("claude", "claude"), OK),
    "another row's capsule": (913, BETA, ("claude",), OTHER),
    "a row named from outside": (732, ALPHA, ("claude",), TOP),
    "a path behind the dashes": (922, BETA, ("claude",), OTHER),
    "reparented, naming no row": (990, "", (), OK),
    "reparented away from its row": (990, ALPHA, (), TOP),
    "a parent that has ended": (991, "", (), UNREAD),
    "a process that is not listed": (4711, "", (), UNREAD),
    "64 ancestors": (1060, "", (), OK),
    "65 ancestors": (1061, "", (), UNREAD),
    "a native agent without arguments, alone": (975, "", ("claude",), OK),
    "a native agent without arguments, below its host": (972, "", ("codex", "codex"), OK),
    "a node without arguments": (978, "", (), UNREAD),
    "a capsule without arguments": (982, ALPHA, ("claude",), OTHER),
    "a line break in an argument": (1101, "", ("codex", "claude"), OK),
}


@pytest.mark.parametrize(("pid", "row", "agents", "verdict"), CASES.values(), ids=CASES)
def test_each_contract_case_is_judged_on_a_mac_listing_as_on_linux(
    pid: int, row: str, agents: tuple[str, ...], verdict: TerminalAncestryCheckResult
) -> None:
    """SUB-09: if macOS hides a process's arguments, only its name is known.

    Such an agent counts as a layer of its own, even below its node host. Such a node process causes a refusal.
    """
    walk = walked(pid)
    assert len(walk.chain) <= ancestry.MAX_ANCESTORS
    assert ancestry.analyze_ancestry(walk, row) == AncestorAgentsReport(agents, verdict)


@pytest.mark.parametrize("row", rows("agent-layers"), ids=lambda row: row["what"])
def test_golden_ancestry_on_a_mac_matches_the_observed_verdict(row: dict[str, Any]) -> None:
    walk = walked(100, chain_table(row["chain"], row["walk_ends"]))
    judgement = ancestry.analyze_ancestry(walk, row["row"])
    assert (list(judgement.agents), judgement.verdict.value) == (row["agents"], row["verdict"])


# -- known limits of the walk -----------------------------------------------------------------------------------------


def test_host_and_child_whose_arguments_differ_only_in_blanks_are_two_agents() -> None:
    """LIM-03: `ps` would collapse the white space, but we compare the exact arguments."""
    table = chain_table([["codex", "exec", "a  b"], ["node", "codex", "exec", "a b"]])
    assert judged(100, table=table).agents == ("codex", "codex")


def test_agent_and_capsule_are_recognised_in_a_path_with_a_space() -> None:
    """LIM-01: `ps` would lose the boundaries between arguments, but we read them exactly."""
    table = chain_table([["/My Tools/claude"], ["/My Tools/sot-capsule", f"/a -- b/workspaces/{GAMMA}", "--", "x"]])
    assert judged(100, GAMMA, table) == AncestorAgentsReport(("claude",), OK)


@pytest.mark.parametrize(
    ("argv", "verdict"),
    [
        (["/Python.app/Contents/MacOS/Python", "-E", "-P", "-m", "sot_tui.engine.rows.capsule"], OK),
        (["python3", "tool.py", "-m", "sot_tui.engine.rows.capsule"], TOP),
        (["grep", "sot_tui.engine.rows.capsule"], TOP),
    ],
)
def test_capsule_is_identified_by_its_module_if_python_has_replaced_its_argv0(argv, verdict) -> None:
    assert judged(100, ALPHA, chain_table([[*argv, f"/s/workspaces/{ALPHA}", "--", "sh"]])).verdict is verdict


def test_state_root_inside_another_rows_voyages_matches_that_row_too() -> None:
    """LIM-02: a state root nested under a second row's `voyages` makes the capsule pass for both rows."""
    assert judged(952, EPS).verdict is OK
    assert judged(952, ALPHA).verdict is OK


def test_agent_under_another_name_is_not_seen_in_the_listing() -> None:
    """LIM-01: agents are recognised by name.

    An unlisted agent is missed, as is a renamed one with unreadable arguments. Node running under an agent's name can
    cause a false refusal.
    """
    assert judged(995).agents == ("claude",)
    assert judged(987).agents == ("codex",)
    assert judged(998).agents == ("codex", "codex")


@pytest.mark.parametrize(
    "table",
    [{}, {100: (101, ["sh"])}, {100: (100, ["sh"])}, {100: (101, ["sh"]), 101: (100, ["sh"])}],
    ids=["empty", "a missing parent", "own parent", "a ring"],
)
def test_incomplete_or_invalid_process_table_is_refused(table) -> None:
    assert judged(100, table=table).verdict is UNREAD


# -- the verbs --------------------------------------------------------------------------------------------------------


def on_mac(folder: Path, pid: int, row: str = "") -> FakeSession:
    session = FakeSession(folder)
    session.home = session.home.replace(procs=Mac(pid))
    if row:
        session.environ["SOT_WORKSPACE_ID"] = row
    return session


@pytest.mark.parametrize(
    ("pid", "row", "said"),
    [
        (843, "", "this process runs under codex, started inside claude's session"),
        (915, ALPHA, "this process runs under claude, started inside claude's session"),
        (978, "", "this process's ancestors cannot be read in full"),
        (732, ALPHA, f"this process names row {ALPHA} but is not shown to run inside that row's capsule"),
        (913, BETA, f"this process names row {BETA} but is not shown to run inside that row's capsule"),
    ],
)
def test_verbs_create_nothing_if_the_listing_refuses_the_process(
    comm_home: Path, pid: int, row: str, said: str
) -> None:
    session = on_mac(comm_home.parent, pid, row)
    assert said in (session.who_am_i().refusal or "")
    assert said in session.assert_join_refused().notes[-1]
    started = session_start.start_session(session.home, session.environ, str(session.cwd))
    assert (started.handle, said in started.notes[-1]) == ("", True)
    assert not comm_home.exists()


def test_row_proved_by_the_listing_joins_reads_and_leaves_as_its_handle(comm_home: Path) -> None:
    session = on_mac(comm_home.parent, 913, ALPHA)
    assert session.assert_joins().handle == "alpha-Box-A"
    assert session.agents()["alpha-Box-A"]["workspace_id"] == ALPHA
    assert session.who_am_i().name == "alpha-Box-A"
    stray = on_mac(comm_home.parent, 732)
    stray.write_self_file("alpha-Box-A\nrepo=alpha\nroot={root}\n")
    assert session_identity.explain_why_cannot_send(stray.who_am_i()) is not None
    assert isinstance(joining.unregister_session(session.home, session.who_am_i()), joining.LeaveSuccess)


def test_parent_listed_as_a_daemon_may_send_a_rows_event(comm_home: Path) -> None:
    """WRK-12: only a direct child of sotd may use SOT_COMM_ROW_HANDLE."""
    assert ancestry.read_parent_program_name(on_mac(comm_home.parent, 916).home, 916) == "sotd"
    assert ancestry.read_parent_program_name(on_mac(comm_home.parent, 732).home, 732) == "zsh"


def test_lineage_is_incomplete_if_a_process_is_not_listed(comm_home: Path) -> None:
    home = on_mac(comm_home.parent, 732).home
    walk = ancestry.read_process_and_ancestors(home, 732)
    assert (walk.chain[0].args[0], walk.complete) == ("/bin/sh", True)
    assert not ancestry.read_process_and_ancestors(home, 4711).complete
