"""The demo: real sessions at work, a lock that a person can recover, and nothing left behind, whatever ends it."""

import os
import shlex
import signal
import subprocess
import sys
from collections.abc import Callable, Iterator
from contextlib import suppress
from pathlib import Path

import pytest

from sot_tui.comm import frames, inbox, lock_inspection
from sot_tui.comm.home import CommHome
from tests.support.e2e.terminal import Terminal
from tests.support.polling import until

pytestmark = pytest.mark.e2e

DEMO = str(Path(__file__).resolve().parents[3] / "tools" / "demo.py")
DEADLINE_SECS = float(os.environ.get("TEST_DEADLINE_SECS", "240"))
"""How long a fact is waited for; it comes in a fraction of that."""
NEVER = "100000"
OVER = "The demo is over, so its agents have now been stopped and its files removed."


def wait_for_demo(fact: Callable[[], object], what: str) -> None:
    until(fact, what, DEADLINE_SECS, pause=0.2)


class Run:
    """A demo without the dashboard."""

    def __init__(self, *words: str) -> None:
        command = [sys.executable, DEMO, "--headless", NEVER, *words]
        self.process = subprocess.Popen(command, stdout=subprocess.PIPE, stderr=subprocess.PIPE, text=True)
        assert self.process.stdout is not None
        line = self.process.stdout.readline().strip()
        assert line.startswith("comm home: "), (line, self.process.poll())
        self.comm = Path(line.removeprefix("comm home: "))
        self.folder = self.comm.parent
        self.home = CommHome(str(self.comm))

    def processes(self) -> list[int]:
        return processes_of(self.folder)

    def close(self) -> None:
        """End it, if the test has not."""
        if self.process.poll() is None:
            self.process.terminate()
        self.process.communicate(timeout=DEADLINE_SECS)


def processes_of(folder: Path) -> list[int]:
    """Return the processes that live in this folder's environment."""
    found = []
    for path in Path("/proc").glob("[0-9]*/environ"):
        try:
            data = path.read_bytes()
        except OSError:
            continue  # another account's, or gone meanwhile
        if f"SOT_COMM_HOME={folder}/".encode() in data:
            found.append(int(path.parent.name))
    return found


@pytest.fixture
def play() -> Iterator[Callable[..., Run]]:
    runs: list[Run] = []

    def start(*words: str) -> Run:
        runs.append(Run(*words))
        return runs[-1]

    yield start
    for run in runs:
        run.close()


def check_end(run: Run, number: signal.Signals) -> None:
    """See that a signal ends the demo and nothing of it is left."""
    assert len(run.processes()) >= 8
    run.process.send_signal(number)
    out, err = run.process.communicate(timeout=DEADLINE_SECS)
    assert (run.process.returncode, out, err) == (
        128 + number,
        f"{OVER}\n",
        "",
    )
    wait_for_demo(lambda: not run.processes(), "what was killed is gone")
    assert not run.folder.exists()


def test_dead_lock_comes_back_after_an_agent_has_cleared_it(play: Callable[..., Run]) -> None:
    run = play()

    def find_dead_holder():
        lock = lock_inspection.inspect_lock(run.home)
        return lock.record if lock.provable else None

    first = until(find_dead_holder, "a process has died with the lock", DEADLINE_SECS, pause=0.2)
    assert first.name == "box"  # as its handle says, whatever this machine is called
    line = frames.encode_frame("operator-box", "website-box", "", "hello", "2026-07-01T10:00:09Z")
    assert isinstance(inbox.append_lines(run.home, "website-box", line), inbox.MessagesAppended)
    wait_for_demo(lambda: b"Got it: hello" in (run.comm / "inbox/operator-box.jsonl").read_bytes(), "it is answered")
    wait_for_demo(lambda: find_dead_holder() not in {None, first}, "another process has died with the lock")
    check_end(run, signal.SIGHUP)


def test_sessions_of_a_killed_demo_end_by_themselves(play: Callable[..., Run]) -> None:
    run = play("--lock-after", NEVER)
    wait_for_demo((run.folder / "crashed").exists, "most agents have started")
    run.process.kill()
    # One process holds the variables of the night's tasks, for as long as those are stored.
    wait_for_demo(lambda: len(run.processes()) <= 1, "every session has ended")
    subprocess.run(["rm", "-r", str(run.folder)], check=True)
    wait_for_demo(lambda: not run.processes(), "nothing is left")


@pytest.mark.parametrize("number", [signal.SIGINT, signal.SIGTERM])
def test_stopped_demo_leaves_nothing_behind(number):
    with subprocess.Popen([sys.executable, DEMO, "--headless", NEVER], stdout=subprocess.PIPE, text=True) as demo:
        found = []
        wait_for_demo(lambda: found.extend(folders_of(demo.pid)) or found, "it has begun")
        demo.send_signal(number)
        assert (demo.communicate()[0].splitlines()[-1], demo.returncode) == (OVER, 128 + number)
    wait_for_demo(lambda: not processes_of(found[0]), "its processes are gone")
    assert not found[0].exists()


def test_demo_exits_cleanly_when_its_time_is_over(play):
    run = play("--headless", "0.5")
    assert (run.process.wait(), run.process.stdout.read(), run.process.stderr.read()) == (0, f"{OVER}\n", "")
    assert not run.folder.exists()
    wait_for_demo(lambda: not run.processes(), "its processes are gone")


def test_demo_without_a_terminal_names_the_alternatives() -> None:
    ran = subprocess.run([sys.executable, DEMO], capture_output=True, text=True, check=False, stdin=subprocess.DEVNULL)
    assert (ran.returncode, ran.stdout) == (2, "")
    assert ran.stderr == "the demo needs a terminal; --headless SECONDS runs it without one\n"


def test_demo_opens_the_dashboard_in_a_terminal_and_closing_it_ends_everything(comm_home: Path) -> None:
    theirs = f"COPILOT_HOME={Path.home()} CLAUDE_CONFIG_DIR={Path.home()} CODEX_HOME={Path.home()}"
    terminal = Terminal(comm_home.parent, 140, 70, f"{shlex.quote(DEMO)} --lock-after {NEVER}", env=theirs)

    def see(*texts):
        terminal.until(lambda: all(map(terminal.has_text, texts)), str(texts), DEADLINE_SECS)

    def select(name):
        terminal.press("/", "C-e", "C-u", *name, "Enter")

    try:
        see(
            "7 need you",
            "1 message",
            "Crashed (exit 134)",
            "Every link works",
            "Round discounts",
        )
        see("The fix is right.", "Running python bench.py")  # only the transcripts have these
        select("limiter")
        see("Each key gets 600 calls a minute", "Claude Code in the background")
        (folder,) = folders_of(terminal.dashboard_pid())
        select("infra")
        see("Clean build Asking", "1 2 3 answer")
        # A question that has only just appeared takes no key.
        terminal.until(lambda: terminal.has_text("Not run, as you asked") or terminal.press("3"), "it is answered")
        select("mobile")
        see("Answer in your own words")
        terminal.until(lambda: not terminal.has_text("Answer in your own words") or terminal.press("2"), "an answer")
        see("Got it: next")
        # One is idle, one works until a prompt is queued, and Codex is prompted through its server.
        for name, mark in (("website", ">"), ("parser", ">"), ("shop-box", "›")):
            select(name)
            terminal.press("r", *"one", "C-j", *name, "Enter")
            see(f"{mark} one {name}")
        terminal.press("H", "Right", "Enter")
        wait_for_demo((folder / "home/.claude/settings.json").exists, "the hooks are the demo's own")
        terminal.until(lambda: terminal.has_text("Notifications are turned off") or terminal.press("P"), "no pushes")
        terminal.press("q")
        see(OVER, "ended with 0")
        assert not folder.exists()
        wait_for_demo(lambda: not processes_of(folder), "its processes are gone")
    finally:
        terminal.close()
    for name in ("HOME", "XDG_CONFIG_HOME", "XDG_STATE_HOME", "XDG_RUNTIME_DIR"):
        assert list(Path(os.environ[name]).iterdir()) == []


def test_quitting_while_the_agents_still_start_leaves_nothing_behind(comm_home: Path) -> None:
    terminal = Terminal(comm_home.parent, 120, 40, shlex.quote(DEMO))
    try:
        terminal.until(lambda: terminal.has_text("Round discounts"), "the first agent", DEADLINE_SECS)
        (folder,) = folders_of(terminal.dashboard_pid())
        terminal.press("q")
        terminal.until(lambda: terminal.has_text("ended with"), "the end", DEADLINE_SECS)
        assert terminal.text().split() == f"{OVER} ended with 0".split()
        wait_for_demo(lambda: not processes_of(folder), "its processes are gone")
        assert not folder.exists()
    finally:
        terminal.close()


def folders_of(pid):
    """Return the folder of a demo, by the file that it holds open."""
    with suppress(FileNotFoundError):
        opened = map(Path.readlink, Path(f"/proc/{pid}/fd").iterdir())
        return [path.parent for path in opened if path.name == "alive"]
    return []
