"""Sanitises and formats text for display. All text on the screen passes through here.

Untrusted text (summaries, mail, host names, records, messages that quote them) can contain anything. Here control
characters are removed, markup is never parsed, and characters of ambiguous width are replaced so that columns stay
aligned. Other modules in this package never pass a string to a widget, only a `Content` made here.
"""

import unicodedata
from collections.abc import Callable, Iterator, Sequence
from functools import lru_cache
from itertools import accumulate, islice

from rich.cells import cell_len, get_character_cell_size, set_cell_size
from textual.containers import Vertical
from textual.content import Content
from textual.widgets import Static
lazy from textual.events import Click
lazy from textual.visual import VisualType

from sot_tui.base import clock
from sot_tui.base.text import sanitize_line, sanitize_lines
from sot_tui.fleet.values.states import State
from sot_tui.screens import letters
from sot_tui.screens.internals.widgets import clear_cached_size

STATE_SYMBOLS = {
    State.BLOCKED: "◆",
    State.ERROR: "✗",
    State.LIMITED: "◐",
    State.INTERRUPTED: "■",
    State.DONE: "✓",
    State.WORKING: "●",
    State.WAITING: "◌",
    State.IDLE: "○",
    State.SHELL: "$",
    State.ELSEWHERE: "^",
    State.SILENT: "?",
    State.YOU: "◇",
    State.ENDED: "–",
    State.STALE: "╌",
}
"""The symbol of each state, which identifies it without colour or text."""

_SHARES_COLOUR_WITH = {
    State.LIMITED: State.WAITING,
    State.INTERRUPTED: State.ERROR,
    State.SHELL: State.IDLE,
    State.ELSEWHERE: State.STALE,
}
STATE_STYLES = {state: _SHARES_COLOUR_WITH.get(state, state).name.lower() for state in State}
"""The name of each state's colour in the style sheet."""

NEW = "●"
UNREAD = "○"
READ = "✓"
FAILED = "✗"
"""Message symbols: not opened by the user, not read by the recipient, read by the recipient, refused."""

ELLIPSIS = "…"

_SHORT_CHARS = 400
"""Strings up to this length are cached after sanitising."""
_REGIONAL_A = 0x1F1E6
_SKIN_TONES = range(0x1F3FB, 0x1F400)


def sanitize(text: str) -> str:
    """Return untrusted text as one line without control characters, with the same width in every terminal."""
    return (
        _sanitize_cached(text)
        if len(text) <= _SHORT_CHARS
        else _replace_uncertain_width_characters(sanitize_line(text))
    )


@lru_cache(2048)
def _sanitize_cached(text: str) -> str:
    """Sanitise with a cache, since addresses, summaries and host names recur on every refresh."""
    return _replace_uncertain_width_characters(sanitize_line(text))


def sanitize_long_line(text: str) -> str:
    """Sanitise one line of an untrusted message without truncating it. Tabs become spaces."""
    return _replace_uncertain_width_characters(sanitize_lines(text, 4 * len(text) + 1))  # a tab becomes four spaces


def sanitize_for_editing(text: str) -> str:
    """Sanitise text that the user will edit: keep tabs, and replace other control characters with symbols."""
    return "\t".join(sanitize_lines(part, len(part) + 1) for part in text.split("\t"))


def _replace_uncertain_width_characters(text: str) -> str:
    """Replace or drop characters whose width differs between terminals.

    Terminals disagree on emoji with variation selectors, joined emoji, skin tones and flags, and support different
    Unicode versions. Letters are not normalised, so that what the user copies from the screen is what was written.
    """
    if text.isascii():
        return text
    shown: list[str] = []
    for index, char in enumerate(text):
        category = unicodedata.category(char)
        code = ord(char)
        if letters.is_trailing_jamo(char) and not (shown and letters.can_take_jamo(shown[-1])):
            shown.append("\ufffd")
        elif letters.is_attached(char):
            # A leading combining mark would attach to the previous column.
            if shown:
                shown[-1] = letters.attach(shown[-1], char, text[index + 1 : index + 2])
        elif category in {"Cn", "Co", "Cs"}:
            shown.append("\ufffd")
        elif char in letters.FILLERS:
            shown.append(" ")
        # A flag is a pair of regional indicators, which are shown as the country's letters.
        elif 0 <= code - _REGIONAL_A < 26:
            shown.append(chr(ord("A") + code - _REGIONAL_A))
        elif category != "Cf" and code not in _SKIN_TONES:
            shown.append(char)
    return "".join(shown)


def fit_to_width(text: str, cells: int) -> str:
    """Pad or truncate sanitised text to exactly `cells` cells. Truncated text ends in an ellipsis."""
    if cells <= 0:
        return ""
    if cell_len(text) <= cells:
        return set_cell_size(text, cells)
    return set_cell_size(_cut_to_width(text, cells - 1) + ELLIPSIS, cells)


def _cut_to_width(text: str, cells: int) -> str:
    """Return the start of a text that fits in `cells` cells, without trailing spaces. No letter loses a mark."""
    head = set_cell_size(text, cells).rstrip()
    return text[: letters.find_cut(text, len(head))].rstrip()


def align_right(text: str, cells: int) -> str:
    """Right-align text in exactly `cells` cells."""
    if cells <= 0:
        return ""
    missing = cells - cell_len(text)
    return " " * missing + text if missing >= 0 else fit_to_width(text, cells)


def format_with_hanging_indent(
    label: str, text: str, cells: int, label_cells: int, lines: int = 1, style: str = "$faint"
) -> Content:
    """Return a label followed by untrusted text with a hanging indent, in at most `lines` lines of `cells` cells."""
    text_width = max(1, cells - label_cells)
    rows: list[Content] = []
    for number, line in enumerate(_wrap_and_truncate(sanitize(text), text_width, lines)):
        before = fit_to_width(label, label_cells) if not number else " " * label_cells
        rows.append(Content.assemble((before, style), line))
    return Content("\n").join(rows)


def render_titled_divider(name: str, cells: int) -> Content:
    """Return a horizontal rule `cells` wide with a sanitised title in it."""
    rule = "─" * max(0, cells - cell_width(name) - 4)
    return Content.assemble(("── ", "$foreground 30%"), (name, "b"), (f" {rule}", "$foreground 30%"))


def _wrap_and_truncate(text: str, max_width: int, lines: int) -> list[str]:
    """Wrap text into at most `lines` lines of `max_width` cells, at spaces if possible. The last is truncated."""
    rows: list[str] = []
    while len(rows) < lines - 1 and cell_len(text) > max_width:
        head = _cut_to_width(text, max_width)
        space = head.rfind(" ")
        ends_inside_word = len(text) > len(head) and text[len(head)] != " "
        at = space if space > 0 and ends_inside_word else len(head)
        rows.append(text[:at])
        text = text[at:].lstrip()
    return [*rows, fit_to_width(text, max_width).rstrip() if cell_len(text) > max_width else text]


def shorten_to_lines(text: str, max_width: int, lines: int) -> str:
    """Return sanitised text that wraps into at most `lines` lines. An ellipsis replaces the words that do not fit."""
    kept = text[: max_width * lines]
    shown = text
    while kept and any(islice(wrap_text(shown, max_width), lines, None)):
        kept = kept.rpartition(" ")[0] if " " in kept[-max_width:] else kept[: letters.find_cut(kept, len(kept) - 1)]
        shown = f"{kept} …"
    return shown


def wrap_text(text: str, max_width: int) -> Iterator[str]:
    """Wrap sanitised text into lines of at most `max_width` cells, at spaces if possible."""
    max_width = max(2, max_width)  # a wide character takes two cells
    if not text.isascii():
        yield from _wrap_non_ascii_text(text, max_width)
        return
    at = 0
    while len(text) - at > max_width:
        space = text.rfind(" ", at + 1, at + max_width + 1)
        if space > 0:
            yield text[at:space]
            at = space + 1
        else:
            yield text[at : at + max_width]
            at += max_width
    yield text[at:]


def _wrap_non_ascii_text(text: str, max_width: int) -> Iterator[str]:
    """Wrap non-ASCII text in a single pass, since a message may be one line of 100,000 characters."""
    start = 0
    space = -1
    used = 0
    since_space = 0
    for at, char in enumerate(text):
        cells = get_character_cell_size(char)
        if used + cells > max_width:
            if char == " ":
                yield text[start:at]
                start = at + 1
                space = -1
                used = 0
                since_space = 0
                continue
            # The unfinished word moves to the next line. If it is the only one, just the unfinished letter does.
            if space > start and since_space + cells <= max_width:
                yield text[start:space]
                start = space + 1
                used = since_space
            else:
                end = start + letters.find_cut(text[start : at + 1], at - start)
                yield text[start:end]
                start = end
                used = cell_len(text[start:at])
            space = -1
            since_space = 0
        used += cells
        if char == " ":
            space = at
            since_space = 0
        else:
            since_space += cells
    yield text[start:]


def cell_width(text: str) -> int:
    """Return the width of sanitised text in terminal cells."""
    return cell_len(text)


def make_sanitized_content(text: str, style: str = "") -> Content:
    """Return one line of untrusted text as `Content`, without parsing markup."""
    return Content.styled(sanitize(text), style) if style else Content(sanitize(text))


def fill_markup_template(markup: str, **values: str) -> Content:
    """Parse trusted markup. Each `$name` value is untrusted, so it is sanitised and never parsed."""
    return Content.from_markup(markup, **{name: sanitize(value) for name, value in values.items()})


def format_age(since: float | None, now: float) -> str:
    """Return the time elapsed since `since` as short text, or `–` if it is unknown."""
    return "–" if since is None else clock.format_age(now - since)


class SanitizedTextWidget(Static):
    """A text widget that accepts only `Content`, so that no untrusted string is shown unsanitised."""

    def __init__(self, content: Content | None = None, *, id: str | None = None, classes: str | None = None) -> None:  # noqa: A002  (Textual's parameter name)
        super().__init__(content if content is not None else Content(""), id=id, classes=classes, markup=False)
        self._shown_content: Content | None = content

    def set_content(self, content: Content) -> None:
        """Show `content`, unless it is already shown."""
        if self._shown_content is None or not content.is_same(self._shown_content):
            self._shown_content = content
            # A fixed-size widget cannot move its neighbours, so it needs no new layout.
            self.update(content, layout=self.styles.auto_dimensions)

    def update(self, content: VisualType = "", *, layout: bool = True) -> None:
        """Show content. Raises TypeError for anything but `Content`, such as a string."""
        if not isinstance(content, Content):
            raise TypeError("only a Content may be shown")
        if layout:  # Textual keeps the cached size if an earlier update still waits for its layout, as during a resize
            clear_cached_size(self)
        super().update(content, layout=layout)


def make_text_line(text: str, style: str = "", *, id: str | None = None) -> SanitizedTextWidget:  # noqa: A002  (Textual's parameter name)
    """Return a widget that shows one line of untrusted text."""
    return SanitizedTextWidget(make_sanitized_content(text, style), id=id)


class NonPaintingContainer(Vertical):
    """A container that its children cover completely. It draws nothing itself, so that Textual does not repaint it."""

    BLANK = True


class ClickableText(SanitizedTextWidget):
    """A text widget that calls a function when clicked."""

    def __init__(self, clicked: Callable[[], None], *, id: str) -> None:  # noqa: A002  (Textual's parameter name)
        super().__init__(id=id)
        self._clicked = clicked

    def on_click(self) -> None:
        self._clicked()


class ClickableButtonLine(SanitizedTextWidget):
    """A line of text whose parts each run an action when clicked.

    Textual's links are not used, because they would all have the same colour.
    """

    ALLOW_SELECT = False
    _ends: Sequence[tuple[int, str]] = ()

    def set_buttons(self, parts: Sequence[tuple[Content, str]], gap: int = 0) -> None:
        """Show (content, action) pairs side by side, `gap` cells apart."""
        ends = accumulate(content.cell_length + gap for content, _ in parts)
        self._ends = [(end, action) for end, (_, action) in zip(ends, parts, strict=True)]
        self.set_content(Content(" " * gap).join(content for content, _ in parts))

    async def on_click(self, event: Click) -> None:
        """Run the action of the button under the pointer."""
        event.stop()
        action = next((action for end, action in self._ends if event.x - self.gutter.left < end), "")
        if action:
            self.app.call_later(self.app.run_action, action, self.screen)
