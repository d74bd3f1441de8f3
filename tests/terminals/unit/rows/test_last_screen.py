"""The last screen of a run on disk: what was written is read, and what is no screen is unreadable, never absent."""

import json
from pathlib import Path

import pytest

from sot_tui.base.disk import Disk
from sot_tui.base.errors import UnreadableError
from sot_tui.engine.terminals import last_screen
from sot_tui.wake.terminal import ScreenSnapshot, TerminalEmulator


def drawn(data: bytes, columns: int = 20, lines: int = 4) -> ScreenSnapshot:
    terminal = TerminalEmulator(columns, lines)
    terminal.feed(data, 0.0)
    return terminal.snapshot(0.0)


def test_saved_screen_reads_back_with_every_cell_and_mode(tmp_path: Path) -> None:
    screen = drawn(
        b"\x1b]2;a title\x07one line that is wrapped\r\n\x1b[1;38;2;1;2;3mbold\x1b[0m \x1b[4:3mcurl\r\n"
        b"\xe6\xbc\xa2e\xcc\x81\x1b[?25l\x1b[?2004h"
    )
    (tmp_path / last_screen.FILE).write_text(last_screen.serialize_screen(screen))
    assert last_screen.read_last_screen(Disk(), str(tmp_path)) == screen
    assert (tmp_path / last_screen.FILE).read_bytes().isascii(), "nothing in the file acts on who looks into it"


def test_screen_without_a_file_is_absent(tmp_path: Path) -> None:
    assert last_screen.read_last_screen(Disk(), str(tmp_path)) is None


def test_unrealistically_large_screen_is_not_saved() -> None:
    screen = drawn(b"", 1000, 50)
    row = (screen.rows[0][0]._replace(data="e" + "\u0301" * 8),) * screen.columns
    assert last_screen.serialize_screen(screen._replace(rows=(row,) * screen.lines)) == ""


@pytest.mark.parametrize(
    "change",
    [
        {"lane": 2},
        {"cols": 21},
        {"cols": 100_000},
        {"lines": True},
        {"parts": []},
        {"parts": [{"looks": [], "rows": {"0": [[0, 20]]}}]},
        {"cursor": [20, 0]},
        {"cursor": "ab"},
        {"modes": None},
    ],
)
def test_damaged_screen_is_unreadable_and_not_absent(tmp_path: Path, change: dict[str, object]) -> None:
    said = json.loads(last_screen.serialize_screen(drawn(b"words")))
    (tmp_path / last_screen.FILE).write_text(json.dumps(said | change))
    with pytest.raises(UnreadableError, match="damaged"):
        last_screen.read_last_screen(Disk(), str(tmp_path))
