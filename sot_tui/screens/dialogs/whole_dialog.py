"""A dialog that has no room in the pane, page by page. A number answers it only once every line was shown."""

from __future__ import annotations

from asyncio import get_running_loop
from typing import TYPE_CHECKING

from textual.content import Content

from sot_tui.engine.client import Outcome, RowDialog
from sot_tui.screens import show
from sot_tui.screens.actions import Where
from sot_tui.screens.base_screen import Place
from sot_tui.screens.terminal import question
from sot_tui.screens.widgets.status_lines import KeyLine, MessageLine, labelled

if TYPE_CHECKING:
    from textual.app import ComposeResult

    from sot_tui.screens.desk import Desk

_OTHER_LINES = 4


class WholeDialog(Place[str]):
    """It is dismissed with the key of the answer, or with nothing."""

    WHERE = Where.WHOLE
    DEFAULT_CSS = """
    WholeDialog > #whole-head { height: 1; background: $panel; text-wrap: nowrap; text-overflow: ellipsis; }
    WholeDialog > #whole-text { height: 1fr; text-wrap: nowrap; }
    WholeDialog > MessageLine { height: 1; }
    """

    def __init__(self, desk: Desk, name: str, dialog: RowDialog) -> None:
        super().__init__(desk)
        self._who, self._dialog = name, dialog
        self._lines: list[str] = []
        self._top = self._seen = 0
        """The first line in sight, and how many from the beginning have been."""
        self._seen_at = 0.0

    def compose(self) -> ComposeResult:
        """Lay out who asks, the page, the keys that answer, and the two lines at the foot."""
        yield show.Words(id="whole-head")
        yield show.Words(id="whole-text")
        yield MessageLine(self.desk)
        yield KeyLine(Where.WHOLE)

    def on_mount(self) -> None:
        """Let no toast hide a part of it."""
        self.app.clear_notifications()

    def tells_push(self, words: str, *, good: bool) -> bool:
        """Say it at the foot."""
        self.desk.say(Outcome(good, words))
        return True

    def on_resize(self) -> None:
        """Fold it for the width; other lines are read from the beginning."""
        lines = question.dialog_lines(self._dialog, self.size.width)
        if lines != self._lines:
            self._lines, self._top, self._seen = lines, 0, 0
        self._turn(0)

    def _turn(self, pages: int, lines: int = 0) -> None:
        room, total = max(0, self.size.height - _OTHER_LINES), len(self._lines)
        self._top = max(0, min(self._top + pages * room + lines, total - room))
        end = min(total, self._top + room)
        if end > self._seen:
            self._seen, self._seen_at = end, get_running_loop().time()
        place = f"lines {self._top + 1}–{end} of {total}"
        head = show.ours(" [b]$who[/] asks  [$faint]$place[/]", who=self._who, place=place)
        self.put("whole-head", head)
        self.put("whole-text", Content("\n".join(self._lines[self._top : end])))
        keys = question.answer_keys(*((self._dialog.keys, "answer") if self._seen == total else (("1",), "read on")))
        self.piece("keys", KeyLine).show(
            (one for one in labelled(Where.WHOLE) if total > room or "page" not in one.name), keys
        )

    def action_answer(self, key: str) -> None:
        """Show what was not seen yet, or answer; a key that is held down does neither."""
        now = get_running_loop().time()
        if not self._lines or now - self._seen_at < question.READ_SECS:
            self._seen_at = now
            self.desk.refuse("Read it first, then press the number again")
        elif self._seen < len(self._lines):
            self._turn(1)
        else:
            self.dismiss(key)

    def action_page_down(self) -> None:
        """Show the next page."""
        self._turn(1)

    def action_page_up(self) -> None:
        """Show the page before."""
        self._turn(-1)

    def action_down(self) -> None:
        """Go one line down."""
        self._turn(0, 1)

    def action_up(self) -> None:
        """Go one line up."""
        self._turn(0, -1)

    on_mouse_scroll_down, on_mouse_scroll_up = action_down, action_up

    def action_back(self) -> None:
        """Go back without an answer."""
        self.dismiss("")
