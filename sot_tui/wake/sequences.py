"""Applies control characters and escape sequences to the grid, and answers a program's terminal queries.

It answers the queries that agents send, except the kitty keyboard query, which would change how keys must be encoded.
An unknown sequence is dropped entirely. Titles, reports and pending replies are bounded.
"""

from __future__ import annotations

import re
from collections import deque
from typing import TYPE_CHECKING

from sot_tui.agents.report import PROGRESS, REPORT, TITLE
from sot_tui.wake import passthrough
from sot_tui.wake.attributes import SELECTION, selected
from sot_tui.wake.movements import CURSOR, INSERT, NEWLINE, ORIGIN, WRAP

if TYPE_CHECKING:
    from collections.abc import Callable

    from sot_tui.wake.grid import Grid

CURSOR_KEYS = 1
"""Mode: the arrow keys send application sequences (DECCKM)."""
KEYPAD = 66
"""Mode: the keypad sends application sequences (DECKPAM)."""
FOCUS = 1004
"""Mode: the program wants focus events."""
MOUSE_SGR = 1006
"""Mode: mouse reports are SGR sequences."""
PASTE = 2004
"""Mode: bracketed paste."""
SYNCHRONIZED = 2026
"""Mode: synchronized output. The frame is incomplete until the mode is reset."""

_MOUSE = frozenset({9, 1000, 1001, 1002, 1003})
_FLAGS = frozenset({CURSOR_KEYS, 5, 12, KEYPAD, FOCUS, 1005, MOUSE_SGR, 1007, 1015, PASTE, WRAP, CURSOR})
"""The private modes that are only recorded, and need no other handling."""
_OFFERED = (_FLAGS | _MOUSE | {ORIGIN}) - {5, 12, 1001, 1005, 1007, 1015}
"""The modes that DECRQM reports as supported. This excludes input encodings that we never send."""
_ALTERNATE = frozenset({47, 1047, 1049})

_ATTRIBUTES = "\x1b[?62;22c"
"""The reply to DA1: a VT220 with colour, as when the recordings were made."""
_FOREGROUND, _BACKGROUND = "rgb:d0d0/d0d0/d0d0", "rgb:1010/1010/1414"
"""The replies to OSC 10 and 11: light on dark, as when the recordings were made."""
_MOST_REPLIES = 4096
"""Maximum bytes of pending replies. Further queries go unanswered."""
_MOST_TOLD = 1024
"""Maximum number of pending titles and reports. The oldest are dropped."""

_ASKED_COLORS = {"10": _FOREGROUND, "11": _BACKGROUND}
_NAMES = frozenset({"0", "1", "2"})
"""The OSC commands that set the window title (2), the icon name (1), or both (0)."""
_LONGEST_TITLE = 1024
_TITLES = 10
"""The depth of the title stack (XTWINOPS 22)."""
_PLANS = 2048
"""Maximum number of parsed control sequences to cache."""
_LARGEST = 99_999
_SHAPES = 6
_ANSI = frozenset({INSERT, NEWLINE})
"""The supported ANSI modes."""
_CONTROL = re.compile(r"\x1b\[([<=>?]?)([0-9;:]*)([ -/]*[@-~])")
"""Matches a control sequence: its prefix, its parameters, and its intermediate and final characters."""
LOUD = re.compile(rb"\x1b(?!\[[0-?]*(?:[A-Zdfhlmr]| q)|[78M]|\(B)")
"""Matches an escape sequence that may be a query or a report, or is incomplete. All others only draw."""


class Sequences:
    """Interprets the text, control characters and escape sequences in a program's output."""

    def __init__(self, grid: Grid) -> None:
        self._grid = grid
        self._replies: list[str] = []
        self._replies_length = 0
        self._title = self._icon = self._status = ""
        self._titles: list[str] = []
        self._copy = ""
        self._told: deque[tuple[str, str]] = deque(maxlen=_MOST_TOLD)
        self._last = ""
        """The character that REP repeats: the last one written, unless something else has come since."""
        self._now = 0.0
        self._held_since: float | None = None
        """When the current synchronized frame began, or None."""
        self._plans: dict[str, tuple[Callable[..., None], tuple[object, ...]]] = {}
        self._make_tables()

    def replies(self) -> bytes:
        """Return and clear the pending replies, which the caller must write back to the program."""
        if not self._replies:
            return b""
        pending = "".join(self._replies).encode()
        self._replies.clear()
        self._replies_length = 0
        return pending

    def told(self) -> list[tuple[str, str]]:
        """Return and clear the titles, progress reports and status reports received, as (kind, text) pairs."""
        reports = list(self._told)
        self._told.clear()
        return reports

    def take_copy(self) -> str:
        """Return and clear the base64 of the program's latest clipboard write."""
        payload, self._copy = self._copy, ""
        return payload

    # -- called by the tokenizer ---------------------------------------------------------------------------------------

    def text(self, text: str) -> None:
        self._grid.draw(text)
        self._last = text[-1]

    def lines(self, lines: list[str]) -> None:
        """Draw lines of log output, using the grid's fast path where possible."""
        grid = self._grid
        for line in lines:
            parts = SELECTION.split(line)
            if grid.scroll_in(line, "".join(parts[::2])):
                for params in parts[1::2]:
                    self._select(params)
                continue
            grid.next_line()
            for index, part in enumerate(parts):
                (self._select if index % 2 else grid.draw)(part)

    def control(self, char: str) -> None:
        self._last = ""
        handler = self._controls.get(char)
        if handler:
            handler()

    def escape(self, sequence: str) -> None:
        self._last = ""
        handler = self._escapes.get(sequence)
        if handler:
            handler()
        elif len(sequence) == 2 and sequence[0] in "()":
            self._grid.choose_set(*sequence)

    def sequence(self, sequence: str) -> None:
        handler, arguments = self._plans.get(sequence) or self._plan(sequence)
        handler(*arguments)
        self._last = ""

    def command(self, payload: str, end: str) -> None:
        self._last = ""
        number, _, text = payload.partition(";")
        if number in _NAMES:
            self._name(number, text)
        elif number == "8":
            grid = self._grid
            grid.style = grid.palette.with_link(grid.style, passthrough.safe_link(text.partition(";")[2]))
        elif number == "52":
            self._copy = passthrough.copy_payload(text) or self._copy
        elif number == "7501":
            self._report(text, end)
        elif number == "9" and text.startswith("4;"):
            self._told.append((PROGRESS, text[2:3]))
        elif number in _ASKED_COLORS and text == "?":
            self._reply(f"\x1b]{number};{_ASKED_COLORS[number]}{_ended(end)}")

    # -- sequence handlers ---------------------------------------------------------------------------------------------

    def _make_tables(self) -> None:
        grid = self._grid
        self._controls: dict[str, Callable[[], None]] = {
            "\b": grid.backspace,
            "\t": grid.tab,
            "\n": grid.linefeed,
            "\v": grid.linefeed,
            "\f": grid.linefeed,
            "\r": grid.carriage_return,
            "\x0e": grid.shift_out,
            "\x0f": grid.shift_in,
        }
        self._escapes: dict[str, Callable[[], None]] = {
            "7": grid.save_cursor,
            "8": grid.restore_cursor,
            "=": lambda: grid.modes.add(KEYPAD),
            ">": lambda: grid.modes.discard(KEYPAD),
            "D": grid.index,
            "E": grid.next_line,
            "H": grid.set_tab_stop,
            "M": grid.reverse_index,
            "Z": self._say_attributes,
            "c": self._reset,
            "#8": grid.alignment_display,
        }
        self._counted: dict[str, Callable[[int], None]] = {
            "@": grid.insert_characters,
            "A": grid.cursor_up,
            "B": grid.cursor_down,
            "C": grid.cursor_forward,
            "D": grid.cursor_back,
            "E": grid.cursor_down1,
            "F": grid.cursor_up1,
            "G": grid.cursor_to_column,
            "I": self._tab,
            "L": grid.insert_lines,
            "M": grid.delete_lines,
            "P": grid.delete_characters,
            "S": grid.scroll_up,
            "T": grid.scroll_down,
            "X": grid.erase_characters,
            "Z": grid.tab_back,
            "`": grid.cursor_to_column,
            "a": grid.cursor_forward,
            "b": self._repeat,
            "d": grid.cursor_to_line,
            "e": grid.cursor_down,
        }
        """Handlers that take one count, 1 by default."""
        self._chosen: dict[str, Callable[[int], None]] = {
            "J": grid.erase_in_display,
            "K": grid.erase_in_line,
            "c": self._say_attributes,
            "g": self._clear_tab_stop,
            "n": self._say_status,
            " q": self._shape,
        }
        """Handlers that take one selector, 0 by default."""
        self._listed: dict[str, Callable[..., None]] = {
            "H": grid.cursor_position,
            "f": grid.cursor_position,
            "r": grid.set_margins,
        }
        """Handlers that take up to two numbers."""
        self._several: dict[str, Callable[[list[int]], None]] = {
            "h": self._set_ansi,
            "l": self._reset_ansi,
            "?h": self._set_private,
            "?l": self._reset_private,
            "?$p": self._say_mode,
            "t": self._title_stack,
        }

    def _plan(self, sequence: str) -> tuple[Callable[..., None], tuple[object, ...]]:
        """Parse a control sequence into a handler and its arguments, and cache the result.

        The prefix, intermediates and final character together select the handler.
        """
        match = _CONTROL.fullmatch(sequence)
        call: tuple[Callable[..., None], tuple[object, ...]] = (_nothing, ())
        if match:
            prefix, params, rest = match.groups()
            if prefix + rest == "m":
                call = (self._select, (params,))
            elif ":" not in params:
                call = self._meaning(prefix + rest, [min(int(param or 0), _LARGEST) for param in params.split(";")])
        if len(self._plans) >= _PLANS:
            self._plans.clear()
        self._plans[sequence] = call
        return call

    def _meaning(self, name: str, numbers: list[int]) -> tuple[Callable[..., None], tuple[object, ...]]:
        if name in self._counted:
            return self._counted[name], (max(1, numbers[0]),)
        if name in self._chosen:
            return self._chosen[name], (numbers[0],)
        if name in self._listed:
            return self._listed[name], tuple(numbers[:2])
        if name in self._several:
            return self._several[name], (numbers,)
        if name in {"s", "u"} and numbers == [0]:
            return (self._grid.save_cursor if name == "s" else self._grid.restore_cursor), ()
        if name == "!p":
            return self._grid.soft_reset, ()
        return _nothing, ()

    def _select(self, params: str) -> None:
        grid = self._grid
        grid.style = selected(grid.palette, grid.style, params)

    def _tab(self, count: int) -> None:
        for _ in range(min(count, self._grid.columns)):
            self._grid.tab()

    def _repeat(self, count: int) -> None:
        if self._last:
            self._grid.repeat(self._last, count)

    def _clear_tab_stop(self, how: int) -> None:
        if how == 0:
            self._grid.tabstops.discard(self._grid.cursor.x)
        elif how == 3:
            self._grid.tabstops.clear()

    def _shape(self, shape: int) -> None:
        if shape <= _SHAPES:
            self._grid.cursor_shape = shape

    def _reset(self) -> None:
        self._grid.reset()
        self._held_since = None

    # -- modes --------------------------------------------------------------------------------------------------------

    def _set_ansi(self, numbers: list[int]) -> None:
        self._grid.modes |= {-number for number in numbers} & _ANSI

    def _reset_ansi(self, numbers: list[int]) -> None:
        self._grid.modes -= {-number for number in numbers}

    def _set_private(self, numbers: list[int]) -> None:
        for number in numbers:
            self._switch(number, is_on=True)

    def _reset_private(self, numbers: list[int]) -> None:
        for number in numbers:
            self._switch(number, is_on=False)

    def _switch(self, number: int, *, is_on: bool) -> None:
        grid = self._grid
        if number in _FLAGS:
            (grid.modes.add if is_on else grid.modes.discard)(number)
        elif number == SYNCHRONIZED:
            self._synchronize(is_on=is_on)
        elif number in _MOUSE:
            grid.modes -= _MOUSE
            if is_on:
                grid.modes.add(number)
        elif number in _ALTERNATE:
            grid.switch_screen(to_alternate=is_on, with_cursor=number == 1049)
        elif number == 1048:
            (grid.save_cursor if is_on else grid.restore_cursor)()
        elif number == ORIGIN:
            (grid.modes.add if is_on else grid.modes.discard)(number)
            grid.cursor_position()
        elif number == 3:
            grid.clear_and_home()

    def _synchronize(self, *, is_on: bool) -> None:
        if not is_on:
            self._held_since = None
        elif self._held_since is None:
            # The current grid is the last complete screen. Setting the mode again does not extend the timeout.
            self._frame_begins()
            self._held_since = self._now

    def _frame_begins(self) -> None:
        raise NotImplementedError

    def _is_set(self, number: int) -> int:
        """Return a mode's status for a DECRQM reply: 1 set, 2 reset, 0 unknown."""
        if number == SYNCHRONIZED:
            return 2 if self._held_since is None else 1
        if number in _ALTERNATE:
            return 2 if self._grid.parked is None else 1
        if number in _OFFERED:
            return 1 if number in self._grid.modes else 2
        return 0

    # -- titles, reports and replies -----------------------------------------------------------------------------------

    def _name(self, number: str, text: str) -> None:
        name = "".join([char for char in text[:_LONGEST_TITLE] if char >= " " and not "\x7f" <= char <= "\x9f"])
        if number != "1":
            self._title = name
            self._told.append((TITLE, name))
        if number != "2":
            self._icon = name

    def _title_stack(self, numbers: list[int]) -> None:
        operation, target = (*numbers, 0)[:2]
        if target == 1:
            return
        if operation == 22 and len(self._titles) < _TITLES:
            self._titles.append(self._title)
        elif operation == 23 and self._titles:
            self._name("2", self._titles.pop())

    def _report(self, text: str, end: str) -> None:
        if text == "?":
            # Echoing the query tells the program that status reports are supported.
            self._reply(f"\x1b]7501;?{_ended(end)}")
            return
        self._told.append((REPORT, text))
        if not any(field.startswith("id=") for field in text.split(":")):
            self._status = text

    def _say_attributes(self, request: int = 0) -> None:
        if request == 0:
            self._reply(_ATTRIBUTES)

    def _say_status(self, request: int) -> None:
        if request == 5:
            self._reply("\x1b[0n")
        elif request == 6:
            grid = self._grid
            self._reply(f"\x1b[{grid.cursor.y + 1};{min(grid.cursor.x + 1, grid.columns)}R")

    def _say_mode(self, numbers: list[int]) -> None:
        self._reply(f"\x1b[?{numbers[0]};{self._is_set(numbers[0])}$y")

    def _reply(self, text: str) -> None:
        if self._replies_length + len(text) <= _MOST_REPLIES:
            self._replies.append(text)
            self._replies_length += len(text)


def _nothing() -> None:
    """Ignore an unknown sequence."""


def _ended(end: str) -> str:
    """Return the terminator for an OSC reply, which matches that of the query."""
    return end if end == "\x07" else "\x1b\\"
