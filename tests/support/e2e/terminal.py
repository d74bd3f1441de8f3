"""Runs the dashboard in a real terminal: a pane of a private tmux server."""

import os
import re
import shlex
import signal
import subprocess
import time
from collections.abc import Callable
from contextlib import suppress
from itertools import islice
from pathlib import Path

import pytest
from rich.cells import cell_len

from sot_tui.base import processes
from sot_tui.base.process_proof import SystemProcessInfo
from sot_tui.client import daemon_lock
from sot_tui.comm import registry
from sot_tui.comm.home import CommHome
from sot_tui.identity.operators import is_operator_handle
from sot_tui.screens.dialogs.yes_no import REACTION_SECS
from sot_tui.screens.terminals.question import READ_SECS
from sot_tui.screens.widgets.lines import CLICK_GRACE_SECS
from tests.support.forking import dashboard as forked_dashboard
from tests.support.programs import QUOTED_PYTHON, require_program

DEADLINE_SECS = float(os.environ.get("TEST_DEADLINE_SECS", "60"))
"""How long to wait for a condition. This only ends a hung test."""
POLL_INTERVAL_SECS = 0.05
MAX_POLL_INTERVAL_SECS = 0.4
"""Each poll starts a tmux process, so the interval backs off to this value."""
CLICK_GAP_SECS = 1.0
"""The pause that keeps two clicks from counting as a double click."""
_REPEAT_CLICK_SECS = 10.0
"""If a click is repeated while the dashboard is only slow, the second one can hit the line that moves up."""
TORTURE_MARKS = (pytest.mark.torture, pytest.mark.walks)
KEYS_AND_MOUSE = pytest.mark.parametrize("way", [pytest.param("keys", marks=TORTURE_MARKS), "mouse"])
"""`tests/*/screens` covers both input methods. Only clicks need a real terminal, so the keys case is torture-only."""
_TOO_SOON = "This question has only just appeared"
_MAX_ANSWER_ATTEMPTS = 3
_WRONG_SIZE = {"COLUMNS": "40", "LINES": "10"}
"""Some shells export these variables, which go stale when the terminal is resized. The dashboard must ignore them."""


def list_user_inboxes() -> list[Path]:
    """Return the inbox of each user that a dashboard has put in the test's address book."""
    default = Path.home() / ".sot-comm"  # a new user's shell has none of the tests' variables
    chosen = Path(os.environ["SOT_COMM_HOME"])
    home = CommHome(str(default if default.exists() and not (chosen / "registry.json").exists() else chosen))
    contents = registry.read_registry(home)
    handles = [] if isinstance(contents, registry.RegistryReadFailed) else contents.entries_by_handle
    return [Path(home.path, "inbox", f"{handle}.jsonl") for handle in handles if is_operator_handle(home, handle)]


def _is_list_ready(screen: str) -> bool:
    inboxes = list_user_inboxes()
    if any(inbox.is_file() and inbox.stat().st_size for inbox in inboxes):
        # A question in the inbox is listed on its sender's line.
        return bool(re.search(r"^.\S You |^.◆.*\n.  asks[: ]", screen, re.MULTILINE))
    return bool(inboxes) and "? help" in screen and "Loading" not in screen and "Read-only" not in screen


class Terminal:
    """A tmux pane that runs the dashboard, and prints its exit code when it ends."""

    _forked_parent = ""
    """The pid of a forked dashboard's parent, which takes the place of the pane's shell."""

    def __init__(
        self,
        folder: Path,
        width: int = 100,
        height: int = 30,
        program: str = "-m sot_tui",
        *,
        name: str = "tmux",
        env: str = "",
        inside: str = "",
        fork: bool = False,
    ) -> None:
        """`inside` is a command prefix that runs the program on another machine. `fork` skips its imports."""
        self._socket = str(folder / name)
        self._tmux = require_program("tmux")
        new_session = ("-f", "/dev/null", "new-session", "-d", "-x", str(width), "-y", str(height))
        if fork and not (env or inside) and forked_dashboard.can_fork(os.environ):
            pane = self.tmux(*new_session, "-PF", "#{pane_pid} #{pane_tty}", forked_dashboard.PANE_PLACEHOLDER)
            pid, tty = pane.split()
            self._forked_parent = str(forked_dashboard.start_in_pane(pid, tty, shlex.split(program)))
        else:
            command = f"{inside} {f'env {env} ' if env else ''}{QUOTED_PYTHON} {program}; echo ended with $?; cat"
            self.tmux(*new_session, command)

    def tmux(self, *args: str) -> str:
        """Run a command on this tmux server and return its output."""
        environ = {**os.environ, "TERM": "xterm-256color", "LC_ALL": "C.UTF-8", "SOT_SELF_HOST": "box", **_WRONG_SIZE}
        result = subprocess.run(
            [self._tmux, "-S", self._socket, *args], capture_output=True, text=True, check=True, env=environ
        )
        return result.stdout

    def text(self) -> str:
        """Return the pane's visible text."""
        return self.tmux("capture-pane", "-p")

    def sgr_parameters(self) -> set[str]:
        """Return the parameters of every colour and style sequence (SGR) on the screen."""
        return set(re.findall(r"\x1b\[([\d;:]+)m", self.tmux("capture-pane", "-p", "-e")))

    def has_text(self, text: str) -> bool:
        """Return whether the screen contains `text`, ignoring line breaks and borders."""
        flat = self.text().translate(dict.fromkeys(map(ord, "│┃█╭╮╰╯"), " "))
        return " ".join(text.split()) in " ".join(flat.split())

    def press(self, *keys: str) -> None:
        """Press keys, given by their tmux names."""
        self.tmux("send-keys", *keys)

    def click(self, text: str, *, beside: str = "", times: int = 1) -> None:
        """Click the middle of `text`, by sending the SGR mouse reports for press and release.

        With `beside`, only a line that also contains that string matches.
        """
        assert (self.tmux_variable("mouse_any_flag"), self.tmux_variable("mouse_sgr_flag")) == ("1", "1"), (
            "mouse reporting is off"
        )
        matches: list[tuple[int, str]] = []

        def is_visible() -> bool:
            matches.extend(
                (index, row) for index, row in enumerate(self.text().split("\n")) if text in row and beside in row
            )
            return bool(matches)

        self.until(is_visible, text)
        y, row = matches[0]
        x = cell_len(row[: row.index(text)]) + cell_len(text) // 2
        report = "".join(f"\x1b[<0;{x + 1};{y + 1}{end}" for end in "Mm")
        self.send(report * times)

    def click_line(self, text: str, then: str = "") -> None:
        """Click a list entry and wait for `then`. An entry that has just moved ignores clicks, so this may repeat."""
        repeat_at = 0.0

        def click_and_check() -> bool:
            nonlocal repeat_at
            if time.monotonic() >= repeat_at and self.has_text(text):
                self.click(text)
                repeat_at = time.monotonic() + _REPEAT_CLICK_SECS
                time.sleep(CLICK_GAP_SECS)
            return self.has_text(then)

        self.wait_for_text(text)
        time.sleep(CLICK_GRACE_SECS)
        self.until(click_and_check, then)

    def confirm_merge(self) -> None:
        """Press `y` once the merge plan has been shown for long enough to be seen."""
        self.wait_for_text("(y)")
        time.sleep(2 * REACTION_SECS)
        self.press("y")

    def answer(self, text: str, key: str, *, mouse: bool = False) -> None:
        """Answer the question that contains `text`, after the delay that the dashboard enforces for reading it.

        The delay starts again if the question is replaced, as an agent's own dialog is when its hook's request arrives.
        The dashboard then says that the key came too soon, and this answers again, as a user would.
        """

        def is_asking() -> bool:
            return self.has_text(text) and bool(re.search(r"^ (\d )+answer", self.text(), re.MULTILINE))

        def has_reacted() -> bool:
            has_opened_dialog = self.has_text("esc cancel") or self.has_text("enter send")
            return has_opened_dialog or self.has_text(_TOO_SOON) or not is_asking()

        for _ in range(_MAX_ANSWER_ATTEMPTS):
            self.wait_for_text_gone(_TOO_SOON)
            self.until(is_asking, text)
            time.sleep(READ_SECS)
            self.click(f" {key} ", beside="answer  ") if mouse else self.press(key)
            self.until(has_reacted, f"the effect of the answer {key}")
            if not self.has_text(_TOO_SOON):
                break
        else:
            raise AssertionError(f"the answer {key} came too soon every time\n{self.text()}")

    def send(self, data: str) -> None:
        """Send raw input in a single write, as it arrives over a slow connection."""
        self.tmux("send-keys", "-H", *(f"{byte:x}" for byte in data.encode()))

    def type(self, text: str) -> None:
        """Type `text` literally, without interpreting key names."""
        self.tmux("send-keys", "-l", text)

    def tmux_variable(self, name: str) -> str:
        """Return the value of a tmux format variable, such as `pane_tty`."""
        return self.tmux("display-message", "-p", f"#{{{name}}}").strip()

    def dashboard_pid(self) -> int:
        shell = self._forked_parent or self.tmux_variable("pane_pid")
        return int(subprocess.run(["pgrep", "-P", shell], capture_output=True, text=True, check=True).stdout.split()[0])

    def is_open(self) -> bool:
        """Return whether the dashboard is still running."""
        return bool(self._dashboard_pids())

    def until(self, condition: Callable[[], object], description: str, secs: float = DEADLINE_SECS) -> None:
        """Poll `condition` until it is true. On timeout, fail with the screen's contents."""
        deadline = time.monotonic() + secs
        pause = POLL_INTERVAL_SECS
        while not condition():
            if time.monotonic() > deadline:
                raise AssertionError(f"timed out after {secs:g} s waiting for: {description}\n{self.text()}")
            time.sleep(pause)
            pause = min(pause * 1.5, MAX_POLL_INTERVAL_SECS)

    def wait_for_text(self, text: str) -> None:
        self.until(lambda: self.has_text(text), text)

    def wait_for_text_gone(self, text: str) -> None:
        self.until(lambda: not self.has_text(text), f"the end of {text!r}")

    def wait_until_joined(self) -> None:
        """Wait until the user has an address, and the list has been read."""
        self.until(lambda: _is_list_ready(self.text()), "the list, and the user's address")

    def wait_for_process_exit(self, pid: int, secs: float = DEADLINE_SECS) -> None:
        deadline = time.monotonic() + secs
        while SystemProcessInfo().read_process_start_time(pid) is not None:
            assert time.monotonic() < deadline, f"pid {pid} is still running"
            time.sleep(POLL_INTERVAL_SECS)

    def close(self) -> None:
        """Kill the tmux server and its processes, and stop any daemon that the dashboard left behind for its agents."""
        dashboards = self._dashboard_pids()
        subprocess.run([self._tmux, "-S", self._socket, "kill-server"], capture_output=True, check=False)
        for pid in dashboards:
            self._wait_for_exit_or_timeout(pid)
        holder = daemon_lock.read_last_lock_holder(CommHome("/"), os.environ)
        if holder.process_kind == "daemon" and SystemProcessInfo().read_process_start_time(int(holder.pid)) is not None:
            # A daemon that the test has started is a child of this process or of its fork server.
            is_tests_own = os.getpid() in islice(processes.iter_ancestors(int(holder.pid)), 2)
            if not is_tests_own:
                with suppress(ProcessLookupError):
                    os.kill(int(holder.pid), signal.SIGTERM)

    def _dashboard_pids(self) -> list[int]:
        """Return the pids of the Python processes in the pane, or none if the tmux server is gone."""
        list_panes = [self._tmux, "-S", self._socket, "list-panes", "-F", "#{pane_pid}"]
        shell = subprocess.run(list_panes, capture_output=True, text=True, check=False).stdout.strip()
        if not shell:
            return []
        result = subprocess.run(
            ["pgrep", "-P", self._forked_parent or shell, "python"], capture_output=True, text=True, check=False
        )
        return [int(pid) for pid in result.stdout.split()]

    @staticmethod
    def _wait_for_exit_or_timeout(pid: int) -> None:
        deadline = time.monotonic() + DEADLINE_SECS
        while SystemProcessInfo().read_process_start_time(pid) is not None and time.monotonic() < deadline:
            time.sleep(POLL_INTERVAL_SECS)
