"""A screen is believed only once it shows the last input, or the agent has had its time to draw."""

from types import SimpleNamespace

import pytest

from sot_tui.engine.terminals.capsule.input_echo import DRAW_SECS, KEY_SECS, SILENT_SECS, InputEcho
from sot_tui.engine.terminals.capsule.input_watch import InputWatch
from sot_tui.wake.terminal import TerminalEmulator

UP = b"\x1b[A"
OURS = b"notice"


@pytest.mark.parametrize(
    ("events", "doubted_secs"),
    [
        ([b"pears"], SILENT_SECS),
        ([b"\x1b[200~pears\r\x1b[201~"], SILENT_SECS),
        ([b"pears", UP], SILENT_SECS),
        ([b"pears", "> "], DRAW_SECS),
        (["> plums", b"\r", b"pears", "> "], DRAW_SECS),
        ([b"pears", b"\r"], DRAW_SECS),
        ([OURS, b"p", b"e", "> notice"], DRAW_SECS),
        ([OURS, "> notice"], 0),
        ([UP], KEY_SECS),
        ([b"pears", "> pe"], 0),
        ([b"pears", b"\x15", "> "], 0),
        ([b"p", "> p", b"\x7f", "> "], 0),
        (["Run it? ", b"y", "> "], 0),
    ],
)
def test_screen_is_doubted_until_it_shows_the_input(events, doubted_secs):
    """Bytes are typed, and strings are drawn."""
    terminal = TerminalEmulator(40, 3)
    echo = InputEcho()
    for event in ("> ", *events):
        if isinstance(event, bytes):
            echo = echo.after_input(event, terminal.snapshot(0), 0, is_ours=event == OURS)
        else:
            terminal.feed(f"\r\x1b[K{event}".encode(), 0)
            echo = echo.replace(is_silent=False)
    assert next(secs for secs in range(999) if echo.is_shown(terminal.snapshot(0), secs)) == doubted_secs


@pytest.mark.parametrize("columns", [8, 40])
def test_rewrapped_line_is_not_taken_for_the_typed_text(columns):
    terminal = TerminalEmulator(12, 5)
    terminal.feed(b"> plums and apples", 0)
    echo = InputEcho().after_input(b"!", terminal.snapshot(0), 0, is_ours=False).replace(is_silent=False)
    terminal.resize(columns, 5)
    assert not echo.is_shown(terminal.snapshot(0), 1)
    terminal.feed(b"!", 0)
    assert echo.is_shown(terminal.snapshot(0), 1)


def test_resized_screen_is_doubted_until_the_agent_prints():
    watch = InputWatch(SimpleNamespace(monotonic=lambda: 5.0), SimpleNamespace(is_reading_terminal=lambda: True))
    screen = TerminalEmulator(40, 3).snapshot(0)
    watch.record_resize()
    assert watch.read_intake(screen, 0).obstacle
    watch.record_output()
    assert not watch.read_intake(screen, 0).obstacle
