"""Draws an entry of the agent list as a line of a table. The functions are pure, so a row is laid out only once.

Every line has the same columns: sign, project, title, word, size, vendor and age. Its summary stands below the title
or, if the entry has one row, in the place of the word. The notes and the size that do not fit the first row are the
entry's *overflow*, which ends its last row. With only one row the size goes first, and the title, the question and the
age of a need go last.
"""

from collections.abc import Collection, Sequence
from functools import lru_cache

from sot_tui.base.records import Record
from sot_tui.fleet.overview import AgentListSection
from sot_tui.fleet.values.states import State
from sot_tui.screens import show
from sot_tui.screens.list import arranging
from sot_tui.screens.list.entry_text import join_word_and_notes
from sot_tui.screens.list.rows import parts
from sot_tui.screens.list.rows.parts import Columns, EntryAppearance, measure_spans
from sot_tui.screens.widgets.lines import StyledTextSpan
lazy from sot_tui.screens.list.titles import LineTitle

_PROJECT_GAP_CELLS = 2
_MIN_PROJECT_CELLS = 8
_AMPLE_TITLE_CELLS = 40
"""The size gets a column only if that leaves this much for a long title."""
_MIN_TITLE_CELLS = 30
"""Notes and summaries are shortened before a title has less than this."""
_WORD_CELLS = 9
_SIZE_CELLS = 10
_MIN_SUMMARY_CELLS = 12
_AMPLE_SUMMARY_CELLS = 24
_WIDE_GAP_CELLS = 8
_AT_REST = frozenset({State.IDLE, State.DONE})


class _Overflow(Record):
    """What an entry of several rows shows at the end of its last row, instead of in its first."""

    notes: tuple[StyledTextSpan, ...] = ()
    size: tuple[StyledTextSpan, ...] = ()

    @property
    def spans(self) -> tuple[StyledTextSpan, ...]:
        return (*self.notes, *self.size)


def choose_columns(titles: Collection[LineTitle], list_width: int, *, has_sizes: bool) -> Columns:
    room = list_width - parts.MARGIN_CELLS
    longest = max((title.width for title in titles), default=0)
    wanted = min(longest, _AMPLE_TITLE_CELLS)
    widest_name = max(room // 4, room // 2 - wanted) - _PROJECT_GAP_CELLS
    cut_name = max(_MIN_PROJECT_CELLS, room // 8)
    name_cells = parts.choose_project_cells(titles, whole_up_to=widest_name, cut_to=cut_name)
    project = name_cells + _PROJECT_GAP_CELLS if name_cells else 0
    vendor = max((show.cell_width(title.vendor) + 1 for title in titles if title.vendor), default=0)
    rest = room - project - vendor - parts.AGE_CELLS
    # Long titles make room for the vendor, so that it does not cost every line its size.
    from_titles = min(vendor, max(0, wanted - _MIN_TITLE_CELLS))
    size = _SIZE_CELLS if has_sizes and rest + from_titles >= wanted + _WORD_CELLS + _SIZE_CELLS else 0
    rest -= size
    title = min(longest + 1, rest - _WORD_CELLS)
    return Columns(project, title, rest - title, size, vendor, parts.AGE_CELLS, name_cells)


def make_room_for_summaries(columns: Columns, longest_title: int) -> Columns:
    """Return the columns of a section without words. If its summaries lack room, they get what its titles leave."""
    if _has_room_for_summaries(columns):
        return columns
    unused = max(0, columns.title - longest_title - 1)
    return columns.replace(title=columns.title - unused, word=columns.word + unused)


def _has_room_for_summaries(columns: Columns) -> bool:
    return columns.word + columns.size >= _AMPLE_SUMMARY_CELLS


def _count_indent(columns: Columns) -> int:
    """Return where the rows of a summary begin. That is below the title, unless it would take much of their room."""
    return columns.project if columns.project <= columns.total // 4 else 0


def _count_cells_below(columns: Columns) -> int:
    return max(1, columns.total - _count_indent(columns))


def _render_vendor_and_age(entry: EntryAppearance) -> tuple[StyledTextSpan, ...]:
    columns = entry.columns
    vendor = StyledTextSpan(show.fit_to_width(f" {entry.title.vendor}", columns.vendor), "dim")
    return vendor, *(entry.text.age or (StyledTextSpan(" " * columns.age),))


def _render_essentials(entry: EntryAppearance) -> tuple[StyledTextSpan, ...]:
    """Render the end of a first row that is short of room: the vendor, and the age of a need."""
    line = entry.line
    if entry.title.vendor:
        return _render_vendor_and_age(entry)
    is_need = line.why is not None or line.sort_key.section is AgentListSection.NEEDS
    return entry.text.age if is_need else ()


def _find_overflow(entry: EntryAppearance) -> _Overflow:
    text = entry.text
    columns = entry.columns
    overflow = _Overflow(size=() if columns.size else text.size)
    notes = text.notes[0]
    room = columns.title + columns.word + (0 if text.size else columns.size)
    wanted = min(entry.title.width, _AMPLE_TITLE_CELLS) + measure_spans(join_word_and_notes(text.word, notes))
    fits_below = measure_spans([*notes, *overflow.spans]) <= _count_cells_below(columns)
    return overflow.replace(notes=notes) if wanted > room and fits_below else overflow


def _count_rows_below(entry: EntryAppearance, overflow: _Overflow) -> int:
    """Return the rows that the summary and the overflow need together.

    That depends on the summary's length only if the agent needs the user, because other summaries change too often.
    """
    if not entry.text.summary:
        return 1
    room = _count_cells_below(entry.columns)
    beside_overflow = room - measure_spans(overflow.spans)
    if entry.line.sort_key.section is not AgentListSection.NEEDS:
        return 2 if overflow.spans and beside_overflow < _AMPLE_SUMMARY_CELLS else 1
    rows = list(show.wrap_text(entry.text.summary, room))
    return len(rows) + 1 if rows and show.cell_width(rows[-1]) > beside_overflow else len(rows)


def _fit_overflow(entry: EntryAppearance, rows_below: int) -> _Overflow:
    """Return as much of the overflow as these rows can take."""
    if not rows_below:
        return _Overflow()
    whole = _find_overflow(entry)
    for overflow in (whole, whole.replace(size=()), whole.replace(notes=())):
        if _count_rows_below(entry, overflow) <= rows_below:
            return overflow
    return _Overflow()


@lru_cache(parts.CACHED_ROWS)
def count_rows_needed(entry: EntryAppearance) -> int:
    line = entry.line
    if line.agent.is_user:
        return 1
    overflow = _find_overflow(entry)
    if line.sort_key.section is AgentListSection.NEEDS and entry.text.summary:
        return 1 + min(_count_rows_below(entry, overflow), arranging.MAX_SUMMARY_ROWS)
    is_first_row_full = entry.text.word or (line.label.title and not _has_room_for_summaries(entry.columns))
    return 2 if overflow.spans or (entry.text.summary and is_first_row_full) else 1


@lru_cache(parts.CACHED_ROWS)
def render_row(entry: EntryAppearance, slot: arranging.AgentListRow) -> tuple[StyledTextSpan, ...]:
    line = entry.line
    columns = entry.columns
    overflow = _fit_overflow(entry, slot.rows - 1)
    if slot.part:
        indent = " " * _count_indent(columns)
        end = overflow.spans if slot.part == slot.rows - 1 else ()
        rows = parts.wrap_into_rows(entry.text.summary, _count_cells_below(columns), slot.rows - 1)
        summary = show.fit_to_width(rows[slot.part - 1], columns.total - len(indent) - measure_spans(end))
        style = parts.choose_summary_style(line)
        return parts.render_cursor(entry), StyledTextSpan(f"  {indent}{summary}", style), *end
    if overflow.notes:
        entry = entry.replace(text=entry.text.replace(notes=((), (), ())))
    project = _render_project(entry)
    summary = entry.text.summary if slot.rows == 1 else ""
    room = columns.total - measure_spans([project])
    is_message = bool(line.agent.mailed_questions)  # which always names its sender's program
    is_cut = entry.title.width + show.cell_width(summary) + 2 > room - columns.vendor - columns.age
    if summary and line.state is State.BLOCKED and is_cut and not is_message:
        entry = entry.replace(title=entry.title.replace(vendor=""))  # the question gets the vendor's column
    return *parts.render_sign(entry), project, *_render_columns(entry, summary, room)


def _render_project(entry: EntryAppearance) -> StyledTextSpan:
    if not entry.columns.project or entry.line.agent.is_user:
        return StyledTextSpan("")
    if any(entry.title.parts):
        return StyledTextSpan(show.fit_to_width(entry.short_project, entry.columns.project), "second")
    # A line without a title is known by its project, which may then use the title's column.
    columns = entry.columns
    cells = max(columns.project, min(show.cell_width(entry.title.project) + 1, columns.project + columns.title))
    name = show.fit_to_width(entry.title.project, cells - 1)
    return StyledTextSpan(f"{name} ", parts.choose_title_style(entry.line))


def _render_columns(entry: EntryAppearance, summary: str, room: int) -> list[StyledTextSpan]:
    """Render the `room` cells after the project. `summary` is empty unless it belongs in this row."""
    text = entry.text
    columns = entry.columns
    essentials = _render_essentials(entry)
    # The title and the summary share the cost of the essentials.
    least_title = min(entry.title.width, _MIN_TITLE_CELLS - measure_spans(essentials) // 2)
    shared_room = room - measure_spans(essentials)
    word = () if summary and not entry.line.has_result else text.word
    reserved = 0 if word else min(_count_cells_kept_for_summary(entry, summary), max(0, shared_room - least_title))
    if measure_spans(word) > shared_room - min(least_title, _MIN_SUMMARY_CELLS):
        word = ()  # the sign has to do
    notes, numbers = _choose_notes_and_numbers(entry, word, room - reserved)
    aligned = room - columns.word - columns.size - columns.vendor - columns.age
    wanted = max(aligned, least_title) + measure_spans([*word, *notes, *numbers]) + show.cell_width(summary) + 1
    if summary and entry.line.why and wanted > room:
        numbers = essentials
    # Notes follow the word. Without one, they stand at the right, where a changing summary does not move them.
    before = join_word_and_notes(word, notes) if word else ()
    after = numbers if word else (*notes, *numbers)
    free = room - measure_spans(before) - measure_spans(after)
    if word:
        title_cells = aligned
    elif entry.line.state is State.BLOCKED or aligned - entry.title.width >= _WIDE_GAP_CELLS:
        # A summary leaves its column rather than be cut beside a wide gap. A question does so for any gap.
        title_cells = max(entry.title.width + 1, min(aligned, free - 1 - show.cell_width(summary)))
    else:
        title_cells = max(entry.title.width + 1, aligned)
    title_cells = max(0, min(title_cells, free - reserved))
    cells = free - title_cells
    is_legible = cells > min(show.cell_width(summary), _MIN_SUMMARY_CELLS if word else _MIN_SUMMARY_CELLS // 2)
    gap = "  " if word else " "
    rest = show.fit_to_width(gap + summary if summary and is_legible else "", cells)
    style = parts.choose_summary_style(entry.line)
    return [*parts.render_title(entry, title_cells), *before, StyledTextSpan(rest, style), *after]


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
    vendor_and_age = _render_vendor_and_age(entry) if has_numbers else ()
    ample = min(entry.title.width, _AMPLE_TITLE_CELLS)
    # Each form comes with the cells that it must leave for the title.
    forms = (
        (long, (*size, *vendor_and_age), columns.title if word else ample),
        (long, vendor_and_age, ample),
        (short, vendor_and_age, min(ample, columns.title)),
        (short, essentials, min(ample, _MIN_TITLE_CELLS - measure_spans(essentials))),
        (sign, essentials, min(ample, _MIN_SUMMARY_CELLS)),
    )
    for notes, numbers, title_cells in forms:
        if title_cells + measure_spans(join_word_and_notes(word, notes)) + measure_spans(numbers) <= room:
            return notes, numbers
    return (), essentials
