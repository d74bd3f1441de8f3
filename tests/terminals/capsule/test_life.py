"""A capsule's life: how it comes up, what its agent is given, and the ways in which either of them ends."""

import json
import os
import signal
import socket
import subprocess
import sys
import time
from collections.abc import Iterator
from pathlib import Path

import pytest

from sot_tui.base import paths
from sot_tui.base.disk import Disk
from sot_tui.base.process_proof import SystemProcessInfo
from sot_tui.comm.home import CommHome
from sot_tui.engine.terminals import last_screen
from sot_tui.engine.terminals.capsule import run_folder
from sot_tui.engine.terminals.capsule.main import EXIT_REFUSED, EXIT_ROW_LOCKED
from sot_tui.identity import ancestry
from tests.support.polling import until
from tests.terminals.capsule.process import CapsuleRow, alive, new_run_id

pytestmark = pytest.mark.e2e


# -- the start -------------------------------------------------------------------------------------------------------


def test_successful_start_leaves_one_process_that_identifies_itself(row: CapsuleRow) -> None:
    up = row.start("sh", "-c", "echo up; exec cat")
    assert up.code == 0, up
    said = json.loads(up.line)
    assert said == {"pid": up.pid, "start": SystemProcessInfo().read_process_start_time(up.pid), "run": up.run}
    assert row.processes() == [up.pid]
    status = row.connect().status()
    assert {name: status[name] for name in ("lane", "pid", "start", "run", "row")} == {
        "lane": 1, **said, "row": str(row.folder),
    }  # fmt: skip
    assert run_folder.read_current_run_id(CommHome("/").disk, str(row.folder)) == up.run
    record = row.record()
    assert record is not None
    assert (record.argv, record.root, record.ended) == (("sh", "-c", "echo up; exec cat"), str(row.root), None)


def test_capsule_command_line_names_its_row_where_sessions_look_for_it(row: CapsuleRow) -> None:
    """ROW-04: sessions recognise their capsule by `sot-capsule` and a `/workspaces/<id>` path ahead of `--`."""
    wire = row.start_and_connect("sh", "-c", "exec sleep 1000")
    words = Path(f"/proc/{row.pids[0]}/cmdline").read_bytes().split(b"\0")
    assert os.path.basename(words[0]) == b"sot-capsule"
    assert any(word.endswith(b"/workspaces/ws-1") for word in words[: words.index(b"--")])
    home = CommHome("/")
    walk = ancestry.read_ancestors(home, wire.agent())
    assert ancestry.analyze_ancestry(walk, "ws-1").verdict is ancestry.TerminalAncestryCheckResult.OK
    assert ancestry.analyze_ancestry(walk, "ws-2").verdict is ancestry.TerminalAncestryCheckResult.OTHER_CAPSULE


def test_running_capsule_holds_nothing_from_its_starter(row: CapsuleRow) -> None:
    wire = row.start_and_connect("cat")
    pid = row.pids[0]
    fields = Path(f"/proc/{pid}/stat").read_text().rpartition(")")[2].split()
    assert int(fields[1]) != os.getpid()
    assert int(fields[3]) == pid, "it leads a session of its own"
    assert os.readlink(f"/proc/{pid}/cwd") == "/"
    assert {os.readlink(f"/proc/{pid}/fd/{number}") for number in (0, 1, 2)} == {"/dev/null"}
    held = {os.path.realpath(f"/proc/{pid}/fd/{entry}") for entry in os.listdir(f"/proc/{pid}/fd")}
    assert all(
        path.startswith((str(row.folder), "/dev/null", "/dev/ptmx", "/dev/pts/ptmx", f"/proc/{pid}/fd/"))
        for path in held
    )
    assert wire.status()["phase"] in {"starting", "ready"}


def test_no_other_account_may_open_the_capsules_files(row: CapsuleRow) -> None:
    row.start_and_connect("sh", "-c", "echo up; exec cat").wait_for_text("up")
    for folder, _, names in os.walk(row.folder.parent.parent):
        assert os.stat(folder).st_mode & 0o777 == 0o700, folder
        for name in names:
            assert os.stat(f"{folder}/{name}").st_mode & 0o777 == 0o600, name


# -- what the agent is given -----------------------------------------------------------------------------------------


def test_agent_has_its_terminal_and_no_other_descriptor(row: CapsuleRow) -> None:
    wire = row.start_and_connect("sh", "-c", "ls -l /proc/self/fd; exec cat")
    agent = wire.agent()
    until(lambda: os.readlink(f"/proc/{agent}/exe").endswith("/cat"), "the agent has become a cat")
    assert sorted(os.listdir(f"/proc/{agent}/fd")) == ["0", "1", "2"]
    assert len({os.readlink(f"/proc/{agent}/fd/{number}") for number in (0, 1, 2)}) == 1


@pytest.mark.parametrize("more", [{}, {"LC_ALL": "C"}, {"LC_ALL": "", "LANG": "C"}, {"BYTES": "\udcff\udcfe"}])
def test_agent_gets_exactly_the_given_environment(row: CapsuleRow, more: dict[str, str]) -> None:
    """Python adds LC_CTYPE to a plain environment (PEP 538); an agent is not to notice in what it was started."""
    given = {"PATH": os.environ["PATH"], "HOME": os.environ["HOME"], "TERM": "xterm-256color", "EMPTY": "", **more}
    wire = row.start_and_connect("cat", environ=given)
    agent = wire.agent()
    until(lambda: os.readlink(f"/proc/{agent}/exe").endswith("/cat"), "the agent runs")
    data = Path(f"/proc/{agent}/environ").read_bytes()
    pairs = dict(os.fsdecode(pair).split("=", 1) for pair in data.split(b"\0") if pair)
    assert pairs == given


def test_agent_starts_with_every_signal_as_at_a_login(row: CapsuleRow) -> None:
    """An inherited, ignored SIGPIPE would make `yes | head -1` fail in a row."""
    wire = row.start_and_connect("sh", "-c", "yes | head -1; exec cat")
    wire.wait_for_text("y")
    assert "Broken pipe" not in wire.text()
    status = Path(f"/proc/{wire.agent()}/status").read_text()
    masks = dict(line.split(":\t") for line in status.splitlines() if line.startswith("Sig"))
    # The C library keeps signals 32 and 33 to itself, and no program can set them: they are as they were inherited.
    found = {name: int(masks[name], 16) & ~(0b11 << 31) for name in ("SigIgn", "SigBlk", "SigCgt")}
    assert found == {"SigIgn": 0, "SigBlk": 0, "SigCgt": 0}


def test_agent_starts_in_the_project_and_leads_its_own_terminal(row: CapsuleRow) -> None:
    wire = row.start_and_connect(
        "sh", "-c", 'pwd; tty; umask; stty -a | grep -o "[-]*iutf8"; stty size; exec cat', size=(91, 17)
    )
    shown = wire.wait_for_text("17 91")
    assert str(row.root) in shown
    assert "/dev/pts/" in shown
    assert "-iutf8" not in shown
    assert f"{os.umask(os.umask(0o022)):04o}" in shown or "0022" in shown


# -- refusals --------------------------------------------------------------------------------------------------------


@pytest.fixture
def nothing_left(row: CapsuleRow) -> Iterator[CapsuleRow]:
    """Check after the test that no process of the row runs, and that no run is on disk."""
    yield row
    assert until(lambda: not row.processes(), "no process is left")
    assert run_folder.read_current_run_id(CommHome("/").disk, str(row.folder)) == ""
    assert not list((row.folder / "voyages").glob("*"))
    assert not os.path.exists(row.socket_path)


@pytest.mark.parametrize(
    ("program", "why"),
    [
        ("no-such-program", "refused: no-such-program is no program that can be run"),
        ("./nothing", "refused: ./nothing is no program that can be run"),
        ("./notes.txt", "refused: ./notes.txt is no program that can be run"),
        ("/tmp", "refused: /tmp is no program that can be run"),
        ("", "refused: is no program that can be run"),
    ],
)
def test_start_with_a_missing_program_is_refused_and_nothing_runs(
    nothing_left: CapsuleRow, program: str, why: str
) -> None:
    (nothing_left.root / "notes.txt").write_text("no program")
    up = nothing_left.start(program)
    assert (up.code, up.line, up.stderr) == (EXIT_REFUSED, why, "")


def test_start_with_a_program_that_is_not_executable_is_refused_and_nothing_runs(
    nothing_left: CapsuleRow,
) -> None:
    """It looks like a program until the kernel is asked: then the forked child must not go on as a copy of ours."""
    program = nothing_left.root / "broken"
    program.write_bytes(b"\x7fELF and nothing else")
    program.chmod(0o755)
    up = nothing_left.start(str(program))
    assert up.code == EXIT_REFUSED
    assert up.line == f"refused: {program} cannot be run: Exec format error"


def test_start_of_a_script_with_a_missing_interpreter_is_refused(nothing_left: CapsuleRow) -> None:
    program = nothing_left.root / "script"
    program.write_text("#!/no/such/interpreter\n")
    program.chmod(0o755)
    assert nothing_left.start("./script").code == EXIT_REFUSED


def test_start_in_a_missing_project_folder_is_refused_and_nothing_runs(nothing_left: CapsuleRow) -> None:
    gone = nothing_left.root / "gone"
    gone.mkdir()
    words = ["--run", new_run_id(), "--cols", "80", "--lines", "24", "--", "cat"]
    code = "import os, sys; os.rmdir(os.getcwd()); os.execv(sys.executable, [sys.argv[1], *sys.argv[2:]])"
    done = subprocess.run(
        [
            sys.executable, "-c", code, f"{os.path.dirname(sys.executable)}/sot-capsule", "-P",
            "-m", "sot_tui.engine.rows.capsule", str(nothing_left.folder), *words,
        ],
        cwd=gone, capture_output=True, check=False,
    )  # fmt: skip
    assert done.returncode == EXIT_REFUSED
    assert done.stdout.startswith(b"refused: the project folder is gone")


@pytest.mark.parametrize(
    "words",
    [
        (),
        ("--",),
        ("relative", "--run", "RUN", "--cols", "80", "--lines", "24", "--", "cat"),
        ("ROW", "--run", "../../etc", "--cols", "80", "--lines", "24", "--", "cat"),
        ("ROW", "--run", "RUN", "--cols", "0", "--lines", "24", "--", "cat"),
        ("ROW", "--run", "RUN", "--cols", "80", "--lines", "501", "--", "cat"),
        ("ROW", "--run", "RUN", "--cols", "8٠", "--lines", "24", "--", "cat"),
        ("ROW", "--run", "RUN", "--cols", "80", "--lines", "24", "--"),
        ("ROW", "--run", "RUN", "--cols", "80", "--lines"),
        ("ROW", "--run", "RUN", "--what", "80", "--lines", "24", "--", "cat"),
        ("ROW", "--cols", "80", "--lines", "24", "--", "cat"),
    ],
)
def test_start_with_invalid_arguments_is_refused_in_one_line(row: CapsuleRow, words: tuple[str, ...]) -> None:
    known = {"ROW": str(row.folder), "RUN": new_run_id()}
    done = subprocess.run(
        [sys.executable, "-P", "-m", "sot_tui.engine.rows.capsule", *(known.get(word, word) for word in words)],
        capture_output=True,
        check=False,
    )
    assert done.returncode == EXIT_REFUSED
    assert done.stdout.startswith(b"refused: ")
    assert done.stdout.count(b"\n") == 1
    assert not row.folder.exists()


def test_start_says_that_another_capsule_holds_the_row_and_that_one_continues(row: CapsuleRow) -> None:
    """Exit code 70 means that the row already has a capsule."""
    wire = row.start_and_connect("sh", "-c", "echo first; exec cat")
    before = row.record()
    second = row.start("sh", "-c", "echo second")
    assert (second.code, second.line) == (EXIT_ROW_LOCKED, "refused: another capsule holds this row")
    assert row.record() == before
    assert wire.wait_for_text("first")
    assert row.processes() == row.pids


def test_start_is_refused_if_the_rows_folder_is_a_file(row: CapsuleRow) -> None:
    row.folder.parent.mkdir(parents=True)
    row.folder.write_text("")
    up = row.start("cat")
    assert up.code == EXIT_REFUSED
    assert "cannot be used" in up.line


@pytest.mark.guard
def test_start_is_refused_if_something_else_is_at_the_socket_path(row: CapsuleRow) -> None:
    row.folder.mkdir(parents=True)
    Path(row.socket_path).write_text("a person's")
    up = row.start("cat")
    assert (up.code, up.line) == (EXIT_REFUSED, f"refused: {row.socket_path} is there, and is no socket")
    assert Path(row.socket_path).read_text() == "a person's"
    assert not row.processes()


# -- a path too long for a socket ------------------------------------------------------------------------------------


def test_socket_moves_to_a_short_private_folder_if_the_rows_path_is_too_long(comm_home: Path) -> None:
    """A socket path may be 107 bytes long; a longer one is replaced by a hashed name under /tmp/sot-<uid>."""
    base = comm_home.parent / ("long" * 20)
    base.mkdir()
    deep = CapsuleRow(base)
    try:
        assert deep.start_and_connect("sh", "-c", "echo up; exec cat").wait_for_text("up")
        assert deep.socket_path.startswith(paths.fallback_socket_folder() + "/")
        assert len(deep.socket_path) < paths.MAX_SOCKET_PATH_BYTES
        assert os.stat(deep.socket_path).st_mode & 0o777 == 0o600
        assert os.stat(paths.fallback_socket_folder()).st_mode & 0o777 == 0o700
        deep.connect().ask("end", reason="")
        deep.wait_for_end()
        assert not os.path.exists(deep.socket_path)
    finally:
        deep.kill_all_processes()


# -- the end -----------------------------------------------------------------------------------------------------------


@pytest.mark.parametrize(("command", "status"), [("exit 0", 0), ("exit 3", 3)])
def test_exit_status_of_the_agent_is_saved_and_the_capsule_ends(row: CapsuleRow, command: str, status: int) -> None:
    assert row.start("sh", "-c", f"echo the last words; {command}").code == 0
    record = row.wait_for_end()
    assert (record.exit, record.signal, record.reason) == (status, None, "")
    assert not os.path.exists(row.socket_path)
    cast = Path(run_folder.run_folder_path(str(row.folder), record.run), "run.cast").read_text()
    assert "the last words" in cast


def test_signal_that_killed_the_agent_is_saved(row: CapsuleRow) -> None:
    wire = row.start_and_connect("cat")
    os.kill(wire.agent(), signal.SIGKILL)
    record = row.wait_for_end()
    assert (record.exit, record.signal) == (None, signal.SIGKILL)


def test_watcher_is_told_of_the_agents_end_before_the_connection_closes(row: CapsuleRow) -> None:
    wire = row.start_and_connect("sh", "-c", "read line; exit 7")
    wire.type("\n")
    said = wire.next()
    assert said == {"event": "ended", "exit": 7, "signal": None, "reason": ""}
    assert wire.next() is None
    record = row.record()
    assert record is not None
    assert record.exit == 7, "it is on disk by the time it is told"


def test_end_request_hangs_up_on_the_agent(row: CapsuleRow) -> None:
    wire = row.start_and_connect("sh", "-c", "trap 'echo hung up; exit 5' HUP; echo up; while :; do sleep 0.05; done")
    wire.wait_for_text("up")
    assert wire.ask("end", reason="the row was destroyed")["phase"] == "ending"
    record = row.wait_for_end()
    assert (record.exit, record.reason) == (5, "the row was destroyed")


def test_agent_that_will_not_end_is_terminated_and_then_killed(row: CapsuleRow) -> None:
    """SIGHUP at once, SIGTERM after five seconds, SIGKILL after ten."""
    wire = row.start_and_connect(
        "sh", "-c", "trap 'echo HUP' HUP; trap 'echo TERM' TERM; echo up; while :; do sleep 0.05; done"
    )
    wire.wait_for_text("up")
    wire.ask("end", reason="enough")
    wire.wait_for_text("HUP")
    assert wire.status()["phase"] == "ending"
    wire.wait_for_text("TERM")
    record = row.wait_for_end()
    assert (record.exit, record.signal) == (None, signal.SIGKILL)


def test_end_request_wakes_a_stopped_agent_to_receive_it(row: CapsuleRow) -> None:
    wire = row.start_and_connect("sh", "-c", "echo up; exec sleep 1000")
    wire.wait_for_text("up")
    os.kill(wire.agent(), signal.SIGSTOP)
    wire.ask("end", reason="")
    assert row.wait_for_end().signal == signal.SIGHUP


@pytest.mark.guard
def test_capsule_that_is_told_to_stop_ends_its_agent_and_saves_that(row: CapsuleRow) -> None:
    wire = row.start_and_connect("cat")
    wire.status()
    os.kill(row.pids[0], signal.SIGTERM)
    record = row.wait_for_end()
    assert (record.signal, record.reason) == (signal.SIGHUP, "its terminal process was told to stop (SIGTERM)")


def test_killed_capsule_hangs_up_on_its_agent_and_the_row_can_start_again(row: CapsuleRow) -> None:
    wire = row.start_and_connect("sh", "-c", "echo up; exec sleep 1000")
    wire.wait_for_text("up")
    agent = wire.agent()
    run = row.record()
    os.kill(row.pids[0], signal.SIGKILL)
    until(lambda: not alive(agent), "the agent has ended")
    until(lambda: not row.processes(), "no process is left")
    assert run is not None
    assert row.record(run.run) == run, "nobody has written how it ended"
    assert os.path.exists(row.socket_path), "the dead leave their socket behind"
    again = row.start_and_connect("sh", "-c", "echo again; exec cat", options=("--resume",))
    again.wait_for_text("again")
    record = row.record()
    assert record is not None
    assert (record.resumed, record.run != run.run) == (True, True)


def test_capsule_ends_even_if_its_agent_leaves_a_process_behind(row: CapsuleRow) -> None:
    """A program in the background keeps the terminal open and goes on writing; the agent's end is the end."""
    row.start("sh", "-c", "trap '' HUP; (while :; do echo behind; sleep 0.02; done) & exit 4")
    assert row.wait_for_end().exit == 4
    assert row.pids_in_project(), "it goes on, for it is not ours to end"
    row.kill_all_processes()
    assert not row.pids_in_project(), "and nothing of a test's is left"


def test_capsule_waits_for_an_agent_that_has_closed_its_terminal(row, tmp_path):
    os.mkfifo(release := tmp_path / "release")
    wire = row.start_and_connect("sh", "-c", f"echo up; exec cat {release} </dev/null >/dev/null 2>&1")
    wire.wait_for_text("up")
    with release.open("w"):  # this opens once the agent has let go, and the agent ends when it closes
        before = time_of(row.pids[0])
        time.sleep(3)  # long enough for a loop that spins to show
        assert time_of(row.pids[0]) - before < 20, "it looks now and then, and does not spin"
    assert row.wait_for_end().exit == 0


def time_of(pid: int) -> int:
    """Return the hundredths of a second that a process has used."""
    fields = Path(f"/proc/{pid}/stat").read_text().rpartition(")")[2].split()
    return int(fields[11]) + int(fields[12])


def test_capsule_keeps_answering_and_retries_if_the_end_cannot_be_written(row: CapsuleRow) -> None:
    """A capsule exits only after it has recorded its agent's end on disk."""
    wire = row.start_and_connect("sh", "-c", "read line; exit 6")
    record = row.record()
    assert record is not None
    blocker = Path(run_folder.run_folder_path(str(row.folder), record.run), "run.json.draft")
    blocker.mkdir()
    wire.type("\n")
    status = until(lambda: (said := wire.status())["phase"] == "ended" and said, "the agent has ended")
    assert status["exit"] == 6
    status = until(lambda: (said := wire.status())["fault"] and said, "it says what keeps it")
    assert status["fault"].startswith("its end is not on disk yet: ")
    assert wire.ask("type", data_b64="")["code"] == "ended"
    assert wire.ask("snapshot", since=-1)["phase"] == "ended"
    assert alive(row.pids[0])
    before = time_of(row.pids[0])
    time.sleep(1)  # long enough for a loop that spins to show
    assert time_of(row.pids[0]) - before < 20
    blocker.rmdir()
    assert row.wait_for_end().exit == 6


@pytest.fixture
def small_disk(comm_home: Path) -> Iterator[Path]:
    """Return a folder on a disk of 128 KiB."""
    folder = comm_home.parent / "small"
    folder.mkdir()
    mounted = subprocess.run(
        ["mount", "-t", "tmpfs", "-o", "size=128k", "tmpfs", folder], check=False, capture_output=True
    )
    if mounted.returncode:
        pytest.skip("this account may not mount a disk")
    yield folder
    subprocess.run(["umount", "-l", folder], check=True)


def test_agent_continues_on_a_full_disk_and_its_end_waits_for_room(small_disk: Path) -> None:
    row = CapsuleRow(small_disk)
    try:
        wire = row.start_and_connect("sh", "-c", "while read line; do echo got $line; done; exit 2")
        ballast = small_disk / "ballast"
        with ballast.open("wb", buffering=0) as file:
            try:
                while True:
                    file.write(b"x" * 4096)
            except OSError:
                pass
        wire.type("one\n")
        wire.wait_for_text("got one")
        for number in range(40):
            wire.type(f"{number}" * 100 + "\n")
        assert until(lambda: wire.status()["lost"], "the recording says what it lost")
        wire.type("\x04")
        until(lambda: wire.status()["fault"], "its end waits for room")
        ballast.unlink()
        assert row.wait_for_end().exit == 2
    finally:
        row.kill_all_processes()


def test_start_on_a_full_disk_is_refused_and_nothing_runs(small_disk: Path) -> None:
    row = CapsuleRow(small_disk)
    row.folder.mkdir(parents=True, mode=0o700)
    with (small_disk / "ballast").open("wb", buffering=0) as file:
        try:
            while True:
                file.write(b"x" * 4096)
        except OSError:
            pass
    up = row.start("cat")
    assert up.code == EXIT_REFUSED, up
    assert "No space left" in up.line
    assert not row.processes()


def test_dead_socket_is_replaced(row: CapsuleRow) -> None:
    row.folder.mkdir(parents=True, mode=0o700)
    dead = socket.socket(socket.AF_UNIX, socket.SOCK_STREAM)
    dead.bind(row.socket_path)
    dead.close()
    assert row.start_and_connect("sh", "-c", "echo up; exec cat").wait_for_text("up")


def test_last_screen_of_an_ended_agent_is_saved_in_the_runs_folder(row: CapsuleRow) -> None:
    """The last screen stays available after the agent has exited."""
    wire = row.start_and_connect(
        "sh", "-c", r"printf '\033[31mthe last words\033[0m'; read line; printf '\r\nand more'", size=(40, 5)
    )
    wire.wait_for_text("the last words")
    wire.type("\n")
    record = row.wait_for_end()
    screen = last_screen.read_last_screen(Disk(), run_folder.run_folder_path(str(row.folder), record.run))
    assert screen is not None
    assert (screen.columns, screen.lines) == (40, 5)
    text = "\n".join("".join(cell.data for cell in line).rstrip() for line in screen.rows)
    assert "the last words" in text
    assert "and more" in text, "what it wrote at the very end is on it"
    assert screen.rows[0][0].fg == "red"


SLOW_STARTER = """\
import os, select
from ptyprocess import PtyProcess
from sot_tui.engine.terminals.capsule.agent_process import AgentProcess
def late(*given, spawn=PtyProcess.spawn, **named):
    process = spawn(*given, **named)
    select.select([process.fd], [], [])
    return process
PtyProcess.spawn = late
child = AgentProcess(["sh", "-c", 'stty -a | grep -o "[-]*iutf8"; exec cat'], os.environ, 80, 24)
print(child.read_available_output().decode())
"""


def test_terminal_is_already_set_up_for_an_agent_faster_than_its_capsule():
    """A mode that is set after the start comes too late, and may undo what the agent has just set."""
    done = subprocess.run([sys.executable, "-c", SLOW_STARTER], capture_output=True, check=True, timeout=60)
    assert done.stdout.split() == [b"iutf8"]


def test_record_tells_that_the_exit_followed_a_key(row: CapsuleRow) -> None:
    row.start_and_connect("sh", "-c", "read line").type("\n")
    assert row.wait_for_end().ended_after_key


def test_record_tells_that_the_exit_followed_no_key(row: CapsuleRow) -> None:
    row.start("true")
    assert not row.wait_for_end().ended_after_key
