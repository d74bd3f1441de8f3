"""The demo: real sessions at work, a lock that a person can recover, and nothing left behind, whatever ends it."""

from __future__ import annotations

import os
import signal
import subprocess
import sys
import time
from contextlib import suppress
from pathlib import Path
from typing import TYPE_CHECKING

import pytest

from sot_tui.comm import frames, inbox, lock_inspection
from sot_tui.comm.home import CommHome
from tests.support.e2e.cli_sandbox import COMMAND
from tests.support.e2e.terminal import Terminal

if TYPE_CHECKING:
    from collections.abc import Callable, Iterator

pytestmark = pytest.mark.e2e

DEMO = str(Path(__file__).resolve().parents[3] / "tools" / "demo.py")
DEADLINE_SECS = float(os.environ.get("TEST_DEADLINE_SECS", "240"))
"""How long a fact is waited for; it comes in a fraction of that."""
NEVER = "100000"
OVER = "The demo is over, so its agents have now been stopped and its files removed."


def until(fact: Callable[[], object], what: str) -> None:
    deadline = time.monotonic() + DEADLINE_SECS
    while not fact():
        assert time.monotonic() < deadline, f"it never came: {what}"
        time.sleep(0.2)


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

    def verb(self, *words: str) -> subprocess.CompletedProcess[str]:
        """Run a verb on the demo's comm home, as the person would from another window."""
        environ = {**os.environ, "SOT_COMM_HOME": str(self.comm), "SOT_SELF_HOST": "box"}
        return subprocess.run([COMMAND, *words], capture_output=True, text=True, check=False, env=environ)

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
    until(lambda: not run.processes(), "what was killed is gone")
    assert not run.folder.exists()


def test_lock_when_its_holder_died_then_the_others_rest_until_it_is_cleared(play: Callable[..., Run]) -> None:
    run = play("--lock-after", "1")
    until(
        lambda: (run.folder / "stale-lock").exists() and lock_inspection.inspect_lock(run.home).provable,
        "one has died with the lock",
    )
    until(lambda: lock_inspection.inspect_lock(run.home).age_s > 5, "it stands")
    record = lock_inspection.inspect_lock(run.home).record
    assert record is not None
    assert record.name == "box"  # as its handle says, whatever this machine is called
    line = frames.encode_frame("operator-box", "website-box", "", "hello", "2026-07-01T10:00:09Z")
    assert isinstance(inbox.append_lines(run.home, "website-box", line), inbox.MessagesAppended)
    age = lock_inspection.inspect_lock(run.home).age_s
    until(lambda: lock_inspection.inspect_lock(run.home).age_s > age + 2, "nobody clears it to read that")
    assert lock_inspection.inspect_lock(run.home).record == record
    cleared = run.verb("lock-clear")
    assert (cleared.returncode, cleared.stderr) == (0, "")
    assert cleared.stdout.startswith("cleared registry lock ")
    until(lambda: b"Got it: hello" in (run.comm / "inbox/operator-box.jsonl").read_bytes(), "the others go on")
    check_end(run, signal.SIGHUP)


def test_demo_when_it_is_killed_then_its_sessions_end_by_themselves(play: Callable[..., Run]) -> None:
    run = play("--lock-after", NEVER)
    run.process.kill()
    until(lambda: not run.processes(), "every session has ended")
    subprocess.run(["rm", "-r", str(run.folder)], check=True)


@pytest.mark.parametrize("number", [signal.SIGINT, signal.SIGTERM])
def test_demo_when_it_is_told_to_end_then_nothing_of_it_is_left(number):
    with subprocess.Popen([sys.executable, DEMO, "--headless", NEVER], stdout=subprocess.PIPE, text=True) as demo:
        found = []
        until(lambda: found.extend(folders_of(demo.pid)) or found, "it has begun")
        demo.send_signal(number)
        assert (demo.communicate()[0].splitlines()[-1], demo.returncode) == (OVER, 128 + number)
    until(lambda: not processes_of(found[0]), "its processes are gone")
    assert not found[0].exists()


def test_demo_when_its_time_is_over_then_it_ends_well(play):
    run = play("--headless", "0.5")
    assert (run.process.wait(), run.process.stdout.read(), run.process.stderr.read()) == (0, f"{OVER}\n", "")
    assert not run.folder.exists()
    until(lambda: not run.processes(), "its processes are gone")


def test_demo_when_there_is_no_terminal_then_it_says_what_else_there_is() -> None:
    ran = subprocess.run([sys.executable, DEMO], capture_output=True, text=True, check=False, stdin=subprocess.DEVNULL)
    assert (ran.returncode, ran.stdout) == (2, "")
    assert ran.stderr == "the demo needs a terminal; --headless SECONDS runs it without one\n"


def test_demo_when_it_has_a_terminal_then_the_dashboard_opens_on_it_and_its_end_ends_all(comm_home: Path) -> None:
    theirs = f"COPILOT_HOME={Path.home()} CLAUDE_CONFIG_DIR={Path.home()}"
    terminal = Terminal(comm_home.parent, 140, 40, f"{DEMO} --lock-after {NEVER}", env=theirs)

    def see(*texts):
        terminal.until(lambda: all(map(terminal.has_text, texts)), str(texts), DEADLINE_SECS)

    def select(name):
        terminal.press("/", "C-e", "C-u", *name, "Enter")

    try:
        see(
            "3 ask, 1 stopped, 2 finished",
            "2 messages",
            "Crashed (exit 134)",
            "Every link works",
            "Waiting for CI",
            "billing · Cents",
        )
        see("Coupon expiry", "Running pytest -q")  # only the transcripts have these
        select("limiter")
        see("Each key gets 600 calls a minute", "Claude Code in the background")
        (folder,) = folders_of(terminal.dashboard_pid())
        select("infra")
        see("Clean build Asking", "1 2 3 answer")
        # A question that has only just appeared takes no key.
        terminal.until(lambda: terminal.has_text("Not run, as you asked") or terminal.press("3"), "it is answered")
        select("mobile")
        see("Press r to write your answer")
        terminal.press("r", *"next", "C-s")
        see("└ next", "3 messages")
        for name in ("website", "parser"):  # one is idle, and one works until a prompt is queued
            select(name)
            terminal.press("r", *"one", "C-j", *name, "Enter")
            see(f"> one {name}")
        terminal.press("H", "Right", "Enter")
        until((folder / "home/.claude/settings.json").exists, "the hooks are the demo's own")
        terminal.until(lambda: terminal.has_text("Notifications are turned off") or terminal.press("P"), "no pushes")
        terminal.press("q")
        see(OVER, "ended with 0")
        assert not folder.exists()
        until(lambda: not processes_of(folder), "its processes are gone")
    finally:
        terminal.close()
    for name in ("HOME", "XDG_CONFIG_HOME", "XDG_STATE_HOME", "XDG_RUNTIME_DIR"):
        assert list(Path(os.environ[name]).iterdir()) == []


def folders_of(pid):
    """Return the folder of a demo, by the file that it holds open."""
    with suppress(FileNotFoundError):
        opened = map(Path.readlink, Path(f"/proc/{pid}/fd").iterdir())
        return [path.parent for path in opened if path.name == "alive"]
    return []
