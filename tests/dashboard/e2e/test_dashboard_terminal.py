"""The dashboard in a real terminal: it opens on nothing, ends cleanly, and lets no foreign byte through."""

import os
import re
from collections.abc import Callable
from pathlib import Path

import pytest
from rich.cells import cell_len

from tests.support.e2e.cli_sandbox import CliSandbox
from tests.support.e2e.terminal import Terminal
from tests.support.programs import QUOTED_PYTHON
from tests.support.screens.real_engine import put_entries

pytestmark = pytest.mark.e2e


def test_dashboard_creates_a_missing_comm_home_and_says_how_to_fill_it(
    comm_home: Path, open_dashboard: Callable[[], Terminal]
) -> None:
    terminal = open_dashboard()
    terminal.wait_for_text("No agents yet")
    assert comm_home.stat().st_mode & 0o777 == 0o700
    terminal.press("C-z", "?")  # a stop would stop the engine too, and a stopped lock holder is a held lock
    terminal.wait_for_text("Keys in the list of agents")
    terminal.press("Escape")
    terminal.until(lambda: not terminal.has_text("Keys in the list of agents"), "the nav")
    terminal.press("q")
    terminal.until(lambda: terminal.has_text("ended with 0"), "q quits")


def test_hostile_text_has_no_effect_and_shifts_nothing(comm_home: Path, open_dashboard: Callable[[], Terminal]) -> None:
    """ESC retitles a naive terminal; emoji with selectors, joiners and flags are counted in different ways."""
    texts = {
        "aa": "\x1b]2;pwned\x07\x1b[2J\x9b31m",
        "bb": "❤️ 👨‍👩‍👧 👍🏽 🇩🇪 x",
        "cc": "漢字 かな 한글 x",
        "dd": "e\u0301\u0301 \u202eevil\u2066",
        "ee": "[/] [@click=app.quit]x[/]",
    }
    put_entries(comm_home, **{name: {"state": "waiting", "summary": text} for name, text in texts.items()})
    terminal = open_dashboard()
    terminal.until(lambda: len(waiting(terminal)) == len(texts), "every line, whole")
    assert set(map(cell_len, waiting(terminal))) == {99}, "ages end at the terminal's own edge, whatever COLUMNS says"
    assert "pwned" not in terminal.tmux_variable("pane_title")


def test_broadcast_notice_shows_in_every_window_and_the_sender_is_told_their_names(
    joined: CliSandbox, open_dashboard: Callable[[], Terminal]
) -> None:
    """An `agent.send` notice reaches all clients, including the hosting window, which has no connection."""
    host = open_dashboard()
    one = f"dashboard-{host.dashboard_pid()}"

    def sent(*names: str) -> bool:
        code, said, _ = joined.run("relay", "send", "--all", "the build\x1b[2J is green")
        return (code, said.decode()) == (0, f"sent -> {', '.join(names)}\n")

    host.until(lambda: sent(one), "the host is who sees it")
    host.until(lambda: host.has_text("the build␛[2J is green"), "the notice")
    other = open_dashboard()
    two = f"dashboard-{other.dashboard_pid()}"
    host.until(lambda: sent(one, two), "both see it")
    other.until(lambda: other.has_text("alpha-box: the build␛[2J is green"), "the notice, in the window beside it")


@pytest.mark.parametrize(("option", "words"), [("off", "it passes no copy on"), ("external", "No problems found")])
def test_doctor_says_whether_tmux_lets_a_copy_through(comm_home: Path, option: str, words: str) -> None:
    gate = comm_home.parent / "gate"
    os.mkfifo(gate)
    terminal = Terminal(
        comm_home.parent, 160, 90, f"-c 'open(\"{gate}\").read()'; cd /; {QUOTED_PYTHON} -m sot_tui doctor"
    )
    try:
        terminal.tmux("set", "-s", "set-clipboard", option)
        gate.write_text("go")
        terminal.until(lambda: terminal.has_text("ended with"), "its end")
        terminal.wait_for_text(words)
    finally:
        terminal.close()


def waiting(terminal: Terminal) -> list[str]:
    """Return the lines of who waits that are painted to their end."""
    return re.findall(r"^.◌ .* \d+[sm]$", terminal.text(), re.MULTILINE)
