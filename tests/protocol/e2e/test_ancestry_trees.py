"""Who acts as whom, asked by the installed command at the foot of real process trees.

Each tree is bash under other names: `node cli.js --x` is bash as `node`, which runs a script called `cli.js`. A tree
lives in a pid namespace of its own, so that its top is the top and nothing above the tests counts.
"""

import json
import os
import shlex
import shutil
import subprocess
import sys
from collections.abc import Callable
from itertools import cycle, islice

import pytest

from sot_tui.comm.home import CommHome
from sot_tui.fleet.planned import proposal_file
from tests.support.e2e.cli_sandbox import COMMAND, CliSandbox
from tests.support.forking.preloaded import open_filled_stdin

ROW = "ws-1"
OTHER_UID = 65534

INPUT = '{"session_id": "s1", "prompt": "go", "tool_name": "Bash", "source": "startup"}'
"""What a hook is given, each of them alike."""
WRITERS = (
    ("send", "@beta-box", "x"), ("hook", "prompt"), ("poll",), ("hook", "stop"), ("status", "working", "x"),
    ("hook", "session-start"), ("join",), ("hook", "blocked"), ("leave",), ("hook", "permission"),
    ("hook", "heartbeat"),
)  # fmt: skip
"""What would change the comm home. The refused trees of a test take them in turns."""

pytestmark = [
    pytest.mark.e2e,
    pytest.mark.mail,
    pytest.mark.skipif(not sys.platform.startswith("linux"), reason="/proc and pid namespaces are Linux's"),
]

SCRIPT = """\
export LEVEL=$((LEVEL + 1))
. "$TREE/$LEVEL"
exit $?
"""
"""What every process of a tree runs: the next level, which stands in a file by its number."""

ORPHAN = """\
parent=$$
(
  while read -r _ _ _ above _ </proc/$BASHPID/stat && [ "$above" = "$parent" ]; do :; done
  export LEVEL=$((LEVEL + 1))
  . "$TREE/$LEVEL" >"$TREE/out" 2>"$TREE/err"
  echo $? >"$TREE/code.new"
  mv "$TREE/code.new" "$TREE/code"
) &
exit 0
"""
"""A level that starts the next one and ends, so that this one is another's child before it goes on."""


class Trees:
    """Process trees over the box of alpha, who is joined."""

    def __init__(self, box: CliSandbox, *before: str) -> None:
        self.box = box
        self.folder = box.comm.parent / "tree"
        self.folder.mkdir()
        self.before = before or ("unshare", "-Urpf", "--mount-proc")
        self.run_path = self.script("run")
        self.writers = cycle(WRITERS)
        self.writers_each = 2

    def script(self, path: str) -> str:
        """Make a file that any process of a tree can run as its script."""
        file = self.folder / path
        file.parent.mkdir(parents=True, exist_ok=True)
        file.write_text(SCRIPT)
        return str(file)

    def plain(self, name: str, *more: str) -> list[str]:
        return [name, self.run_path, *more]

    def capsule(self, row: str = ROW, path: str = "/opt/sot/sot-capsule") -> list[str]:
        return self.plain(path, f"/state/sot/workspaces/{row}")

    def claim(self, row: str) -> None:
        """Bind alpha to a row, with that row's own self file."""
        book = self.box.read_registry()
        book["agents"]["alpha-box"]["workspace_id"] = row
        self.box.comm.joinpath("registry.json").write_text(json.dumps(book), encoding="utf-8")
        selves = self.box.comm / "self"
        shutil.copy(selves / "box__nopane.txt", selves / f"box__{row}.txt")

    def lay(self, levels: tuple[list[str], ...], command: tuple[str, ...]) -> None:
        for number, argv in enumerate(levels[1:], 2):
            text = f"(exec -a {shlex.quote(argv[0])} bash {shlex.join(argv[1:])})\n"
            (self.folder / str(number)).write_text(ORPHAN if argv == ["orphan"] else text)
        (self.folder / str(len(levels) + 1)).write_text(f"{shlex.join(command)}\n")

    def run(
        self, levels: tuple[list[str], ...], environ: dict[str, str], command: tuple[str, ...] = (COMMAND, "context")
    ) -> tuple[int, str, str]:
        """Run a command below these processes, the top one first."""
        self.lay(levels, command)
        top = levels[0]
        start = ["bash", "-c", f"exec -a {shlex.quote(top[0])} bash {shlex.join(top[1:])}"]
        with open_filled_stdin(INPUT.encode()) as stdin:
            ran = subprocess.run(
                [*self.before, *start],
                cwd=self.box.work,
                env={**self.box.env, "TREE": str(self.folder), "LEVEL": "1", **environ},
                capture_output=True,
                text=True,
                check=False,
                stdin=stdin,
                timeout=60,
            )
        return ran.returncode, ran.stdout, ran.stderr

    def acts(self, *levels: list[str], **environ: str) -> str:
        """Return the handle that the command may act as, which must not be refused."""
        code, out, err = self.run(levels, environ)
        assert code == 0, (out, err)
        facts = dict(line.partition("=")[::2] for line in out.splitlines())
        return facts.get("NAME", "")

    def refused(self, *levels: list[str], **environ: str) -> str:
        """Return why the command has no identity; no verb and no hook of it may change anything."""
        before = self.snapshot()
        code, out, err = self.run(levels, environ)
        assert (code, out) == (1, "")
        for words in islice(self.writers, self.writers_each):
            self.run(levels, environ, (COMMAND, *words))
            assert self.snapshot() == before, words
        return err.removeprefix("comm-context: ").rstrip("\n")

    def snapshot(self) -> dict[str, tuple[int, bytes]]:
        return {
            str(path): (path.stat().st_mtime_ns, path.read_bytes() if path.is_file() else b"")
            for path in self.box.comm.rglob("*")
        }


@pytest.fixture
def trees(joined: CliSandbox) -> Trees:
    made = Trees(joined)
    probe = subprocess.run([*made.before, "true"], capture_output=True, check=False)
    if probe.returncode:
        pytest.skip(f"no pid namespace can be made here: {probe.stderr.decode()}")
    return made


UNREAD = (
    "this process's ancestors cannot be read in full, so it has no comm identity; nothing was read, sent or stamped"
)


def outside(row: str = ROW) -> str:
    return (
        f"this process names row {row} but is not shown to run inside that row's capsule, so it has no comm identity; "
        "nothing was read, sent or stamped; start it inside the row, or as its own row"
    )


def inside(one: str, other: str) -> str:
    return (
        f"this process runs under {one}, started inside {other}'s session, so it has no comm identity — nothing was "
        "read, sent or stamped; do not retry or join: an agent that needs its own handle is started as its own row"
    )


# -- agents -----------------------------------------------------------------------------------------------------------


def test_process_under_at_most_one_agent_acts_as_its_handle(trees: Trees) -> None:
    """SUB-03: a process may use a handle with one agent above it, but not with two."""
    top = trees.plain("init")
    cli = trees.script("node_modules/@anthropic-ai/claude-code/cli.js")
    for levels in (
        [],
        [trees.plain("claude")],
        [trees.plain("bash"), trees.plain("/usr/local/bin/claude", "--resume"), trees.plain("sh")],
        [trees.plain("-codex")],
        [["node", cli, "--x"]],
        [["node", trees.script("mcp/server.js")], trees.plain("claude")],
        [trees.plain("claude-monitor"), trees.plain("claude"), trees.plain("vim", "claude.md")],
    ):
        assert trees.acts(top, *levels) == "alpha-box", levels


def test_agent_inside_another_agent_is_refused_and_writes_nothing(trees: Trees) -> None:
    """SUB-12: a nested agent and its children get no handle, and their hooks leave the comm home untouched."""
    trees.box.write_inbox(b'{"from":"b","to":"alpha-box","msg":"x"}\n')
    top = trees.plain("init")
    trees.writers_each = max(trees.writers_each, 6)  # all of them, between the two trees
    codex = trees.plain("codex", "exec")
    claude = trees.plain("claude", "-p")
    assert trees.refused(top, trees.plain("claude"), trees.plain("bash"), codex) == inside("codex", "claude")
    assert trees.refused(top, codex, claude, trees.plain("bash"), trees.plain("make")) == inside("claude", "codex")
    # And what it was held to is no empty word: the session's own hook writes.
    assert trees.run((top, trees.plain("claude")), {}, (COMMAND, "hook", "prompt"))[0] == 0
    assert trees.box.read_registry()["agents"]["alpha-box"]["floor"] == "user"


def test_node_host_and_its_own_native_child_count_as_one_agent(trees: Trees) -> None:
    """SUB-04: a node host and the binary it starts directly are one agent if their arguments match."""
    top = trees.plain("init")
    host = ["node", trees.script("lib/node_modules/@openai/codex/bin/codex.js"), trees.run_path, "--model", "a b"]
    native = ["/opt/codex/vendor/codex", trees.run_path, "--model", "a b"]
    assert trees.acts(top, host, native, trees.plain("bash")) == "alpha-box"
    other = ["/opt/codex/vendor/codex", trees.run_path, "--model", "a", "b"]
    assert trees.refused(top, host, other) == inside("codex", "codex")
    assert trees.refused(top, host, trees.plain("sh"), native) == inside("codex", "codex")
    assert trees.refused(top, host, ["claude", *native[1:]]) == inside("claude", "codex")


VERBS = (
    ("send", "--broadcast", "x"), ("relay", "send", "@beta-box", "x"), ("poll",), ("join", "--name", "other"),
    ("join", "--repin"), ("leave", "--name", "beta-box"), ("session-start",), ("status", "prompt"), ("status", "done"),
    ("spawn", "."), ("despawn", "beta"), ("probe", "x"), ("worktree-new", "x"), ("worktree-sync",), ("worktree-clean",),
)  # fmt: skip
"""Everything that a process without an identity may not do."""


@pytest.mark.parametrize("row", ["", ROW], ids=["an agent inside an agent", "a row it is not shown to run in"])
def test_no_verb_of_a_refused_tree_changes_anything(trees: Trees, row: str) -> None:
    """SUB-12, ROW-05: after a refusal, no verb touches mail, the registry, rows or git."""
    trees.box.write_inbox(b'{"from":"b","to":"alpha-box","msg":"secret"}\n')
    subprocess.run(["git", "init", "-q", str(trees.box.work)], check=True)
    before = trees.snapshot()
    work = sorted(trees.box.work.rglob("*"))
    levels = (trees.plain("init"), trees.plain("claude"), *([] if row else [trees.plain("codex", "exec")]))
    for words in VERBS:
        code, out, err = trees.run(levels, {"SOT_WORKSPACE_ID": row}, (COMMAND, *words))
        event = words == ("status", "prompt")  # WRK-16: events succeed without doing or printing anything
        assert code == (0 if event or words == ("session-start",) else 1), (words, err)
        assert ((outside() if row else inside("codex", "claude")) in err) is not event, words
        assert "secret" not in out, words
        assert trees.snapshot() == before, words
        assert sorted(trees.box.work.rglob("*")) == work, words


# -- rows -------------------------------------------------------------------------------------------------------------


def test_process_under_the_capsule_of_its_row_acts_as_the_rows_handle(trees: Trees) -> None:
    """ROW-04: a capsule's row is identified by a workspace path in the arguments ahead of `--`."""
    trees.claim(ROW)
    top = trees.plain("init")
    claude = trees.plain("claude")
    said = {"SOT_WORKSPACE_ID": ROW}
    assert trees.acts(top, trees.capsule(), claude, **said) == "alpha-box"
    voyage = trees.plain("sot-capsule", f"--state=/s/workspaces/{ROW}/voyages/3", "--", "claude")
    assert trees.acts(top, voyage, claude, **said) == "alpha-box"
    # What is above the capsule is no part of the row: the daemon may have been started from a session.
    assert trees.acts(top, trees.plain("codex"), claude, trees.plain("sotd"), trees.capsule(), claude, **said)
    assert trees.refused(top, trees.capsule(), claude, trees.plain("codex"), **said) == inside("codex", "claude")


def make_repository(trees: Trees, path: str) -> str:
    """Create a repository at a path relative to alpha's project, and return it quoted for a shell."""
    folder = trees.box.work / path
    subprocess.run(["git", "init", "-q", str(folder)], check=True)
    return shlex.quote(str(folder))


def run_in_row(trees: Trees, line: str, *agents: list[str]) -> tuple[int, str, str]:
    """Run a shell line in alpha's terminal, below these agents."""
    levels = (trees.plain("init"), trees.capsule(), *agents)
    return trees.run(levels, {"SOT_WORKSPACE_ID": ROW, "SOT": COMMAND}, ("bash", "-c", line))


@pytest.mark.parametrize(("agent", "path"), [("claude", "vendor/lib"), ("codex", "../docs"), ("", "../docs")])
def test_process_in_its_terminal_keeps_its_address_and_project_in_another_repository(
    trees: Trees, agent: str, path: str
) -> None:
    trees.claim(ROW)
    trees.box.write_inbox(b'{"from":"b","to":"alpha-box","msg":"the walrus"}\n')
    verbs = ("context", "poll", "send @beta-box hello", "status waiting 'for CI'", "list")
    line = " && ".join([f"cd {make_repository(trees, path)}", *(f'"$SOT" {verb}' for verb in verbs)])
    code, out, err = run_in_row(trees, line, *([trees.plain(agent)] if agent else []))
    assert (code, err) == (0, "")
    for expected in (f"REPO=alpha\nPROJECT_ROOT={trees.box.work}\nNAME=alpha-box\n", "the walrus", "<- me"):
        assert expected in out
    assert json.loads(trees.box.sent)["repo"] == "alpha"
    entry = trees.box.read_registry()["agents"]["alpha-box"]
    assert (entry["root"], entry["waiting"]) == (str(trees.box.work), "for CI")


def test_hook_in_another_repository_acts_for_the_terminals_project(trees: Trees) -> None:
    trees.claim(ROW)
    docs = make_repository(trees, "../docs")
    for event, expected in (("session-start", "idle"), ("prompt", "working")):
        assert run_in_row(trees, f'cd {docs} && "$SOT" hook {event}', trees.plain("claude"))[0] == 0
        entry = trees.box.read_registry()["agents"]["alpha-box"]
        assert (entry["root"], entry.get("state", "idle")) == (str(trees.box.work), expected)


def test_tasks_that_are_proposed_from_another_repository_are_for_the_agents_project(trees: Trees) -> None:
    trees.claim(ROW)
    line = f'cd {make_repository(trees, "../docs")} && echo "- Add tax" > list.md && "$SOT" plan list.md'
    code, _, err = run_in_row(trees, line, trees.plain("claude"))
    assert (code, f"for your project, {trees.box.work}," in err) == (0, True), err
    (proposal,) = proposal_file.PROPOSAL_FILE.load(CommHome(str(trees.box.comm)).disk, trees.box.env)
    assert proposal.root == str(trees.box.work)


@pytest.mark.guard
def test_join_in_another_repository_is_refused_even_in_the_terminal(trees: Trees) -> None:
    trees.claim(ROW)
    docs = make_repository(trees, "../docs")
    before = trees.snapshot()
    code, _, err = run_in_row(trees, f'cd {docs} && "$SOT" join', trees.plain("claude"))
    assert (code, "REFUSING to put a 'docs' identity" in err) == (3, True)
    _, out, err = run_in_row(trees, f'cd {docs} && "$SOT" session-start', trees.plain("claude"))
    assert ("identity=FAIL" in out, "REFUSED:" in err) == (True, True)
    assert trees.snapshot() == before


@pytest.mark.guard
@pytest.mark.parametrize(("first", "second"), [("", "claude"), ("claude", "gemini"), ("gemini", "codex")])
def test_agent_that_was_started_in_another_repository_does_not_get_the_terminals_mail(
    trees: Trees, first: str, second: str
) -> None:
    trees.claim(ROW)
    trees.box.write_inbox(b'{"from":"b","to":"alpha-box","msg":"secret"}\n')
    line = f"""cd {make_repository(trees, "../docs")} && (exec -a {second} bash -c '"$SOT" poll; exit $?')"""
    code, out, err = run_in_row(trees, line, *([trees.plain(first)] if first else []))
    assert (code, out, "doesn't match this project" in err) == (1, "", True)


def test_process_that_names_an_unproved_row_is_refused(trees: Trees) -> None:
    """ROW-05: claiming a row fails unless the walk reaches a capsule that provably belongs to it."""
    trees.claim(ROW)
    top = trees.plain("init")
    claude = trees.plain("claude")
    said = {"SOT_WORKSPACE_ID": ROW}
    assert trees.refused(top, claude, **said) == outside()  # a stray that exports a row's id
    assert trees.refused(top, trees.capsule("ws-2"), claude, **said) == outside()
    assert trees.refused(top, trees.capsule(), trees.capsule("ws-2"), claude, **said) == outside()
    assert trees.refused(top, trees.capsule("ws-12"), claude, **said) == outside()
    behind = trees.plain("sot-capsule", "--", f"/s/workspaces/{ROW}")
    assert trees.refused(top, behind, claude, **said) == outside()
    assert trees.refused(top, trees.capsule(path="sot-capsule-helper"), claude, **said) == outside()
    pinned = {"SOT_COMM_SELF_FILE": str(trees.box.comm / "self" / f"box__{ROW}.txt")}
    assert trees.refused(top, claude, **pinned) == outside()
    assert trees.refused(top, trees.capsule("ws-2"), claude, **pinned, SOT_WORKSPACE_ID="ws-2") == outside()


@pytest.mark.torture
@pytest.mark.parametrize(
    "story",
    [
        test_agent_inside_another_agent_is_refused_and_writes_nothing,
        test_node_host_and_its_own_native_child_count_as_one_agent,
        test_process_under_the_capsule_of_its_row_acts_as_the_rows_handle,
        test_process_that_names_an_unproved_row_is_refused,
    ],
)
def test_no_writer_changes_anything_in_any_refused_tree(trees: Trees, story: Callable[[Trees], None]) -> None:
    trees.writers_each = len(WRITERS)
    story(trees)


def test_id_exported_over_a_private_self_file_is_not_a_row_id(trees: Trees) -> None:
    """HLD-21: an exported id is ignored when the pinned self file belongs to no row."""
    private = trees.box.comm / "self" / "private.txt"
    shutil.copy(trees.box.comm / "self" / "box__nopane.txt", private)
    said = {"SOT_COMM_SELF_FILE": str(private), "SOT_WORKSPACE_ID": ROW}
    top = trees.plain("init")
    assert trees.acts(top, trees.plain("claude"), **said) == "alpha-box"
    trees.claim(ROW)
    code, out, err = trees.run((top, trees.plain("claude")), said)
    assert code == 0
    assert "NAME=\n" in out
    assert f"@alpha-box belongs to row {ROW}; this process carries no row id, so it is not this row's inbox" in err


def test_reparented_process_is_refused_in_a_row_and_passes_outside_rows(
    trees: Trees,
) -> None:
    """ROW-06, LIM-01: reparenting cuts a process off from its row; outside rows, it hides the agents above."""
    trees.claim(ROW)
    levels = (trees.capsule(), trees.plain("bash"), ["orphan"])
    assert orphaned(trees, levels, {"SOT_WORKSPACE_ID": ROW}) == (1, "", f"comm-context: {outside()}\n")
    trees.claim("")
    code, out, _ = orphaned(trees, (trees.plain("claude"), trees.plain("codex"), ["orphan"]), {})
    assert code == 0
    assert "NAME=alpha-box\n" in out


def orphaned(trees: Trees, levels: tuple[list[str], ...], environ: dict[str, str]) -> tuple[int, str, str]:
    """Run a tree whose last process ends before the command starts; the top waits until that has answered."""
    for name in ("out", "err", "code"):
        (trees.folder / name).unlink(missing_ok=True)
    waits = trees.folder / "waits"
    waits.write_text(SCRIPT.replace("exit $?", 'until [ -e "$TREE/code" ]; do sleep 0.01; done\nexit 0'))
    code, _, err = trees.run((["init", str(waits)], *levels), environ)
    assert code == 0, err
    answered = [(trees.folder / name).read_text() for name in ("code", "out", "err")]
    return int(answered[0]), answered[1], answered[2]


# -- what cannot be read ----------------------------------------------------------------------------------------------


@pytest.mark.parametrize("deep", [64, 65])
def test_tree_deeper_than_64_processes_is_refused(trees: Trees, deep: int) -> None:
    """SUB-07: a chain of more than 64 processes is too long to verify, so the caller is refused."""
    code, out, err = trees.run((trees.plain("sh"),) * deep, {})
    if deep == 64:
        assert (code, "NAME=alpha-box\n" in out) == (0, True), err
    else:
        assert (code, out, err) == (1, "", f"comm-context: {UNREAD}\n")


@pytest.mark.root
@pytest.mark.parametrize("hidden", [False, True])
def test_tree_with_a_hidden_ancestor_of_another_account_is_refused(joined: CliSandbox, hidden: bool) -> None:
    """SUB-07: the caller is refused if an ancestor's entry in /proc cannot be read."""
    option = "hidepid=invisible" if hidden else "hidepid=off"
    mount = f'mount -t proc -o {option} proc /proc && exec "$@"'
    trees = Trees(joined, "unshare", "-pfm", "--propagation", "private", "sh", "-c", mount, "sh")
    drop = ("setpriv", f"--reuid={OTHER_UID}", f"--regid={OTHER_UID}", "--clear-groups", COMMAND, "context")
    for path in (joined.comm.parent, *joined.comm.parent.rglob("*")):
        os.chown(path, OTHER_UID, OTHER_UID)
    code, out, err = trees.run((trees.plain("init"), trees.plain("claude")), {}, drop)
    if hidden:
        assert (code, out, err) == (1, "", f"comm-context: {UNREAD}\n")
    else:
        assert (code, "NAME=alpha-box\n" in out) == (0, True), err
