"""Follows a terminal's input until the agent has shown it. No I/O.

An agent may read a key long before it draws it. Text counts as shown once the cursor's line has something new:

    when "pears" was typed    later       shown
    > ▏                       > ▏         no
    > ▏                       > pe▏       yes, and the box no longer looks empty
    > plums▏                  > ▏         no: only an earlier Enter was drawn

Any other key counts as shown at the next output. Agents ignore some input, so every doubt has an end.
"""

import re

from sot_tui.base.records import Record
from sot_tui.wake.cells import join_cell_text
lazy from sot_tui.wake.terminal import ScreenSnapshot

KEY_SECS = 5.0
"""The wait for a key or click of the user's that may well have no effect, such as an arrow in an empty box."""
DRAW_SECS = 20.0
"""The wait for input that should have an effect."""
SILENT_SECS = 300.0
"""The wait for text while the agent prints nothing at all, and so probably hangs."""

_PASTE = re.compile(rb"(?s)\x1b\[200~.*?(?:\x1b\[201~|\Z)")
_ESCAPE_SEQUENCE = re.compile(rb"(?s)\x1b(?:\[M...|\[[0-?]*[ -/]*[@-~]|O.|.)")
_EMPTYING_KEY = re.compile(rb"[\r\x03\x15]")
"""Enter, Ctrl+C and Ctrl+U, after which an input box may rightly be empty."""
_BACKSPACE = b"\x7f"
_TEXT = re.compile(rb"[^\x00-\x1f\x7f]")


class _CursorLine(Record):
    text: str
    """What stands before the cursor."""
    is_cursor_visible: bool
    columns: int

    def adds_nothing_to(self, earlier: _CursorLine) -> bool:
        if self.columns != earlier.columns:
            # The same text may now be wrapped elsewhere, so that the row holds more or less of its end.
            shorter, longer = sorted((self.text.strip(), earlier.text.strip()), key=len)
            if longer.endswith(shorter):
                return True
        return self.is_cursor_visible == earlier.is_cursor_visible and earlier.text.startswith(self.text)


class InputEcho(Record):
    """What a terminal's screen has yet to show of its input. Times are monotonic."""

    read_at: float = 0.0
    """The earliest time at which the agent can have read the input."""
    is_silent: bool = False
    """There has been no output since."""
    must_have_effect: bool = False
    line_before_text: _CursorLine | None = None
    """The cursor's line when text was last typed. None if no text is awaited."""
    is_ours: bool = False
    is_shortcut: bool = False
    follows_our_text: bool = False
    """The user typed before our own text was drawn. What the line gains may then be only that text."""

    def after_input(self, data: bytes, screen: ScreenSnapshot, now: float, *, is_ours: bool) -> InputEcho:
        """Return the state after `data` was typed on `screen`."""
        keys = _ESCAPE_SEQUENCE.sub(b"", _PASTE.sub(b"text", data))
        *emptied, remaining = _EMPTYING_KEY.split(keys)
        is_behind = not self.is_shown(screen, now)
        line = None
        if _TEXT.search(remaining):
            line = _read_cursor_line(screen)
        elif is_behind and not emptied:
            line = self.line_before_text
        has_text = _TEXT.search(keys) is not None
        edits_text = has_text or bool(emptied) or _BACKSPACE in keys
        must_have_effect = is_ours or has_text or (is_behind and self.must_have_effect)
        is_text_awaited = is_behind and self.line_before_text is not None and not emptied
        follows_our_text = is_text_awaited and not is_ours and (self.is_ours or self.follows_our_text)
        return InputEcho(
            read_at=now,
            is_silent=True,
            must_have_effect=must_have_effect,
            line_before_text=line,
            is_ours=is_ours,
            is_shortcut=not is_ours and not edits_text,
            follows_our_text=follows_our_text,
        )

    def is_shown(self, screen: ScreenSnapshot, now: float) -> bool:
        waited = now - self.read_at
        lacks_text = self.line_before_text and _read_cursor_line(screen).adds_nothing_to(self.line_before_text)
        if lacks_text or self.follows_our_text:
            return waited >= (SILENT_SECS if self.is_silent else DRAW_SECS)
        if self.is_silent:
            return waited >= (DRAW_SECS if self.must_have_effect else KEY_SECS)
        return True


def _read_cursor_line(screen: ScreenSnapshot) -> _CursorLine:
    text = join_cell_text(screen.rows[screen.cursor_y][: screen.cursor_x])
    return _CursorLine(text, screen.cursor_visible, screen.columns)
