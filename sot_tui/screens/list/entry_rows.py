"""Fits an agent's list entry into screen rows. The functions are pure, so an unchanged row is laid out only once.

Every line has the same columns: sign, project, title, word, size and age. Its summary stands below the title or, if the
entry has one row, in the place of the word. When room is short, size and age go first, and title and question last.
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
"""Size and age are shown only if they leave this much for a long title."""
_MIN_TITLE_CELLS = 30
"""Notes and summaries are shortened before a title has less than this."""
_WORD_CELLS = 9
_SIZE_CELLS = 10
_AGE_CELLS = 4
_MIN_SUMMARY_CELLS = 12
_AMPLE_SUMMARY_CELLS = 24
_AT_REST = frozenset({State.IDLE, State.DONE})
_CACHED_ROWS = 256
"""More than any screen has."""


class Columns(NamedTuple):
    """The widths of the list's columns, in cells. A column that is not shown has 0."""

    project: int = 0
    title: int = 0
    word: int = 0
    size: int = 0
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
    has_cursor: bool
    is_marked: bool
    columns: Columns


def choose_columns(titles: Collection[LineTitle], list_width: int, *, has_sizes: bool) -> Columns:
    """Divide the list's width. No summary plays a part, so the columns keep their places while agents work."""
    room = max(0, list_width - _MARGIN_CELLS)
    longest = max((title.width for title in titles), default=0)
    wanted = min(longest, _AMPLE_TITLE_CELLS)
    # A project with a very long name pushes only its own titles aside.
    widest_project = max(room // 4, room // 2 - wanted)
    project = max((cells for cells in map(_measure_project, titles) if cells <= widest_project), default=0)
    spare = room - project - wanted - _WORD_CELLS
    age = _AGE_CELLS if spare >= _AGE_CELLS else 0
    size = _SIZE_CELLS if has_sizes and spare >= _AGE_CELLS + _SIZE_CELLS else 0
    rest = room - project - size - age
    title = max(0, min(longest + 1, rest - _WORD_CELLS))
    return Columns(project, title, rest - title, size, age)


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


@lru_cache(_CACHED_ROWS)
def count_rows_needed_for_entry(line: AgentListEntry, text: EntryText, columns: Columns) -> int:
    """Return an entry's height.

    It depends on the summary's length only if the agent needs the user, because other summaries change too often.
    """
    if not text.summary or line.agent.is_user:
        return 1
    if line.sort_key.section is AgentListSection.NEEDS:
        rows = show.wrap_text(text.summary, max(1, columns.total - _count_indent(columns)))
        return 1 + min(len(list(rows)), arranging.MAX_SUMMARY_ROWS)
    if text.word:
        return 2
    return 2 if line.label.title and not columns.has_room_for_summaries else 1


@lru_cache(_CACHED_ROWS)
def render_entry_row(entry: EntryAppearance, slot: arranging.AgentListRow) -> tuple[StyledTextSpan, ...]:
    """Render one screen row of an agent's list entry.

    The row is always exactly one cell narrower than the list, whatever untrusted text it contains.
    """
    line = entry.line
    columns = entry.columns
    bar = StyledTextSpan("▌" if entry.has_cursor else " ", "bar")
    if slot.part:
        indent = _count_indent(columns)
        room = columns.total - indent
        summary = _wrap_into_rows(entry.text.summary, max(1, room), slot.rows - 1)[slot.part - 1]
        return bar, StyledTextSpan(f"  {' ' * indent}{show.fit_to_width(summary, room)}", _summary_style(line))
    symbol = StyledTextSpan(*wording.get_state_symbol_and_colour(line))
    marked = StyledTextSpan("+" if entry.is_marked else " ", "count")
    project = _render_project(entry)
    summary = entry.text.summary if slot.rows == 1 else ""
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
    least_title = min(entry.title.width, _MIN_TITLE_CELLS)
    word = () if summary and not entry.line.has_result else text.word
    reserved = 0 if word else min(_count_cells_kept_for_summary(entry, summary), max(0, room - least_title))
    if _measure(word) > room - min(least_title, _MIN_SUMMARY_CELLS):
        word = ()  # the sign has to do
    notes, numbers = _choose_notes_and_numbers(entry, word, room - reserved)
    aligned = room - columns.word - columns.size - columns.age
    wanted = max(aligned, least_title) + _measure([*word, *notes, *numbers]) + show.cell_width(summary) + 1
    if summary and entry.line.why and wanted > room:
        numbers = ()
    # Notes follow the word. Without one, they stand at the right, where a changing summary does not move them.
    before = join_word_and_notes(word, notes) if word else ()
    after = numbers if word else (*notes, *numbers)
    free = room - _measure(before) - _measure(after)
    if word:
        title_cells = max(aligned, least_title)
    elif entry.line.state is State.BLOCKED:
        # A question can be answered from the list, so it leaves its column before it is cut.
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
    """Return the fullest form of the notes, and of the size and age, that leaves the title and the word their room."""
    text = entry.text
    columns = entry.columns
    long, short, sign = text.notes
    size = text.size if columns.size else ()
    age = text.age if columns.age else ()
    if size and not age:
        age = (StyledTextSpan(" " * columns.age),)
    ample = min(entry.title.width, _AMPLE_TITLE_CELLS)
    # Each form comes with the cells that it must leave for the title.
    forms = (
        (long, (*size, *age), columns.title if word else ample),
        (long, age, ample),
        (short, age, ample),
        (short, (), min(ample, _MIN_TITLE_CELLS)),
        (sign, (), min(ample, _MIN_SUMMARY_CELLS)),
    )
    for notes, numbers, title_cells in forms:
        if title_cells + _measure(join_word_and_notes(word, notes)) + _measure(numbers) <= room:
            return notes, numbers
    return (), ()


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
