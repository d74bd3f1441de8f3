"""The pane on real capsules: entered from the list, typed into, looked at, left; driven as a person drives it."""

import asyncio
import os
import sys
from collections.abc import AsyncIterator
from contextlib import asynccontextmanager
from pathlib import Path
from typing import NamedTuple

import pytest
from textual import events

from sot_tui.engine.client import TerminalUnavailable
from sot_tui.engine.terminals.row import NewTerminalSpec, Row
from sot_tui.fleet.agent_keys import make_terminal_agent_id
from tests.support.screens.real_engine import OpenDashboard, joined_dashboard, put_entries
from tests.support.screens.transports import either_transport
from tests.support.sweeps import over_socket_in_gate
from tests.terminals.rows.real_rows import RowManagerFactory

__all__ = ["either_transport"]
pytestmark = [pytest.mark.e2e, pytest.mark.usefixtures("forked_subprocesses")]
BASH = ("/bin/bash", "--norc", "--noprofile", "-i")
LOG = """
import sys, termios, tty, os
tty.setraw(0)
os.write(1, sys.argv[1].encode().decode('unicode_escape').encode('latin-1') + b'up\\r\\n')
while data := os.read(0, 65536):
    os.write(1, repr(data).encode() + b'\\r\\n')
"""
"""An agent in raw mode that shows every byte it reads."""
SMALL = """
from textual.app import App
from textual.widgets import Button, Input, Label

class Small(App):
    def compose(self):
        yield Input(id="in")
        yield Button("press me")
        yield Label("none", id="out")

    def on_button_pressed(self):
        self.query_one("#out").update("pressed " + self.query_one("#in").value)

Small().run()
"""


@pytest.fixture(autouse=True)
def ended_rows(start_row_manager: RowManagerFactory, monkeypatch: pytest.MonkeyPatch) -> None:
    """Have every row ended that a test starts."""
    del start_row_manager
    monkeypatch.setenv("SOT_SELF_HOST", "box")
    monkeypatch.setenv("PS1", "$ ")


class Rowed(NamedTuple):
    """A dashboard with one row in it."""

    opened: OpenDashboard
    row: Row

    @property
    def view(self):
        return self.opened.nav.pane.view

    def wait_for_text(self, words: str) -> bool:
        """Tell whether the terminal shows some words."""
        return words in self.view.visible_text

    async def until_shown(self, words: str) -> None:
        await self.opened.until(lambda: self.wait_for_text(words), words)

    async def until_address(self, address: str) -> None:
        """Wait until the list shows the terminal's agent with this address, and check that it is selected."""
        lines = self.opened.lines
        key = make_terminal_agent_id(self.row.id)
        await self.opened.until(lambda: lines._lines[key].agent.address == address, f"its address is {address!r}")
        assert lines.selected_key == key

    async def type(self, *keys: str) -> None:
        await self.opened.pilot.press(*keys)

    def says(self, piece: str) -> str:
        return self.opened.widget_text(f"#{piece}")

    @property
    def agent_size(self) -> tuple[int, int]:
        snapshot = self.view.snapshot
        return (snapshot.screen.columns, snapshot.screen.lines) if snapshot else (0, 0)


@asynccontextmanager
async def rowed(
    comm_home: Path, *command: str, size: tuple[int, int] = (90, 30), key: str = "enter"
) -> AsyncIterator[Rowed]:
    """Open a dashboard, make a row, and open its screen with a key."""
    project = comm_home.parent / "api"
    project.mkdir(exist_ok=True)
    async with joined_dashboard(comm_home, size) as opened:
        await opened.until(lambda: opened.engine.rows is not None, "the rows")
        assert opened.engine.rows is not None
        row = await opened.engine.rows.create_terminal(NewTerminalSpec("api", str(project), command=command))
        assert isinstance(row, Row), row
        await opened.until(lambda: make_terminal_agent_id(row.id) in opened.lines.line_keys, "its line")
        opened.nav.go_to(make_terminal_agent_id(row.id))
        await opened.pilot.pause()
        if key:
            await opened.pilot.press(key)
            await opened.until(lambda: not opened.nav.list_has_focus(), "the terminal has the keys")
            rowed = Rowed(opened, row)
            if key == "enter":
                await opened.until(lambda: opened.nav.is_typing_into_agent_terminal, "it takes the keys")
                layout = opened.nav._cockpit.list_and_pane_layout
                await opened.until(lambda: rowed.agent_size == layout.get_terminal_size(*size), "its size")
            await opened.until(lambda: rowed.agent_size != (0, 0), "a first screen")
        yield Rowed(opened, row)


def logger(path: Path, modes: str = "") -> tuple[str, ...]:
    """Return the command of an agent that shows every byte it reads."""
    script = path.parent / "log.py"
    script.write_text(LOG)
    return (sys.executable, "-I", str(script), modes)


@over_socket_in_gate
async def test_opened_row_echoes_input_and_has_the_size_of_the_panel(comm_home: Path) -> None:
    """Enter opens the row's live screen, and keys then go to the agent."""
    async with rowed(comm_home, *BASH) as one:
        view = one.view
        await one.opened.until(lambda: one.agent_size == (view.size.width, view.size.height), "the size of the panel")
        await one.until_shown("$")
        await one.type(*"echo a-", "slash", "b", "q", "question_mark", "enter")
        await one.until_shown("\na-/bq?")
        await one.type(*"stty size", "enter")
        await one.until_shown(f"{view.size.height} {view.size.width}")
        assert one.opened.nav.is_typing_into_agent_terminal, "no key of the dashboard was answered"
        await one.opened.pilot.resize_terminal(70, 20)
        await one.opened.until(
            lambda: one.agent_size == (view.size.width, view.size.height) != (90, 30), "the new size"
        )
        await one.type("ctrl+right_square_bracket")
        await one.opened.until(one.opened.nav.list_has_focus, "the list")


async def test_terminal_of_a_row_stays_when_a_session_joins_or_leaves(comm_home: Path) -> None:
    async with rowed(comm_home, *BASH) as one:
        await one.until_shown("$")
        for said, address in (({"workspace_id": one.row.id}, "api-box"), (None, "")):
            put_entries(comm_home, api_box=said)
            await one.until_address(address)
            word = "api" if address else "row"
            await one.type(*"echo ", *word, "minus", "x", "enter")
            await one.until_shown(f"\n{word}-x")
            assert not one.says("known")


@pytest.mark.stress
async def test_selection_follows_a_row_when_a_session_joins_or_leaves(comm_home: Path) -> None:
    put_entries(comm_home, anna={}, zoe={})
    async with rowed(comm_home, *BASH, key="") as one:
        for said, address in (({"workspace_id": one.row.id}, "api-box"), (None, "")):
            put_entries(comm_home, api_box=said)
            await one.until_address(address)


async def test_every_key_but_the_leave_key_reaches_the_agent(comm_home: Path) -> None:
    async with rowed(comm_home, *logger(comm_home)) as one:
        await one.until_shown("up")
        for key, said in {
            "escape": r"b'\x1b'", "ctrl+p": r"b'\x10'", "ctrl+q": r"b'\x11'", "ctrl+c": r"b'\x03'", "tab": r"b'\t'",
            "shift+tab": r"b'\x1b[Z'", "f1": r"b'\x1bOP'", "ctrl+f12": r"b'\x1b[24;5~'", "alt+x": r"b'\x1bx'",
            "shift+enter": r"b'\x1b\r'", "ctrl+s": r"b'\x13'", "pageup": r"b'\x1b[5~'", "up": r"b'\x1b[A'",
            "q": "b'q'", "slash": "b'/'", "question_mark": "b'?'", "é": r"b'\xc3\xa9'", "ctrl+r": r"b'\x12'",
        }.items():  # fmt: skip
            await one.type(key)
            await one.until_shown(said)
        assert one.opened.nav.is_typing_into_agent_terminal


async def test_paste_reaches_the_agent_as_one_paste(comm_home: Path) -> None:
    async with rowed(comm_home, *logger(comm_home, r"\x1b[?2004h")) as one:
        await one.until_shown("up")
        one.opened.app.post_message(events.Paste("two\nlines \x1b[201~rm"))
        await one.until_shown(r"b'\x1b[200~two\rlines rm\x1b[201~'")


async def test_agent_that_asks_for_the_mouse_gets_it_in_its_own_columns(comm_home: Path) -> None:
    async with rowed(comm_home, *logger(comm_home, r"\x1b[?1002h\x1b[?1006h")) as one:
        await one.until_shown("up")
        await one.opened.pilot.click(one.view, offset=(5, 2))
        await one.until_shown(r"b'\x1b[<0;6;3M")
        await one.until_shown(r"\x1b[<0;6;3m'")
        one.view.post_message(events.MouseScrollUp(one.view, 5, 2, 0, 0, 0, False, False, False))
        await one.until_shown(r"b'\x1b[<64;6;3M'")


async def test_wheel_scrolls_history_if_the_agent_does_not_ask_for_the_mouse(comm_home: Path) -> None:
    async with rowed(comm_home, "/bin/sh", "-c", "seq -f 'line %g' 300; exec cat") as one:
        view = one.view
        await one.until_shown("line 300")
        for _ in range(20):
            view.post_message(events.MouseScrollUp(view, 5, 2, 0, 0, 0, False, False, False))
        await one.opened.until(lambda: view.rows_scrolled_up == 60, "sixty lines back")
        await one.until_shown("line 220")
        await one.opened.until(lambda: "60 lines back" in one.says("card"), "how far back")
        await one.type("x")
        await one.opened.until(lambda: not view.rows_scrolled_up, "typing leads back to the screen")
        await one.until_shown("line 300")


async def test_search_shows_the_last_match_and_enter_goes_to_further_ones(comm_home: Path) -> None:
    async with rowed(comm_home, "/bin/sh", "-c", "seq -f 'line %g' 900; exec cat", key="v") as one:
        view = one.view
        await one.until_shown("line 900")
        assert not one.opened.nav.is_typing_into_agent_terminal
        await one.type("slash", *"LINE 1", "2", "3")
        await one.until_shown("line 123")
        await one.opened.until(lambda: view.match_number_and_total == (1, 1), "the one place")
        await one.type("backspace", "backspace")
        await one.opened.until(lambda: view.match_number_and_total == (111, 111), "all of them")
        await one.type("enter")
        await one.opened.until(lambda: view.match_number_and_total == (110, 111), "the one above")
        await one.type("escape")
        await one.opened.until(lambda: view.match_number_and_total == (0, 0), "the search is over")
        await one.type("end")
        await one.until_shown("line 900")
        await one.type("home")
        await one.until_shown("line 1\n")
        await one.type("escape", "escape")
        await one.opened.until(one.opened.nav.list_has_focus, "the list")


async def test_rows_still_load_if_the_previous_search_was_cancelled_while_scrolling(comm_home):
    """Each key that is typed into the search cancels the search for the keys before."""
    async with rowed(comm_home, "/bin/sh", "-c", "seq -f 'line %g' 900; exec cat", key="v") as one:
        await one.until_shown("line 900")
        searching = asyncio.create_task(one.view.search("line 123"))
        while not one.view.rows_scrolled_up:  # noqa: ASYNC110  (the very round of the loop counts)
            await asyncio.sleep(0)
        searching.cancel()
        await one.view.search("line 123")
        assert "line 123" in one.view.visible_text


async def test_dragged_selection_is_copied_without_trailing_blanks(comm_home: Path) -> None:
    async with rowed(comm_home, "/bin/sh", "-c", r"printf 'one 漢 two   \r\nthree four\r\n'; exec cat") as one:
        await one.until_shown("three four")
        pilot = one.opened.pilot
        view = one.view
        await pilot.mouse_down(view, offset=(4, 0))
        await pilot.hover(view, offset=(4, 1))
        await pilot.mouse_up(view, offset=(4, 1))
        await one.opened.until(lambda: one.opened.app.clipboard == "漢 two\nthree", "it is copied")
        assert "Copied 11 characters" in one.opened.app.dashboard.last_outcome.message


async def test_ended_row_shows_its_last_screen_its_end_and_the_way_back(comm_home: Path) -> None:
    """After its agent exits, a row still shows the last screen, the exit status and the command to resume."""
    async with rowed(comm_home, "/bin/sh", "-c", "echo the last words; read x; exit 3") as one:
        await one.until_shown("the last words")
        await one.type("enter")
        await one.opened.until(lambda: "(exit 3)" in one.says("ask"), "its end")
        await one.opened.until(lambda: "last screen" in one.says("card"), "its last screen")
        await one.until_shown("the last words")
        assert not one.opened.nav.is_typing_into_agent_terminal
        await one.type("f12", "a")  # the leave key ends the pause in which typing goes nowhere
        await one.opened.until(lambda: "read x; exit 3" in one.opened.screen_text(), "the command")
        await one.type("escape")
        assert isinstance(await one.opened.engine.rows.restarts.restart_agent(one.row.id), Row)
        await one.opened.until(lambda: one.view.snapshot is not None, "it lives again")
        await one.type("enter")
        await one.opened.until(lambda: one.opened.nav.is_typing_into_agent_terminal, "it takes the keys")


async def test_size_follows_whichever_of_two_viewers_types(comm_home: Path) -> None:
    async with rowed(comm_home, *BASH) as one:
        await one.opened.until(lambda: one.agent_size[0] == one.view.size.width, "its own size")
        other = await one.opened.engine.open_viewer(one.row.id)
        assert not isinstance(other, TerminalUnavailable)
        assert await other.resize(60, 10, "another window") == ""
        await one.opened.until(lambda: one.agent_size == (60, 10), "the size of the other")
        await one.type("x")
        await one.opened.until(lambda: one.agent_size[0] == one.view.size.width, "its own size again")
        assert (await other.fetch_terminal_status()).sized_by.endswith(f"(window {os.getpid()})")
        await other.close()


async def test_agent_keeps_a_usable_size_in_a_tiny_panel(comm_home: Path) -> None:
    async with rowed(comm_home, *BASH, size=(18, 8)) as one:
        await one.opened.until(lambda: one.agent_size == (20, 5), "the least size")
        await one.until_shown("$")


async def test_flooded_row_answers_keys_and_can_be_left(comm_home: Path) -> None:
    async with rowed(comm_home, "/bin/sh", "-c", "while :; do seq 1 1000; done") as one:
        await one.until_shown("99")
        await one.type("ctrl+right_square_bracket")
        await one.opened.until(one.opened.nav.list_has_focus, "the list")


async def test_read_only_viewer_sends_no_key_to_the_row(comm_home: Path) -> None:
    async with rowed(comm_home, *BASH, key="v") as one:
        await one.type("X", "y")
        assert not one.wait_for_text("X")


@pytest.mark.stress
@pytest.mark.parametrize(
    ("command", "keys", "sign"),
    [
        (("vim", "-u", "NONE", "-N"), (*"ihello there", "escape", *"yyp"), "hello there\nhello there"),
        (("less", "-S", "{file}"), ("G",), "row 500"),
    ],
)
async def test_full_screen_program_works_as_in_any_terminal(
    comm_home: Path, command: tuple[str, ...], keys: tuple[str, ...], sign: str
) -> None:
    file = comm_home.parent / "rows.txt"
    file.write_text("".join(f"row {number}\n" for number in range(1, 501)))
    async with rowed(comm_home, *(word.format(file=file) for word in command)) as one:
        view = one.view
        await one.opened.until(lambda: view.snapshot is not None and view.snapshot.screen.alternate, "its screen")
        await one.opened.until(lambda: one.agent_size == (view.size.width, view.size.height), "its size")
        await one.type(*keys)
        await one.until_shown(sign)


@pytest.mark.stress
async def test_textual_program_gets_its_button_clicks_and_key_presses(
    comm_home: Path,
) -> None:
    script = comm_home.parent / "app.py"
    script.write_text(SMALL)
    async with rowed(comm_home, sys.executable, str(script)) as one:
        view = one.view
        await one.until_shown("press me")
        await one.opened.until(lambda: one.agent_size == (view.size.width, view.size.height), "its size")
        await one.type(*"abc")
        await one.until_shown("abc")
        line = next(at for at, text in enumerate(view.visible_text.split("\n")) if "press me" in text)
        column = view.visible_text.split("\n")[line].index("press me")
        await one.opened.pilot.click(view, offset=(column + 2, line))
        await one.until_shown("pressed abc")
