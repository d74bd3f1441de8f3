"""The rows of a box, with real capsules: made, watched, adopted, resumed, ended; whatever is killed, and when."""

import asyncio
import json
import os
import signal
import subprocess
import time
from collections.abc import Iterator
from pathlib import Path

import pytest

from sot_tui.base import paths
from sot_tui.base.process_proof import SystemProcessInfo
from sot_tui.engine.terminals.capsule import orphans
from sot_tui.engine.terminals.row import FINAL_PHASES, NewTerminalSpec, Row, TerminalPhase, TerminalRequestRefused
from sot_tui.engine.terminals.row_manager import RowManager
from sot_tui.engine.terminals.row_screens import TerminalInputResult
from tests.support.polling import eventually
from tests.terminals.rows.real_rows import RowManagerFactory, find_capsules_under

pytestmark = pytest.mark.e2e
SHELL = ("/bin/sh", "-c", "stty -echo; echo up; while read line; do echo got $line; done")
EXITS_AS_TOLD = ("/bin/sh", "-c", "echo up; read x; exit $x")
"""It prints first, because a silent agent counts as ready only after two seconds."""


@pytest.fixture
def project(private_folder: Path) -> Path:
    folder = private_folder / "src" / "api"
    folder.mkdir(parents=True)
    return folder


async def made(
    rows: RowManager,
    project: Path,
    label: str = "api",
    command: tuple[str, ...] = SHELL,
    name: str = "",
    task: str = "",
) -> Row:
    row = await rows.create_terminal(NewTerminalSpec(label, str(project), command=command, agent_name=name, task=task))
    assert isinstance(row, Row), row
    await eventually(lambda: now(rows, label).phase is TerminalPhase.READY)
    return now(rows, label)


def folder_of(row: Row) -> str:
    return paths.row_folder(os.environ, row.id)


def capsules(row: Row) -> list[int]:
    return find_capsules_under(folder_of(row))


async def text(rows: RowManager, row: Row) -> str:
    shown = await rows.screens.read_screen(row.id)
    assert not isinstance(shown, TerminalRequestRefused), shown
    return "\n".join("".join(cell.data for cell in line).rstrip(" ") for line in shown.screen.rows)


async def shows(rows: RowManager, row: Row, words: str) -> None:
    async with asyncio.timeout(60):
        while words not in await text(rows, row):  # noqa: ASYNC110  (asked of another process)
            await asyncio.sleep(0.05)


def now(rows: RowManager, key: str = "api") -> Row:
    row = rows.find_terminal(key)
    assert row is not None
    return row


async def runs_anew(rows: RowManager, run: str) -> None:
    await eventually(lambda: now(rows).run != run and now(rows).phase is TerminalPhase.READY)


def agent_of(capsule: int) -> int:
    children = Path(f"/proc/{capsule}/task/{capsule}/children").read_text().split()
    assert len(children) == 1
    return int(children[0])


async def test_new_row_runs_its_agent_in_the_folder_with_the_protocols_arguments(
    start_row_manager: RowManagerFactory, project: Path
) -> None:
    async with start_row_manager() as rows:
        row = await made(rows, project, name="api-box", task="say hi")
        assert row.phase is TerminalPhase.READY
        assert row.id.startswith("ws-api-")
        assert rows.find_terminal("api") == row == rows.find_terminal(row.id)
        await shows(rows, row, "up")
        (capsule,) = capsules(row)
        words = Path(f"/proc/{capsule}/cmdline").read_bytes().split(b"\0")
        assert folder_of(row).encode() in words[: words.index(b"--")]
        assert os.path.basename(words[0]) == b"sot-capsule"
        agent = agent_of(capsule)
        environ = dict(one.split(b"=", 1) for one in Path(f"/proc/{agent}/environ").read_bytes().split(b"\0") if one)
        assert environ[b"SOT_WORKSPACE_ID"] == row.id.encode()
        assert environ[b"SOT_COMM_NAME"] == b"api-box"
        assert os.readlink(f"/proc/{agent}/cwd") == str(project)
        assert os.stat(folder_of(row)).st_mode & 0o777 == 0o700
        assert rows.addresses.find_row_id_by_handle("api-box") == row.id
        assert await rows.addresses.read_running_agent_addresses() == ("api-box",)


async def test_agent_gets_a_line_that_is_typed_with_enter(start_row_manager: RowManagerFactory, project: Path) -> None:
    async with start_row_manager() as rows:
        row = await made(rows, project)
        await shows(rows, row, "up")
        assert await rows.screens.type_input("api", b"hello", enter=True) == TerminalInputResult(5, "sent")
        await shows(rows, row, "got hello")
        refused = await rows.screens.type_input("nobody", b"x", enter=False)
        assert refused == TerminalRequestRefused("unknown_workspace", "unknown workspace: nobody")


@pytest.mark.guard
async def test_refused_create_changes_nothing(
    start_row_manager: RowManagerFactory, project: Path, comm_home: Path
) -> None:
    """Each refusal has its own message and comes before any change of state."""
    file = project.parent / "file"
    file.write_text("")
    other = project.parent / "other"
    other.mkdir()
    async with start_row_manager() as rows:
        row = await made(rows, project)
        existing = {"workspace_id": row.id, "slug": "api", "label": "api"}
        cases = {
            NewTerminalSpec("x", str(project) + "/no"): TerminalRequestRefused(
                "no_such_path", f"project_root does not exist: {project}/no"
            ),
            NewTerminalSpec("x", f"{project}\n"): TerminalRequestRefused(
                "no_such_path", f"project_root holds a sign that no row's file can carry: {project}\n"
            ),
            NewTerminalSpec("x", "relative"): TerminalRequestRefused(
                "no_such_path",
                "project_root does not exist: relative",
            ),
            NewTerminalSpec("x", str(file)): TerminalRequestRefused(
                "not_a_directory",
                f"project_root is not a directory: {file}",
            ),
            NewTerminalSpec("x", str(project)): TerminalRequestRefused(
                "duplicate_root",
                "project_root is already registered as workspace 'api' (slug 'api')",
                (("existing", existing),),
            ),
            NewTerminalSpec("API", str(other)): TerminalRequestRefused(
                "label_in_use",
                "workspace 'api' (slug 'api') is in use (capsule row, phase 'ready'): attach to it, or destroy it "
                "before creating it again",
                (("existing", {**existing, "phase": "ready"}),),
            ),
            NewTerminalSpec("x", str(other), agent_name="a b"): TerminalRequestRefused(
                "bad_agent_name", 'invalid agent_name "a b" (want 1-64 chars of [A-Za-z0-9._-])'
            ),
            NewTerminalSpec("x", str(other), agent="emacs"): TerminalRequestRefused(
                "bad_agent",
                "unknown agent kind 'emacs' (want claude | codex | gemini | copilot | opencode | pi | none)",
            ),
            NewTerminalSpec("x", str(other), runtime="tmux"): TerminalRequestRefused(
                "bad_runtime", 'unknown runtime "tmux" (want "capsule" or "")'
            ),
            NewTerminalSpec("x", str(comm_home.parent)): TerminalRequestRefused("state_root_inside_project", ""),
            NewTerminalSpec("x", str(other), account="work"): TerminalRequestRefused("unknown_account", ""),
            NewTerminalSpec("x", str(other), command=("no-such-program",)): TerminalRequestRefused(
                "unsupported_agent_on_this_host",
                "",
            ),
        }
        files = sorted(Path(os.environ["XDG_CONFIG_HOME"]).rglob("*"))
        for wanted, refusal in cases.items():
            said = await rows.create_terminal(wanted)
            assert isinstance(said, TerminalRequestRefused), wanted
            assert said.code == refusal.code
            if refusal.message:
                assert said == refusal
            else:
                assert said.message
        assert rows.list_rows() == (row,)
        assert sorted(Path(os.environ["XDG_CONFIG_HOME"]).rglob("*")) == files


async def test_create_is_rolled_back_if_the_program_cannot_be_run(
    start_row_manager: RowManagerFactory, project: Path
) -> None:
    broken = project / "broken"
    broken.write_text("#!/no/such/interpreter\n")
    broken.chmod(0o755)
    async with start_row_manager() as rows:
        said = await rows.create_terminal(NewTerminalSpec("api", str(project), command=(str(broken),)))
        assert isinstance(said, TerminalRequestRefused)
        assert said.code == "capsule_spawn_failed"
        assert said.message.startswith("capsule workspace could not be started: ")
        assert rows.list_rows() == ()
        assert list(Path(os.environ["XDG_CONFIG_HOME"]).rglob("*.toml")) == []
        assert find_capsules_under(f"{paths.daemon_state_folder(os.environ)}/workspaces/") == []


async def test_destroyed_row_has_ended_and_its_entry_and_file_are_gone(
    start_row_manager: RowManagerFactory, project: Path, comm_home: Path
) -> None:
    """This covers the local host's entries that point to the row, and the entry under the row's stored name."""
    async with start_row_manager() as rows:
        row = await made(rows, project, name="api-box")
        entry = {"host": "BOX", "last_seen": ""}
        agents = {
            "one": {**entry, "workspace_id": row.id},
            "api-box": entry,
            "other": {**entry, "workspace_id": "ws-other"},
            "far": {"host": "mac", "workspace_id": row.id},
        }
        (comm_home / "registry.json").write_text(json.dumps({"protocol_version": 1, "agents": agents}))
        gone = await rows.stop_and_remove_terminal("api")
        assert isinstance(gone, Row)
        assert gone.id == row.id
        left = json.loads((comm_home / "registry.json").read_text())["agents"]
        assert left == {"other": agents["other"], "far": agents["far"]}
        assert capsules(row) == []
        assert rows.list_rows() == ()
        assert list(Path(os.environ["XDG_CONFIG_HOME"]).rglob("*.toml")) == []
        assert await rows.stop_and_remove_terminal("api") == TerminalRequestRefused(
            "unknown_workspace", "unknown workspace: api"
        )


async def test_row_is_not_removed_and_says_why_if_its_end_cannot_be_written(
    start_row_manager: RowManagerFactory, project: Path
) -> None:
    """A capsule ends only when its agent's end is on disk: on a full one its row is not removed, and says why."""
    async with start_row_manager() as rows:
        rows.capsules.end_secs = 1.0
        row = await made(rows, project)
        (draft,) = (f"{path}/run.json.draft" for path in Path(folder_of(row), "voyages").iterdir())
        os.mkdir(draft)
        refused = await rows.stop_and_remove_terminal("api")
        assert isinstance(refused, TerminalRequestRefused)
        assert refused.code == "capsule_end_not_reached"
        assert refused.message.endswith("does not end: its end is not on disk yet: Is a directory")
        assert now(rows).phase is TerminalPhase.ENDING
        os.rmdir(draft)
        await eventually(lambda: capsules(row) == [])
        assert isinstance(await rows.stop_and_remove_terminal("api"), Row)


async def test_row_is_not_removed_if_its_lock_cannot_be_inspected(
    start_row_manager: RowManagerFactory, project: Path
) -> None:
    async with start_row_manager() as rows:
        rows.capsules.end_secs = 1.0
        row = await made(rows, project)
        lock = Path(folder_of(row), "supervisor.lock")
        lock.unlink()
        lock.mkdir()
        refused = await rows.stop_and_remove_terminal("api")
        assert isinstance(refused, TerminalRequestRefused)
        assert refused.code == "capsule_end_not_reached"
        assert refused.message.endswith("whether its terminal process runs is not known: Is a directory")
        assert rows.find_terminal("api") is not None


async def test_row_stays_and_says_how_its_agent_ended(start_row_manager: RowManagerFactory, project: Path) -> None:
    async with start_row_manager() as rows:
        row = await made(rows, project, command=EXITS_AS_TOLD, name="api-box")
        await rows.screens.type_input("api", b"3\r", enter=False)
        await eventually(lambda: now(rows).phase is TerminalPhase.ENDED)
        ended = rows.find_terminal("api")
        assert ended is not None
        assert ended.ended == "it exited with 3"
        assert rows.addresses.find_row_id_by_handle("api-box") == ""
        assert await rows.addresses.read_running_agent_addresses() == ()
        await eventually(lambda: capsules(row) == [])
        refused = await rows.screens.type_input("api", b"x", enter=False)
        assert refused == TerminalRequestRefused(
            "capsule_not_ready", "capsule row not ready (phase: ended_no_respawn)", (("phase", "ended_no_respawn"),)
        )
        again = await rows.restarts.restart_agent("api")
        assert isinstance(again, Row)
        assert again.ended == ""
        await runs_anew(rows, row.run)


async def test_reported_end_is_not_reported_again_by_a_later_engine(
    start_row_manager: RowManagerFactory, project: Path
) -> None:
    """An end is told once, by the engine that sees it first; one that starts later finds it as it is."""
    told = "agent 'api' has ended: it exited with 3"
    async with start_row_manager() as rows:
        row = await made(rows, project, command=EXITS_AS_TOLD)
        await rows.screens.type_input("api", b"3\r", enter=False)
        await eventually(lambda: now(rows).phase is TerminalPhase.ENDED)
        assert rows.log_lines.count(told) == 1  # type: ignore[attr-defined]  # of the test's
    for _ in range(2):
        async with start_row_manager() as rows:
            await eventually(lambda: now(rows).phase is TerminalPhase.ENDED)
            assert not [words for words in rows.log_lines if "has ended" in words]  # type: ignore[attr-defined]  # as above
    async with start_row_manager() as rows:
        await eventually(lambda: now(rows).phase is TerminalPhase.ENDED)
        assert isinstance(await rows.restarts.restart_agent("api"), Row)
        await runs_anew(rows, row.run)
        await rows.screens.type_input("api", b"3\r", enter=False)
        await eventually(lambda: now(rows).phase is TerminalPhase.ENDED)
        assert rows.log_lines.count(told) == 1, "another run has ended"  # type: ignore[attr-defined]  # as above


async def test_end_that_no_engine_saw_is_reported_by_the_next_one_with_its_age(
    start_row_manager: RowManagerFactory, project: Path
) -> None:
    async with start_row_manager() as rows:
        row = await made(rows, project, command=("/bin/sh", "-c", "echo up; sleep 600"))
    folder = Path(paths.row_folder(os.environ, row.id))
    os.kill(agent_of(capsules(row)[0]), signal.SIGKILL)
    record = folder / "voyages" / row.run / "run.json"
    await eventually(lambda: json.loads(record.read_text())["ended"] is not None)
    await eventually(lambda: capsules(row) == [])
    record.write_text(json.dumps(json.loads(record.read_text()) | {"ended": time.time() - 7200}))
    async with start_row_manager() as rows:
        await eventually(lambda: now(rows).phase is TerminalPhase.ENDED)
        assert rows.log_lines == ["agent 'api' has ended: it was ended by signal 9, 2h ago"]  # type: ignore[attr-defined]


async def test_row_names_the_signal_that_killed_its_agent(start_row_manager: RowManagerFactory, project: Path) -> None:
    async with start_row_manager() as rows:
        row = await made(rows, project)
        os.kill(agent_of(capsules(row)[0]), signal.SIGKILL)
        await eventually(lambda: now(rows).phase is TerminalPhase.ENDED)
        assert now(rows).ended == "it was ended by signal 9"


async def test_restarted_daemon_finds_the_row_as_it_was(start_row_manager: RowManagerFactory, project: Path) -> None:
    async with start_row_manager() as rows:
        row = await made(rows, project)
        await rows.screens.type_input("api", b"before", enter=True)
        await shows(rows, row, "got before")
        (capsule,) = capsules(row)
    async with start_row_manager() as rows:
        again = rows.find_terminal("api")
        assert again is not None
        assert (again.phase, again.run, capsules(row)) == (TerminalPhase.READY, row.run, [capsule])
        assert "got before" in await text(rows, again)


async def test_run_of_a_killed_capsule_is_resumed(start_row_manager: RowManagerFactory, project: Path) -> None:
    async with start_row_manager(crash_pauses=(0.1, 0.1, 0.1, 0.1, 0.1)) as rows:
        row = await made(rows, project)
        (capsule,) = capsules(row)
        agent = agent_of(capsule)
        os.kill(capsule, signal.SIGKILL)
        await runs_anew(rows, row.run)
        await eventually(lambda: not lives(agent))
        assert len(capsules(row)) == 1
        assert any("its terminal process is gone" in line for line in rows.log_lines)  # type: ignore[attr-defined]


async def test_restart_that_fails_unexpectedly_is_reported_and_retried(
    start_row_manager: RowManagerFactory, project: Path
) -> None:
    """A box that has no thread left, say: the row's watch goes on, and nobody has to find out by its silence."""
    async with start_row_manager(crash_pauses=(0.1, 0.1, 0.1, 0.1, 0.1)) as rows:
        row = await made(rows, project)
        start = rows.capsules._starting

        async def fails_once(*_work: object) -> None:
            rows.capsules._starting = start
            raise RuntimeError("can't start new thread")

        rows.capsules._starting = fails_once  # type: ignore[assignment]
        (capsule,) = capsules(row)
        os.kill(capsule, signal.SIGKILL)
        await runs_anew(rows, row.run)
        assert "agent 'api': RuntimeError: can't start new thread" in rows.log_lines  # type: ignore[attr-defined]


async def test_capsule_killed_without_a_daemon_is_resumed_when_one_starts(
    start_row_manager: RowManagerFactory, project: Path
) -> None:
    async with start_row_manager() as rows:
        row = await made(rows, project)
    for capsule in capsules(row):
        os.kill(capsule, signal.SIGKILL)
    async with start_row_manager() as rows:
        again = rows.find_terminal("api")
        assert again is not None
        assert again.phase is TerminalPhase.READY
        assert again.run != row.run


async def test_run_that_ended_without_a_daemon_is_not_restarted(
    start_row_manager: RowManagerFactory, project: Path
) -> None:
    async with start_row_manager() as rows:
        row = await made(rows, project)
    os.kill(agent_of(capsules(row)[0]), signal.SIGTERM)
    await eventually(lambda: capsules(row) == [])
    async with start_row_manager() as rows:
        again = rows.find_terminal("api")
        assert again is not None
        assert (again.phase, again.ended, again.run) == (TerminalPhase.ENDED, "it was ended by signal 15", row.run)


async def test_row_is_given_up_if_its_capsule_crashes_too_often(
    start_row_manager: RowManagerFactory, project: Path
) -> None:
    """After five restarts in 60 s, the row is left in its terminal state."""
    async with start_row_manager(crash_pauses=(0.05, 0.05)) as rows:
        row = await made(rows, project)
        run = row.run
        for _ in range(2):
            os.kill(capsules(row)[0], signal.SIGKILL)
            await runs_anew(rows, run)
            run = now(rows).run
        os.kill(capsules(row)[0], signal.SIGKILL)
        await eventually(lambda: now(rows).phase is TerminalPhase.TERMINAL)
        assert "crashed 2 times" in now(rows).activation_error
        assert rows.addresses.find_row_id_by_handle("api-box") == ""


STUBBORN = ("/bin/sh", "-c", "trap '' HUP TERM; echo up; while :; do sleep 0.1; done")


async def orphaned(rows: RowManager, row: Row) -> int:
    """Kill a row's capsule, and return its agent, once that is seen and before the capsule is started again."""
    (capsule,) = capsules(row)
    agent = agent_of(capsule)
    os.kill(capsule, signal.SIGKILL)
    await eventually(lambda: now(rows).phase is TerminalPhase.UNREACHABLE)
    return agent


def lives(pid: int) -> bool:
    try:
        return Path(f"/proc/{pid}/stat").read_text().rpartition(")")[2].split()[0] not in "ZX"
    except OSError:
        return False


@pytest.mark.parametrize("how", ["end", "destroy"])
async def test_end_of_an_agent_that_outlived_its_capsule_completes_once_it_is_gone(
    start_row_manager: RowManagerFactory, project: Path, how: str
) -> None:
    """Not proved dead is alive: that no capsule holds the row says nothing of an agent that ignores its hangup."""
    async with start_row_manager(crash_pauses=(60.0,)) as rows:
        row = await made(rows, project, command=STUBBORN)
        await shows(rows, row, "up")
        agent = await orphaned(rows, row)
        assert lives(agent)
        said = await (rows.stop_agent("api", "for the test") if how == "end" else rows.stop_and_remove_terminal("api"))
        assert not lives(agent)
        assert not isinstance(said, TerminalRequestRefused), said
    async with start_row_manager() as rows:
        assert capsules(row) == []
        if how == "end":
            assert (now(rows).phase, now(rows).ended) == (TerminalPhase.ENDED, "it has ended (for the test)")


def outlived_by(row: Row, pid: int) -> str:
    """Make a process the agent of a row's run, kill the capsule, and return what is said of a process that stays."""
    path = Path(folder_of(row), "voyages", row.run, "run.json")
    said = {"agent": pid, "agent_start": SystemProcessInfo().read_process_start_time(pid)}
    path.write_text(json.dumps(json.loads(path.read_text()) | said))
    os.kill(capsules(row)[0], signal.SIGKILL)
    return f"the agent of its last run (pid {pid}) does not end"


@pytest.fixture
def other() -> Iterator[subprocess.Popen[bytes]]:
    """Return a process that leads no group: no signal to an agent's group reaches it."""
    with subprocess.Popen(["/bin/sleep", "1000"]) as one:
        yield one
        one.kill()


@pytest.mark.shorten(orphans, SIGNAL_WAIT_SECS=0.2)
async def test_end_is_not_claimed_if_an_agent_that_outlived_its_capsule_keeps_running(
    start_row_manager: RowManagerFactory, project: Path, other: subprocess.Popen[bytes]
) -> None:
    async with start_row_manager(crash_pauses=(0.1,)) as rows:
        row = await made(rows, project)
        why = outlived_by(row, other.pid)
        for asked, words in (
            (rows.stop_agent("api", "for the test"), f"agent 'api' has not ended: {why}"),
            (rows.stop_and_remove_terminal("api"), f"capsule workspace could not be safely deleted: {why}"),
        ):
            assert await asked == TerminalRequestRefused("capsule_end_not_reached", words)
            assert now(rows).phase not in FINAL_PHASES, "its handle is free, and its agent lives"
        await eventually(lambda: now(rows).activation_error == why)  # what a start says
        assert now(rows).phase is TerminalPhase.UNREACHABLE
        other.kill()
        other.wait()
        assert isinstance(await rows.stop_agent("api", "for the test"), Row)
        assert now(rows).phase is TerminalPhase.ENDED


@pytest.mark.shorten(orphans, SIGNAL_WAIT_SECS=0.2)
async def test_row_is_not_given_up_while_its_agent_does_not_end(
    start_row_manager: RowManagerFactory, project: Path, other: subprocess.Popen[bytes]
) -> None:
    async with start_row_manager(crash_pauses=()) as rows:
        row = await made(rows, project)
        why = outlived_by(row, other.pid)
        await eventually(lambda: f"agent 'api': {why}" in rows.log_lines)  # type: ignore[attr-defined]
        assert now(rows).phase is TerminalPhase.UNREACHABLE
        other.kill()
        other.wait()
        await eventually(lambda: now(rows).phase is TerminalPhase.TERMINAL)


async def test_row_that_is_given_up_leaves_no_agent(start_row_manager: RowManagerFactory, project: Path) -> None:
    """A row that is given up holds its handle no more."""
    async with start_row_manager(crash_pauses=()) as rows:
        row = await made(rows, project, command=STUBBORN)
        await shows(rows, row, "up")
        agent = agent_of(capsules(row)[0])
        os.kill(capsules(row)[0], signal.SIGKILL)
        await eventually(lambda: now(rows).phase is TerminalPhase.TERMINAL)
        assert not lives(agent)


@pytest.mark.parametrize("how", ["end", "destroy"])
async def test_end_stops_the_run_of_a_row_that_was_not_checked_yet(
    start_row_manager: RowManagerFactory, project: Path, how: str
) -> None:
    """A daemon answers as soon as the rows are loaded; many of them are looked at a few at a time."""
    async with start_row_manager() as rows:
        row = await made(rows, project)
    assert capsules(row)
    async with start_row_manager(begins=False) as rows:
        await rows.load_saved_terminals()
        assert (now(rows).phase, now(rows).run) == (TerminalPhase.STOPPED, "")
        said = await (rows.stop_agent("api", "for the test") if how == "end" else rows.stop_and_remove_terminal("api"))
        assert not isinstance(said, TerminalRequestRefused), said
        assert capsules(row) == []
        await rows.start_monitoring()
        assert capsules(row) == []


async def test_silent_capsule_is_unreachable_and_never_replaced(
    start_row_manager: RowManagerFactory, project: Path
) -> None:
    async with start_row_manager() as rows:
        row = await made(rows, project)
        (capsule,) = capsules(row)
        os.kill(capsule, signal.SIGSTOP)
        await eventually(lambda: now(rows).phase is TerminalPhase.UNREACHABLE)
        assert capsules(row) == [capsule]
        os.kill(capsule, signal.SIGCONT)
        await eventually(lambda: now(rows).phase is TerminalPhase.READY)
        assert now(rows).run == row.run


async def test_run_that_is_not_ours_is_marked_as_such_and_left_alone(
    start_row_manager: RowManagerFactory, project: Path
) -> None:
    async with start_row_manager() as rows:
        row = await made(rows, project)
        await rows.stop_agent("api", "for the test")
    pointer = Path(folder_of(row)) / "drawer.voyage"
    pointer.write_text("01890a5d-ac96-774b-bcce-b302099a8057\n")
    async with start_row_manager() as rows:
        again = rows.find_terminal("api")
        assert again is not None
        assert again.phase is TerminalPhase.FOREIGN
        assert capsules(row) == []
        refused = await rows.stop_and_remove_terminal("api")
        assert isinstance(refused, TerminalRequestRefused)
        assert refused.code == "capsule_end_not_reached"
        assert rows.find_terminal("api") is not None


async def test_nothing_is_started_if_the_run_pointer_is_unreadable(
    start_row_manager: RowManagerFactory, project: Path
) -> None:
    async with start_row_manager() as rows:
        row = await made(rows, project)
        await rows.stop_agent("api", "for the test")
    pointer = Path(folder_of(row)) / "drawer.voyage"
    pointer.write_bytes(b"\xff\xff")
    async with start_row_manager() as rows:
        again = rows.find_terminal("api")
        assert again is not None
        assert again.phase is TerminalPhase.UNREACHABLE
        assert capsules(row) == []


async def test_damaged_record_starts_nothing_and_is_reported_once(
    start_row_manager: RowManagerFactory, project: Path
) -> None:
    async with start_row_manager() as rows:
        row = await made(rows, project)
        await rows.stop_agent("api", "for the test")
    (Path(folder_of(row)) / "voyages" / row.run / "run.json").write_bytes(b"{")
    async with start_row_manager() as rows:
        assert now(rows).phase is TerminalPhase.UNREACHABLE
        await eventually(lambda: rows.log_lines)  # type: ignore[attr-defined]
        await asyncio.sleep(2.5)  # one look and more
        assert [
            line for line in rows.log_lines if "run.json could not be read: it is damaged" in line
        ] == rows.log_lines  # type: ignore[attr-defined]
        assert len(rows.log_lines) == 1  # type: ignore[attr-defined]
        assert "run.json could not be read: it is damaged" in now(rows).activation_error
        assert capsules(row) == []


async def test_first_row_loses_a_handle_that_a_second_row_declares(
    start_row_manager: RowManagerFactory, project: Path
) -> None:
    """DEL-06, DEL-07: a handle belongs to whichever row declared it last."""
    two = project.parent / "two"
    two.mkdir()
    async with start_row_manager() as rows:
        first = await made(rows, project, name="h")
        second = await made(rows, two, label="two")
        assert await rows.assign_mail_address(first.id, "h") is None
        assert rows.addresses.find_row_id_by_handle("h") == first.id
        assert await rows.assign_mail_address(second.id, "h") is None
        assert rows.addresses.find_row_id_by_handle("h") == second.id
        lost = rows.find_terminal(first.id)
        assert lost is not None
        assert rows.addresses.get_mail_address(lost) == ""
        assert await rows.assign_mail_address("ws-no", "h") == TerminalRequestRefused(
            "unknown_workspace", 'unknown workspace: "ws-no"'
        )
        assert await rows.assign_mail_address(first.id, "a/b") == TerminalRequestRefused(
            "bad_handle", 'invalid handle: "a/b"'
        )
    async with start_row_manager() as rows:
        assert rows.addresses.find_row_id_by_handle("h") == second.id


async def test_row_that_never_ran_keeps_its_id_when_its_label_is_created_again(
    start_row_manager: RowManagerFactory, project: Path
) -> None:
    async with start_row_manager() as rows:
        row = await made(rows, project)
        await rows.stop_agent("api", "for the test")
    (Path(folder_of(row)) / "drawer.voyage").unlink()
    async with start_row_manager() as rows:
        assert now(rows).phase is TerminalPhase.STOPPED
        again = await made(rows, project, task="new")
        assert (again.id, again.task) == (row.id, "new")
