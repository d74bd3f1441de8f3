"""Builds the escape sequences of a frame. It tracks the cursor and the current style, and sends only what changes."""

from collections.abc import Sequence
from itertools import groupby
from operator import attrgetter
from zlib import crc32

from sot_tui.base.text import WORD_JOINER, ZERO_WIDTH_JOINER
from sot_tui.screens.output.screen_cells import OuterTerminalCell, SgrStyle, find_uncertain_words, make_cell
lazy from sot_tui.screens.output.scrolling import ScrollRegion

RESET_STYLE = "\x1b[0m"
_END_LINK = "\x1b]8;;\x1b\\"
_START_WRAPPING = "\x1b[?7h"
_STOP_WRAPPING = "\x1b[?7l"
_MIN_ERASED_CELLS = 10
"""Fewer spaces are shorter than the sequences that erase them and move past them."""
_STYLE = attrgetter("style")
_TEXT = attrgetter("text")


class EscapeWriter:
    """Collects the output of one frame at a time. The terminal keeps its current style between frames."""

    def __init__(self, *, erases_in_colour: bool) -> None:
        self._erases_in_colour = erases_in_colour
        self._parts: list[str] = []
        self._cursor: tuple[int, int] | None = None
        self._style: SgrStyle | None = None
        self._link = ""

    def forget_current_style(self) -> None:
        """Send the next style in full, because other output may have changed the terminal's current style."""
        self._style = None

    def take_buffered_output(self) -> str:
        """Return the collected output and start a new frame."""
        self._start_or_end_hyperlink("")
        frame = "".join(self._parts)
        self._parts = []
        self._cursor = None
        return frame

    @property
    def is_empty(self) -> bool:
        return not self._parts

    def move_cursor_to(self, x: int, y: int) -> None:
        if self._cursor == (x, y):
            return
        # Moving right on the same line takes fewer bytes than giving a position.
        if self._cursor is not None and self._cursor[1] == y and self._cursor[0] < x:
            self._parts.append(f"\x1b[{x - self._cursor[0]}C")
        else:
            self._parts.append(f"\x1b[{y + 1};{x + 1}H")
        self._cursor = (x, y)

    def draw_cells(self, line: Sequence[OuterTerminalCell], y: int, start: int, end: int) -> None:
        """Draw the columns of a line from `start` up to `end`."""
        x = start
        for word_start, word_end in find_uncertain_words(line, start, end):
            self._draw_run(line[x:word_start], x, y, len(line))
            self._draw_uncertain_word(line[word_start:word_end], word_start, y, len(line))
            x = word_end
        self._draw_run(line[x:end], x, y, len(line))
        if end == len(line):  # the cursor stops at the edge, and characters of uncertain width may have shifted it
            self._cursor = None

    def _draw_uncertain_word(self, word: Sequence[OuterTerminalCell], x: int, y: int, screen_width: int) -> None:
        """Draw a word so that nothing else moves, whatever width the terminal gives it.

        Its columns are cleared first, in case it takes fewer. It is then sent in one piece, so that it can be shaped.
        """
        self._draw_run([make_cell(" ", cell.style) for cell in word], x, y, screen_width)
        last = word[-1]
        if x + len(word) == screen_width and len(last.text) > 1:
            # Without wrapping, tmux's cursor never passes the last column, and the marks would go to the letter before.
            text = f"{_START_WRAPPING}{last.text[0]}{_STOP_WRAPPING}{last.text[1:]}"
            word = [*word[:-1], make_cell(text, last.style)]
        self._draw_run(word, x, y, screen_width)
        if last.text.endswith(ZERO_WIDTH_JOINER):
            self._parts.append(WORD_JOINER)  # or tmux would join the next symbol to the word, even a distant border
        self._cursor = None

    def _draw_run(self, run: Sequence[OuterTerminalCell], x: int, y: int, screen_width: int) -> None:
        for style, group in groupby(run, _STYLE):
            cells = list(group)
            text = "".join(map(_TEXT, cells))
            self.move_cursor_to(x, y)
            self._set_style(style)
            x += len(cells)
            blanks = len(text) - len(text.rstrip(" ")) if self._erases_in_colour and cells[-1].is_blank else 0
            if blanks >= _MIN_ERASED_CELLS:
                # EL erases to the end of the line, and ECH a number of cells. Neither moves the cursor.
                self._parts += (text[:-blanks], "\x1b[K" if x == screen_width else f"\x1b[{blanks}X")
                self._cursor = (x - blanks, y)
            else:
                self._parts.append(text)
                self._cursor = (x, y)

    def scroll(self, region: ScrollRegion, screen_width: int) -> None:
        """Add the sequences that scroll a region: set the terminal's scroll margins, scroll, and reset them."""
        top, bottom, left, right, distance = region
        if right - left < screen_width:
            # Turn side margins on (DECLRMM), set them (DECSLRM), scroll (SU or SD), and turn them off.
            sequence = f"\x1b[?69h\x1b[{left + 1};{right}s\x1b[{abs(distance)}{'S' if distance > 0 else 'T'}\x1b[?69l"
        else:  # delete or insert lines at the top, because simple terminals lack SU and SD
            sequence = f"\x1b[{top + 1}H\x1b[{abs(distance)}{'M' if distance > 0 else 'L'}"
        self._parts.append(f"\x1b[{top + 1};{bottom}r{sequence}\x1b[r")
        self._cursor = None

    def _set_style(self, style: SgrStyle) -> None:
        old = self._style
        self._style = style
        self._start_or_end_hyperlink(style.link)
        if old is None or (old.attributes, old.underline_sequences) != (style.attributes, style.underline_sequences):
            # Reset the style and send it whole. The default colours (39 and 49) need no code after a reset.
            codes = [
                code for code in (style.attributes, style.foreground, style.background) if code not in {"", "39", "49"}
            ]
            self._parts.append(f"\x1b[{';'.join(['0', *codes])}m{style.underline_sequences}")
            return
        colours = ((old.foreground, style.foreground), (old.background, style.background))
        changed = [new for previous, new in colours if new != previous]
        if changed:
            self._parts.append(f"\x1b[{';'.join(changed)}m")

    def _start_or_end_hyperlink(self, link: str) -> None:
        if link != self._link:
            self._link = link
            # The id tells the terminal that parts drawn on different lines, or in different frames, are one link.
            link_id = crc32(link.encode(errors="replace"))
            self._parts.append(f"\x1b]8;id={link_id};{link}\x1b\\" if link else _END_LINK)
