"""Fits an agent's list entry into screen rows. The functions are pure, so an unchanged row is laid out only once.

Every line has the same columns: sign, project, title, word, size, vendor and age. Its summary stands below the title
or, if the entry has one row, in the place of the word. The notes, size and vendor that do not fit the first row are
the entry's *overflow*, which ends its last row. With only one row the size goes first, and the title, the question and
the age of a need go last.
"""

from __future__ import annotations

from functools import lru_cache
from typing import TYPE_CHECKING

from sot_tui.base.light_typing import NamedTuple
from sot_tui.fleet.overview import AgentListEntry, AgentListSection
from sot_tui.fleet.values import State
from sot_tui.screens import show
from sot_tui.screens.list import arranging, wording
from sot_tui.screens.list.entry_text import join_word_and_notes
from sot_tui.screens.widgets.lines import StyledTextSpan

if TYPE_CHECKING:
    from collections.abc import Collection, Sequence

    from sot_tui.screens.list.entry_text import EntryText
    from sot_tui.screens.list.titles import LineTitle

_MARGIN_CELLS = 4
"""The cursor, the sign, the mark, and the gap before the pane."""
_PROJECT_GAP_CELLS = 2
_AMPLE_TITLE_CELLS = 40
"""The size or the vendor gets a column only if that leaves this much for a long title."""
_MIN_TITLE_CELLS = 30
"""Notes and summaries are shortened before a title has less than this."""
_WORD_CELLS = 9
_SIZE_CELLS = 10
_AGE_CELLS = 4
_DETAILS_FROM_CELLS = 50
"""With this much room in a row, the age and the vendor are shown even if that shortens a title."""
_MIN_SUMMARY_CELLS = 12
_AMPLE_SUMMARY_CELLS = 24
_WIDE_GAP_CELLS = 8
_AT_REST = frozenset({State.IDLE, State.DONE})
_CACHED_ROWS = 256
"""More than any screen has."""


class Columns(NamedTuple):
    """The widths of the list's columns, in cells. A column that is not shown has 0."""

    project: int = 0
    title: int = 0
    word: int = 0
    size: int = 0
    vendor: int = 0
    age: int = 0

    @property
    def total(self) -> int:
        return sum(self)

    def with_room_for_summaries(self, longest_title: int) -> Columns:
        """Return the columns of a section without words. If its summaries lack room, they get what its titles leave."""
        if self.has_room_for_summaries:
            return self
        unused = max(0, self.title - longest_title - 1)
        return self._replace(title=self.title - unused, word=self.word + unused)

    @property
    def has_room_for_summaries(self) -> bool:
        return self.word + self.size >= _AMPLE_SUMMARY_CELLS


class EntryAppearance(NamedTuple):
    """Everything that determines how an agent is drawn in the list."""

    line: AgentListEntry
    text: EntryText
    title: LineTitle
    columns: Columns
    has_cursor: bool = False
    is_marked: bool = False


class _Overflow(NamedTuple):
    """What an entry of several rows shows at the end of its last row, instead of in its first."""

    notes: tuple[StyledTextSpan, ...] = ()
    size: tuple[StyledTextSpan, ...] = ()
    vendor: tuple[StyledTextSpan, ...] = ()

    @property
    def spans(self) -> tuple[StyledTextSpan, ...]:
        return (*self.notes, *self.size, *self.vendor)


def choose_columns(titles: Collection[LineTitle], list_width: int, *, has_sizes: bool) -> Columns:
    """Divide the list's width. No summary plays a part, so the columns keep their places while agents work."""
    room = max(0, list_width - _MARGIN_CELLS)
    longest = max((title.width for title in titles), default=0)
    wanted = min(longest, _AMPLE_TITLE_CELLS)
    # A project with a very long name pushes only its own titles aside.
    widest_project = max(room // 4, room // 2 - wanted)
    project = max((cells for cells in map(_measure_project, titles) if cells <= widest_project), default=0)
    spare = room - project - wanted - _WORD_CELLS
    age = _AGE_CELLS if spare >= _AGE_CELLS or room >= _DETAILS_FROM_CELLS else 0
    widest_vendor = max((show.cell_width(title.vendor) + 1 for title in titles if title.vendor), default=0)
    vendor = widest_vendor if spare >= age + widest_vendor else 0
    # Long titles make room for the vendor, so that it does not cost every line its size.
    from_titles = min(vendor, max(0, wanted - _MIN_TITLE_CELLS))
    size = _SIZE_CELLS if has_sizes and spare + from_titles >= age + widest_vendor + _SIZE_CELLS else 0
    rest = room - project - size - vendor - age
    title = max(0, min(longest + 1, rest - _WORD_CELLS))
    return Columns(project, title, rest - title, size, vendor, age)


def _measure_project(title: LineTitle) -> int:
    return show.cell_width(title.project) + _PROJECT_GAP_CELLS if title.project else 0


def _measure(pieces: Sequence[StyledTextSpan]) -> int:
    return sum(show.cell_width(piece.text) for piece in pieces)


def choose_title_style(line: AgentListEntry) -> str:
    if line.why:
        return "blocked" if line.state is State.BLOCKED else "strong"
    return "dim" if line.sort_key.section is AgentListSection.QUIET else ""


def _summary_style(line: AgentListEntry) -> str:
    if line.why:
        return ""
    return choose_title_style(line) or "second"


def _count_indent(columns: Columns) -> int:
    """Return where the rows of a summary begin. That is below the title, unless it would take much of their room."""
    return columns.project if columns.project <= columns.total // 4 else 0


def _count_cells_below(columns: Columns) -> int:
    return max(1, columns.total - _count_indent(columns))


def _render_vendor(entry: EntryAppearance) -> tuple[StyledTextSpan, ...]:
    vendor = entry.title.vendor
    if entry.columns.vendor:
        return (StyledTextSpan(show.fit_to_width(f" {vendor}", entry.columns.vendor), "dim"),)
    return (StyledTextSpan(f" {vendor}", "dim"),) if vendor and entry.columns.total >= _DETAILS_FROM_CELLS else ()


def _render_age(entry: EntryAppearance) -> tuple[StyledTextSpan, ...]:
    if not entry.columns.age:
        return ()
    return entry.text.age or (StyledTextSpan(" " * entry.columns.age),)


def _render_essentials(entry: EntryAppearance) -> tuple[StyledTextSpan, ...]:
    """Render the end of a first row that is short of room: the vendor, and the age of a need."""
    if entry.columns.total < _DETAILS_FROM_CELLS:
        return ()
    line = entry.line
    vendor = _render_vendor(entry) if entry.title.vendor else ()
    is_need = line.why is not None or line.sort_key.section is AgentListSection.NEEDS
    keeps_column = bool(vendor and entry.columns.vendor)
    has_age = (is_need and entry.text.age) or keeps_column
    return (*vendor, *_render_age(entry)) if has_age else vendor


def _find_overflow(entry: EntryAppearance) -> _Overflow:
    text = entry.text
    columns = entry.columns
    if columns.total < _DETAILS_FROM_CELLS:
        return _Overflow()
    overflow = _Overflow(size=() if columns.size else text.size, vendor=() if columns.vendor else _render_vendor(entry))
    notes = text.notes[0]
    room = columns.title + columns.word + (0 if text.size else columns.size)
    wanted = min(entry.title.width, _AMPLE_TITLE_CELLS) + _measure(join_word_and_notes(text.word, notes))
    fits_below = _measure([*notes, *overflow.spans]) <= _count_cells_below(columns)
    return overflow._replace(notes=notes) if wanted > room and fits_below else overflow


def _count_rows_below(entry: EntryAppearance, overflow: _Overflow) -> int:
    """Return the rows that the summary and the overflow need together.

    That depends on the summary's length only if the agent needs the user, because other summaries change too often.
    """
    if not entry.text.summary:
        return 1
    room = _count_cells_below(entry.columns)
    beside_overflow = room - _measure(overflow.spans)
    if entry.line.sort_key.section is not AgentListSection.NEEDS:
        return 2 if overflow.spans and beside_overflow < _AMPLE_SUMMARY_CELLS else 1
    rows = list(show.wrap_text(entry.text.summary, room))
    return len(rows) + 1 if rows and show.cell_width(rows[-1]) > beside_overflow else len(rows)


def _fit_overflow(entry: EntryAppearance, rows_below: int) -> _Overflow:
    """Return as much of the overflow as these rows can take. Only the vendor may cut a summary short."""
    if not rows_below:
        return _Overflow()
    whole = _find_overflow(entry)
    for overflow in (whole, whole._replace(size=()), whole._replace(notes=())):
        if _count_rows_below(entry, overflow) <= rows_below:
            return overflow
    return _Overflow(vendor=whole.vendor)


def _remove_overflow(entry: EntryAppearance, overflow: _Overflow) -> EntryAppearance:
    """Return an entry with only what is left for its first row."""
    if overflow.notes:
        entry = entry._replace(text=entry.text._replace(notes=((), (), ())))
    return _remove_vendor(entry) if overflow.vendor else entry


def _remove_vendor(entry: EntryAppearance) -> EntryAppearance:
    return entry._replace(title=entry.title._replace(vendor=""))


@lru_cache(_CACHED_ROWS)
def count_rows_needed_for_entry(entry: EntryAppearance) -> int:
    line = entry.line
    if line.agent.is_user:
        return 1
    overflow = _find_overflow(entry)
    if line.sort_key.section is AgentListSection.NEEDS and entry.text.summary:
        return 1 + min(_count_rows_below(entry, overflow), arranging.MAX_SUMMARY_ROWS)
    is_first_row_full = entry.text.word or (line.label.title and not entry.columns.has_room_for_summaries)
    return 2 if overflow.spans or (entry.text.summary and is_first_row_full) else 1


@lru_cache(_CACHED_ROWS)
def render_entry_row(entry: EntryAppearance, slot: arranging.AgentListRow) -> tuple[StyledTextSpan, ...]:
    """Render one screen row of an agent's list entry.

    The row is always exactly one cell narrower than the list, whatever untrusted text it contains.
    """
    line = entry.line
    columns = entry.columns
    bar = StyledTextSpan("▌" if entry.has_cursor else " ", "bar")
    overflow = _fit_overflow(entry, slot.rows - 1)
    if slot.part:
        indent = " " * _count_indent(columns)
        end = overflow.spans if slot.part == slot.rows - 1 else ()
        summary = _wrap_into_rows(entry.text.summary, _count_cells_below(columns), slot.rows - 1)[slot.part - 1]
        summary = show.fit_to_width(summary, columns.total - len(indent) - _measure(end))
        return bar, StyledTextSpan(f"  {indent}{summary}", _summary_style(line)), *end
    entry = _remove_overflow(entry, overflow)
    symbol = StyledTextSpan(*wording.get_state_symbol_and_colour(line))
    marked = StyledTextSpan("+" if entry.is_marked else " ", "count")
    project = _render_project(entry)
    summary = entry.text.summary if slot.rows == 1 else ""
    is_message = bool(line.agent.mailed_questions)  # which always names its sender's program
    if summary and line.state is State.BLOCKED and not (columns.vendor or is_message):
        entry = _remove_vendor(entry)  # the question needs all the room that its title leaves
    return bar, symbol, marked, project, *_render_columns(entry, summary, columns.total - _measure([project]))


def _render_project(entry: EntryAppearance) -> StyledTextSpan:
    columns = entry.columns
    cells = max(columns.project, min(_measure_project(entry.title), columns.total // 2))
    if not cells or entry.line.agent.is_user:
        return StyledTextSpan("")
    # A line without a title is known by its project.
    style = "second" if any(entry.title.parts) else choose_title_style(entry.line)
    return StyledTextSpan(show.fit_to_width(entry.title.project, cells - 1) + " ", style)


def _render_columns(entry: EntryAppearance, summary: str, room: int) -> list[StyledTextSpan]:
    """Render the `room` cells after the project. `summary` is empty unless it belongs in this row."""
    text = entry.text
    columns = entry.columns
    essentials = _render_essentials(entry)
    # The title and the summary share the cost of the essentials.
    least_title = min(entry.title.width, _MIN_TITLE_CELLS - _measure(essentials) // 2)
    shared_room = room - _measure(essentials)
    word = () if summary and not entry.line.has_result else text.word
    reserved = 0 if word else min(_count_cells_kept_for_summary(entry, summary), max(0, shared_room - least_title))
    if _measure(word) > shared_room - min(least_title, _MIN_SUMMARY_CELLS):
        word = ()  # the sign has to do
    notes, numbers = _choose_notes_and_numbers(entry, word, room - reserved)
    aligned = room - columns.word - columns.size - columns.vendor - columns.age
    wanted = max(aligned, least_title) + _measure([*word, *notes, *numbers]) + show.cell_width(summary) + 1
    if summary and entry.line.why and wanted > room:
        numbers = essentials
    # Notes follow the word. Without one, they stand at the right, where a changing summary does not move them.
    before = join_word_and_notes(word, notes) if word else ()
    after = numbers if word else (*notes, *numbers)
    free = room - _measure(before) - _measure(after)
    if word:
        title_cells = max(aligned, least_title)
    elif entry.line.state is State.BLOCKED or aligned - entry.title.width >= _WIDE_GAP_CELLS:
        # A summary leaves its column rather than be cut beside a wide gap. A question does so for any gap.
        title_cells = max(entry.title.width + 1, min(aligned, free - 1 - show.cell_width(summary)))
    else:
        title_cells = max(entry.title.width + 1, aligned)
    title_cells = max(0, min(title_cells, free - reserved))
    cells = free - title_cells
    is_legible = cells > min(show.cell_width(summary), _MIN_SUMMARY_CELLS if word else _MIN_SUMMARY_CELLS // 2)
    gap = "  " if word else " "
    rest = StyledTextSpan(
        show.fit_to_width(gap + summary if summary and is_legible else "", cells), _summary_style(entry.line)
    )
    return [*_render_title(entry, title_cells), *before, rest, *after]


def _count_cells_kept_for_summary(entry: EntryAppearance, summary: str) -> int:
    """Return how much of a single row its summary may take from a long title. An old answer takes nothing."""
    line = entry.line
    if not summary or (line.state in _AT_REST and not (line.agent.planned_task or line.why)):
        return 0
    if line.state is State.BLOCKED:
        share = entry.columns.total // 2
    elif line.why:
        share = entry.columns.total * 2 // 5
    else:
        share = entry.columns.total // 4
    return min(show.cell_width(summary) + 2, max(_MIN_SUMMARY_CELLS, share))


def _choose_notes_and_numbers(
    entry: EntryAppearance, word: Sequence[StyledTextSpan], room: int
) -> tuple[Sequence[StyledTextSpan], Sequence[StyledTextSpan]]:
    """Return the fullest form of the notes, and of size, vendor and age, that leaves title and word their room."""
    text = entry.text
    columns = entry.columns
    long, short, sign = text.notes
    size = text.size if columns.size else ()
    essentials = _render_essentials(entry)
    has_numbers = size or text.age or essentials
    vendor_and_age = (*_render_vendor(entry), *_render_age(entry)) if has_numbers else ()
    ample = min(entry.title.width, _AMPLE_TITLE_CELLS)
    # Each form comes with the cells that it must leave for the title.
    forms = (
        (long, (*size, *vendor_and_age), columns.title if word else ample),
        (long, vendor_and_age, ample),
        (short, vendor_and_age, min(ample, columns.title)),
        (short, essentials, min(ample, _MIN_TITLE_CELLS - _measure(essentials))),
        (sign, essentials, min(ample, _MIN_SUMMARY_CELLS)),
    )
    for notes, numbers, title_cells in forms:
        if title_cells + _measure(join_word_and_notes(word, notes)) + _measure(numbers) <= room:
            return notes, numbers
    return (), essentials


def _render_title(entry: EntryAppearance, cells: int) -> list[StyledTextSpan]:
    title = entry.title
    spare = max(cells // 2, cells - show.cell_width("".join(title.parts)))
    prefix = show.fit_to_width(title.prefix, min(show.cell_width(title.prefix), spare))
    suffix = show.fit_to_width(title.suffix, min(show.cell_width(title.suffix), spare))
    cells -= show.cell_width(prefix)
    text = title.fit_title(cells - show.cell_width(suffix))
    suffix = show.fit_to_width(suffix, cells - show.cell_width(text))
    style = choose_title_style(entry.line)
    return [StyledTextSpan(prefix, "dim"), StyledTextSpan(text, style), StyledTextSpan(suffix, "dim")]


def _wrap_into_rows(text: str, cells: int, rows: int) -> list[str]:
    """Wrap text into exactly `rows` rows. The last row holds all the rest, untruncated."""
    lines = []
    for _ in range(rows - 1):
        lines.append(next(show.wrap_text(text, cells)))
        text = text[len(lines[-1]) :].lstrip()
    return [*lines, text]
