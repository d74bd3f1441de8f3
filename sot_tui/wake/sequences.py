"""Applies control characters and escape sequences to the grid, and answers a program's terminal queries.

It answers the queries that agents send, except the kitty keyboard query, which would change how keys must be encoded.
An unknown sequence is dropped entirely. Titles, reports and pending replies are bounded.
"""

import re
from collections import deque
from collections.abc import Callable

from sot_tui.agents import catalog
from sot_tui.agents.report import PROGRESS, REPORT, TITLE
from sot_tui.wake import passthrough
from sot_tui.wake.attributes import SGR_PATTERN, apply_sgr_to_style
from sot_tui.wake.buffer.input_start import LineBeforeInput
from sot_tui.wake.buffer.movements import (
    ALTERNATE_MODES,
    CURSOR,
    CURSOR_KEYS,
    INSERT,
    KEYPAD,
    MOUSE_MODES,
    NEWLINE,
    ORIGIN,
    WRAP,
)
from sot_tui.wake.default_colours import DARK, THEME_UPDATES, format_x11_colour
lazy from sot_tui.wake.buffer.grid import ScreenGrid

FOCUS = 1004
"""Mode: the program wants focus events."""
MOUSE_SGR = 1006
"""Mode: mouse reports are SGR sequences."""
PASTE = 2004
"""Mode: bracketed paste."""
SYNCHRONIZED = 2026
"""Mode: synchronized output. The frame is incomplete until the mode is reset."""

_FLAGS = frozenset({CURSOR_KEYS, 5, 12, KEYPAD, FOCUS, 1005, MOUSE_SGR, 1007, 1015, PASTE, THEME_UPDATES, WRAP, CURSOR})
"""The private modes that are only recorded, and need no other handling."""
_SUPPORTED_MODES = (_FLAGS | MOUSE_MODES | {ORIGIN}) - {5, 12, 1001, 1005, 1007, 1015}
"""The modes that DECRQM reports as supported. This excludes input encodings that we never send."""

_DEVICE_ATTRIBUTES = "\x1b[?62;22c"
"""The reply to DA1: a VT220 with colour, as when the recordings were made."""
_MAX_REPLY_BYTES = 4096
"""Maximum bytes of pending replies. Further queries go unanswered."""
_MAX_PENDING_REPORTS = 1024
"""Maximum number of pending titles and reports. The oldest are dropped."""

_TITLE_COMMANDS = frozenset({"0", "1", "2"})
"""The OSC commands that set the window title (2), the icon name (1), or both (0)."""
_MAX_TITLE_CHARS = 1024
_TITLE_STACK_DEPTH = 10
"""The depth of the title stack (XTWINOPS 22)."""
_MAX_CACHED_SEQUENCES = 2048
"""Maximum number of parsed control sequences to cache."""
_MAX_PARAMETER = 99_999
_MAX_CURSOR_SHAPE = 6
_ANSI = frozenset({INSERT, NEWLINE})
"""The supported ANSI modes."""
_CONTROL = re.compile(r"\x1b\[([<=>?]?)([0-9;:]*)([ -/]*[@-~])")
"""Matches a control sequence: its prefix, its parameters, and its intermediate and final characters."""
NON_DRAWING_SEQUENCE = re.compile(rb"\x1b(?!\[[0-?]*(?:[A-Zdfhlmr]| q)|[78M]|\(B)")
"""Matches an escape sequence that may be a query or a report, or is incomplete. All others only draw."""


class SequenceInterpreter:
    """Interprets the text, control characters and escape sequences in a program's output.

    The tokenizer calls the `handle_…` methods, which draw on the grid. What does not belong on the grid is kept here:
    the title, and the replies, reports and clipboard write that wait for a `take_…` call. A subclass implements
    `_begin_synchronized_frame`.
    """

    def __init__(self, grid: ScreenGrid) -> None:
        self._grid = grid
        self.colours = DARK
        self._replies: list[str] = []
        self._replies_length = 0
        self._title = ""
        self._icon = ""
        self._status = ""
        self._titles: list[str] = []
        self._copy = ""
        self._reports: deque[tuple[str, str]] = deque(maxlen=_MAX_PENDING_REPORTS)
        self._last_char = ""
        """The character that REP repeats: the last one written, unless something else has come since."""
        self._now = 0.0
        self._frame_started_at: float | None = None
        """When the current synchronized frame began, or None."""
        self._line_before_input: LineBeforeInput | None = None
        self._csi_cache: dict[str, tuple[Callable[..., None], tuple[object, ...]]] = {}
        self._build_handler_tables()

    def take_replies(self) -> bytes:
        """Return and clear the pending replies, which the caller must write back to the program."""
        if not self._replies:
            return b""
        pending = "".join(self._replies).encode()
        self._replies.clear()
        self._replies_length = 0
        return pending

    def take_title_and_status_reports(self) -> list[tuple[str, str]]:
        """Return and clear the titles, progress reports and status reports received, as (kind, text) pairs."""
        reports = list(self._reports)
        self._reports.clear()
        return reports

    def take_clipboard_write(self) -> str:
        """Return and clear the base64 of the program's latest clipboard write."""
        payload = self._copy
        self._copy = ""
        return payload

    # -- called by the tokenizer ---------------------------------------------------------------------------------------

    def handle_text(self, text: str) -> None:
        self._grid.draw(text)
        self._last_char = text[-1]

    def handle_lines(self, lines: list[str]) -> None:
        """Draw lines of log output, using the grid's fast path where possible."""
        grid = self._grid
        for line in lines:
            # The parts alternate: text at even indexes, and the parameters of an SGR sequence at odd ones.
            parts = SGR_PATTERN.split(line)
            if grid.try_append_line_fast(line, "".join(parts[::2])):
                for params in parts[1::2]:
                    self._apply_sgr(params)
                continue
            grid.move_to_start_of_next_line()
            for index, part in enumerate(parts):
                if index % 2:
                    self._apply_sgr(part)
                else:
                    grid.draw(part)

    def handle_control(self, char: str) -> None:
        self._last_char = ""
        handler = self._controls.get(char)
        if handler:
            handler()

    def handle_escape(self, sequence: str) -> None:
        self._last_char = ""
        handler = self._escapes.get(sequence)
        if handler:
            handler()
        elif len(sequence) == 2 and sequence[0] in "()":
            self._grid.select_charset(*sequence)

    def handle_csi(self, sequence: str) -> None:
        handler, arguments = self._csi_cache.get(sequence) or self._parse_csi(sequence)
        handler(*arguments)
        self._last_char = ""

    def handle_osc(self, payload: str, end: str) -> None:
        """Handle a title, hyperlink (8), clipboard write (52), status (7501), progress (9;4) or colour query.

        `end` is the terminator that the program used. Any other command is dropped.
        """
        self._last_char = ""
        number, _, text = payload.partition(";")
        if number in _TITLE_COMMANDS:
            self._set_title(number, text)
        elif number == "8":
            grid = self._grid
            grid.style = grid.palette.style_with_hyperlink(
                grid.style, passthrough.sanitize_link(text.partition(";")[2])
            )
        elif number == "52":
            self._copy = passthrough.parse_clipboard_write(text) or self._copy
        elif number == "7501":
            self._record_program_status_report(text, end)
        elif number == "9" and text.startswith("4;"):
            self._reports.append((PROGRESS, text[2:3]))
        elif number in {"10", "11"} and text == "?":
            colour = format_x11_colour(self.colours.text if number == "10" else self.colours.background)
            self._queue_reply(f"\x1b]{number};{colour}{_choose_osc_reply_terminator(end)}")

    # -- sequence handlers ---------------------------------------------------------------------------------------------

    def _build_handler_tables(self) -> None:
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
            "E": grid.move_to_start_of_next_line,
            "H": grid.set_tab_stop,
            "M": grid.reverse_index,
            "Z": self._reply_device_attributes,
            "c": self._reset_terminal,
            "#8": grid.alignment_display,
        }
        self._count_handlers: dict[str, Callable[[int], None]] = {
            "@": grid.insert_characters,
            "A": grid.cursor_up,
            "B": grid.cursor_down,
            "C": grid.cursor_forward,
            "D": grid.cursor_back,
            "E": grid.cursor_down1,
            "F": grid.cursor_up1,
            "G": grid.cursor_to_column,
            "I": self._tab_forward,
            "L": grid.insert_lines,
            "M": grid.delete_lines,
            "P": grid.delete_characters,
            "S": grid.scroll_up,
            "T": grid.scroll_down,
            "X": grid.erase_characters,
            "Z": grid.move_to_previous_tab_stop,
            "`": grid.cursor_to_column,
            "a": grid.cursor_forward,
            "b": self._repeat_last_char,
            "d": grid.cursor_to_line,
            "e": grid.cursor_down,
        }
        """Handlers that take one count, 1 by default."""
        self._selector_handlers: dict[str, Callable[[int], None]] = {
            "J": grid.erase_in_display,
            "K": grid.erase_in_line,
            "c": self._reply_device_attributes,
            "g": self._clear_tab_stop,
            "n": self._reply_device_status,
            "?n": self._reply_theme,
            " q": self._set_cursor_shape,
        }
        """Handlers that take one selector, 0 by default."""
        self._pair_handlers: dict[str, Callable[..., None]] = {
            "H": grid.cursor_position,
            "f": grid.cursor_position,
            "r": grid.set_margins,
        }
        """Handlers that take up to two numbers."""
        self._list_handlers: dict[str, Callable[[list[int]], None]] = {
            "h": self._set_ansi_modes,
            "l": self._reset_ansi_modes,
            "?h": self._set_private_modes,
            "?l": self._reset_private_modes,
            "?$p": self._reply_mode_status,
            "t": self._push_or_pop_title,
        }

    def _parse_csi(self, sequence: str) -> tuple[Callable[..., None], tuple[object, ...]]:
        """Parse a control sequence into a handler and its arguments, and cache the result.

        The prefix, intermediates and final character together select the handler.
        """
        match = _CONTROL.fullmatch(sequence)
        call: tuple[Callable[..., None], tuple[object, ...]] = (_ignore_sequence, ())
        if match:
            prefix, params, rest = match.groups()
            if prefix + rest == "m":
                call = (self._apply_sgr, (params,))
            elif ":" not in params:
                call = self._find_csi_handler(
                    prefix + rest, [min(int(param or 0), _MAX_PARAMETER) for param in params.split(";")]
                )
        if len(self._csi_cache) >= _MAX_CACHED_SEQUENCES:
            self._csi_cache.clear()
        self._csi_cache[sequence] = call
        return call

    def _find_csi_handler(self, name: str, numbers: list[int]) -> tuple[Callable[..., None], tuple[object, ...]]:
        """Return the handler for a control sequence, and the arguments to call it with."""
        if name in self._count_handlers:
            return self._count_handlers[name], (max(1, numbers[0]),)
        if name in self._selector_handlers:
            return self._selector_handlers[name], (numbers[0],)
        if name in self._pair_handlers:
            return self._pair_handlers[name], tuple(numbers[:2])
        if name in self._list_handlers:
            return self._list_handlers[name], (numbers,)
        if name in {"s", "u"} and numbers == [0]:
            return (self._grid.save_cursor if name == "s" else self._grid.restore_cursor), ()
        if name == "!p":
            return self._grid.soft_reset, ()
        return _ignore_sequence, ()

    def _apply_sgr(self, params: str) -> None:
        grid = self._grid
        grid.style = apply_sgr_to_style(grid.palette, grid.style, params)

    def _tab_forward(self, count: int) -> None:
        for _ in range(min(count, self._grid.columns)):
            self._grid.tab()

    def _repeat_last_char(self, count: int) -> None:
        if self._last_char:
            self._grid.repeat_character(self._last_char, count)

    def _clear_tab_stop(self, how: int) -> None:
        if how == 0:
            self._grid.tabstops.discard(self._grid.cursor.x)
        elif how == 3:
            self._grid.tabstops.clear()

    def _set_cursor_shape(self, shape: int) -> None:
        if shape <= _MAX_CURSOR_SHAPE:
            self._grid.cursor_shape = shape

    def _reset_terminal(self) -> None:
        self._grid.reset()
        self._frame_started_at = None

    # -- modes --------------------------------------------------------------------------------------------------------

    def _set_ansi_modes(self, numbers: list[int]) -> None:
        # ANSI modes are stored negated, because their numbers overlap those of the private modes in the same set.
        self._grid.modes |= {-number for number in numbers} & _ANSI

    def _reset_ansi_modes(self, numbers: list[int]) -> None:
        self._grid.modes -= {-number for number in numbers}

    def _set_private_modes(self, numbers: list[int]) -> None:
        for number in numbers:
            self._switch_private_mode(number, is_on=True)

    def _reset_private_modes(self, numbers: list[int]) -> None:
        for number in numbers:
            self._switch_private_mode(number, is_on=False)

    def _switch_private_mode(self, number: int, *, is_on: bool) -> None:
        grid = self._grid
        if number == PASTE and is_on and grid.cursor.x == 0 and grid.cursor.y > 0:
            # A line editor asks for bracketed pastes anew, just before it prints each prompt.
            self._line_before_input = LineBeforeInput.read_above_cursor(grid)
        if number in _FLAGS:
            self._record_mode(number, is_on=is_on)
        elif number == SYNCHRONIZED:
            self._set_synchronized_output(is_on=is_on)
        elif number in MOUSE_MODES:
            # The mouse modes exclude each other.
            grid.modes -= MOUSE_MODES
            if is_on:
                grid.modes.add(number)
        elif number in ALTERNATE_MODES:
            grid.switch_alternate_screen(to_alternate=is_on, with_cursor=number == 1049)
        elif number == 1048 and is_on:
            grid.save_cursor()
        elif number == 1048:
            grid.restore_cursor()
        elif number == ORIGIN:
            self._record_mode(number, is_on=is_on)
            grid.cursor_position()
        elif number == 3:  # DECCOLM
            grid.clear_screen_and_home_cursor()

    def _record_mode(self, number: int, *, is_on: bool) -> None:
        if is_on:
            self._grid.modes.add(number)
        else:
            self._grid.modes.discard(number)

    def _set_synchronized_output(self, *, is_on: bool) -> None:
        if not is_on:
            self._frame_started_at = None
        elif self._frame_started_at is None:
            # The current grid is the last complete screen. Setting the mode again does not extend the timeout.
            self._begin_synchronized_frame()
            self._frame_started_at = self._now

    def _begin_synchronized_frame(self) -> None:
        raise NotImplementedError

    def _get_mode_status_code(self, number: int) -> int:
        """Return a mode's status for a DECRQM reply: 1 set, 2 reset, 0 unknown."""
        if number == SYNCHRONIZED:
            return 2 if self._frame_started_at is None else 1
        if number in ALTERNATE_MODES:
            return 2 if self._grid.main_rows is None else 1
        if number in _SUPPORTED_MODES:
            return 1 if number in self._grid.modes else 2
        return 0

    # -- titles, reports and replies -----------------------------------------------------------------------------------

    def _set_title(self, number: str, text: str) -> None:
        name = "".join([char for char in text[:_MAX_TITLE_CHARS] if char >= " " and not "\x7f" <= char <= "\x9f"])
        if number != "1":
            self._title = name
            self._reports.append((TITLE, name))
        if number != "2":
            self._icon = name

    def _push_or_pop_title(self, numbers: list[int]) -> None:
        """Save the title (XTWINOPS 22) or restore it (23). Other window operations are ignored."""
        operation = numbers[0]
        target = numbers[1] if len(numbers) > 1 else 0
        if target == 1:  # only the icon name
            return
        if operation == 22 and len(self._titles) < _TITLE_STACK_DEPTH:
            self._titles.append(self._title)
        elif operation == 23 and self._titles:
            self._set_title("2", self._titles.pop())

    def _record_program_status_report(self, text: str, end: str) -> None:
        if text == "?":
            # Echoing the query tells the program that status reports are supported.
            self._queue_reply(f"\x1b]7501;?{_choose_osc_reply_terminator(end)}")
            return
        self._reports.append((REPORT, text))
        # A report with an id is about a background task, not about the program itself.
        fields = text.split(":")
        if any(field.startswith("id=") for field in fields):
            return
        self._status = text
        # The program moves the cursor by its own widths, so with any others it would overwrite its text.
        app = next((field.removeprefix("app=") for field in fields if field.startswith("app=")), "")
        agent = catalog.find_agent_by_app_name(app)
        self._grid.zero_width_marks = frozenset(agent.zero_width_marks if agent else "")

    def _reply_device_attributes(self, request: int = 0) -> None:
        if request == 0:
            self._queue_reply(_DEVICE_ATTRIBUTES)

    def _reply_device_status(self, request: int) -> None:
        if request == 5:
            self._queue_reply("\x1b[0n")
        elif request == 6:
            grid = self._grid
            self._queue_reply(f"\x1b[{grid.cursor.y + 1};{min(grid.cursor.x + 1, grid.columns)}R")

    def _reply_theme(self, request: int) -> None:
        if request == 996:
            self._queue_reply(self.colours.format_theme_report())

    def _reply_mode_status(self, numbers: list[int]) -> None:
        self._queue_reply(f"\x1b[?{numbers[0]};{self._get_mode_status_code(numbers[0])}$y")

    def _queue_reply(self, text: str) -> None:
        if self._replies_length + len(text) <= _MAX_REPLY_BYTES:
            self._replies.append(text)
            self._replies_length += len(text)


def _ignore_sequence() -> None:
    """Ignore an unknown sequence."""


def _choose_osc_reply_terminator(end: str) -> str:
    """Return the terminator for an OSC reply: the same one that the program used in its query."""
    return end if end == "\x07" else "\x1b\\"
