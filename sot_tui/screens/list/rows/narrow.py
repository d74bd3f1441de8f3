"""Draws an entry of a list that is too narrow for a table. The functions are pure.

The title has the first row to itself. The second row has the facts, and further rows have the summary:

    ◆ Clean build
      infra · asks            Codex   4m
      Run rm -r build && make build?

An entry that gets only one row ends with its project, at the right edge.
"""

from collections.abc import Collection, Sequence
from functools import lru_cache

from sot_tui.fleet.overview import AgentListSection
from sot_tui.fleet.status.attention import AttentionReason
from sot_tui.fleet.values.states import State
from sot_tui.screens import show
from sot_tui.screens.list import arranging
from sot_tui.screens.list.entry_text import join_word_and_notes
from sot_tui.screens.list.rows import parts
from sot_tui.screens.list.rows.parts import Columns, EntryAppearance, measure_spans
from sot_tui.screens.widgets.lines import StyledTextSpan
lazy from sot_tui.screens.list.titles import LineTitle

Spans = tuple[StyledTextSpan, ...]

_SEPARATOR = " · "
_GAP = "  "
_MIN_SUMMARY_CELLS = 10
"""In less than this, a summary that has to be cut is left out."""
_AMPLE_SUMMARY_CELLS = 16
"""The vendor is shown only if that leaves this much for what a working agent does."""


def choose_columns(titles: Collection[LineTitle], list_width: int) -> Columns:
    """Return the list's one column, and how much of it a project's name may take."""
    room = max(0, list_width - parts.MARGIN_CELLS)
    name_cells = parts.choose_project_cells(titles, whole_up_to=room * 3 // 10, cut_to=room // 4)
    return Columns(title=room, project_name=name_cells, is_narrow=True)


@lru_cache(parts.CACHED_ROWS)
def count_rows_needed(entry: EntryAppearance) -> int:
    """Return the entry's height if there is room. That of a working agent does not change with what it does."""
    line = entry.line
    summary = entry.text.summary
    if line.agent.is_user:
        return 1
    if not (summary and entry.text.word):
        return 2
    is_finished = line.why is AttentionReason.DONE
    is_stopped = line.sort_key.section is AgentListSection.NEEDS and not is_finished
    most = 2 + arranging.MAX_SUMMARY_ROWS if is_stopped else 3
    beside = _count_cells_beside_facts(entry, _render_facts(entry))
    if show.cell_width(summary) <= beside:
        return 2
    return min(most, 2 + len(list(show.wrap_text(summary, entry.columns.total))))


@lru_cache(parts.CACHED_ROWS)
def render_rows(entry: EntryAppearance, height: int) -> tuple[Spans, ...]:
    """Render an entry in exactly `height` rows, each one cell narrower than the list."""
    sign = parts.render_sign(entry)
    if height == 1:
        return ((*sign, *_render_only_row(entry)),)
    title = (*sign, *_render_title(entry, entry.columns.total))
    indent = (parts.render_cursor(entry), StyledTextSpan("  "))
    return (title, *((*indent, *row) for row in _render_details(entry, height - 1)))


def _is_known_by_project(entry: EntryAppearance) -> bool:
    """Return whether a line has no title, or only the name of its program."""
    title = entry.title
    return bool(title.project) and "".join(title.parts) in {"", entry.line.program}


def _render_title(entry: EntryAppearance, cells: int) -> list[StyledTextSpan]:
    return parts.render_title(entry.replace(title=_choose_title(entry)), cells)


def _choose_title(entry: EntryAppearance) -> LineTitle:
    title = entry.title
    if not _is_known_by_project(entry):
        return title
    program = f" {''.join(title.parts)}".rstrip()
    return title.replace(parts=(title.project,), suffix=program + title.suffix)


def _name_project(entry: EntryAppearance) -> str:
    return "" if _is_known_by_project(entry) else entry.short_project


# -- an entry of several rows ------------------------------------------------------------------------------------------


def _render_details(entry: EntryAppearance, height: int) -> list[Spans]:
    """Render the rows below the title."""
    summary = entry.text.summary
    room = entry.columns.total
    if height == 1:
        return [_render_facts_and_summary(entry)]
    # No part of the summary stands beside the facts, where the age would read as a word of a command.
    style = parts.choose_summary_style(entry.line)
    below = parts.wrap_into_rows(summary, room, height - 1)
    rows: list[Spans] = [(StyledTextSpan(show.fit_to_width(text, room), style),) for text in below]
    return [_render_second_row(entry, _render_facts(entry), "", kept_cells=0), *rows]


def _render_facts_and_summary(entry: EntryAppearance) -> Spans:
    line = entry.line
    summary = entry.text.summary
    wanted = show.cell_width(summary)
    facts = _render_facts(entry)
    if line.sort_key.section is AgentListSection.NEEDS or line.state is State.BLOCKED:
        if line.state is State.BLOCKED and wanted > _count_cells_beside_facts(entry, facts):
            facts = _render_facts(entry.replace(text=entry.text.replace(word=())))  # the sign says that it asks
        return _render_second_row(entry, facts, summary, kept_cells=wanted)
    if not entry.text.word:
        kept_cells = min(wanted, _AMPLE_SUMMARY_CELLS)
    elif wanted <= _count_cells_beside_facts(entry, facts):
        kept_cells = wanted
    else:
        kept_cells = 0  # the size says more than the start of a summary
    return _render_second_row(entry, facts, summary, kept_cells=kept_cells)


def _render_facts(entry: EntryAppearance) -> Spans:
    """Render the project and the word, with the fullest form of the notes that fits."""
    text = entry.text
    name = _name_project(entry)
    room = entry.columns.total - measure_spans(text.age)
    is_word_in_summary = any(text.summary.lower().startswith(span.text.strip()) for span in text.word)
    if is_word_in_summary and not entry.line.has_result:  # as in "crashed: Crashed (exit 1)"
        text = text.replace(word=())
    if text.summary and not text.word:
        room -= min(show.cell_width(text.summary), _MIN_SUMMARY_CELLS) + len(_SEPARATOR)
    forms = (_join_facts(name, join_word_and_notes(text.word, notes)) for notes in text.notes)
    return next((form for form in forms if measure_spans(form) <= room), _join_facts(name, text.word))


def _join_facts(project: str, words: Spans) -> Spans:
    if not project:
        return _strip_gap(words)
    name = StyledTextSpan(project, "second")
    return (name, StyledTextSpan(_SEPARATOR, "dim"), *_strip_gap(words)) if words else (name,)


def _count_cells_beside_facts(entry: EntryAppearance, facts: Spans) -> int:
    used = measure_spans([*facts, *entry.text.age])
    return entry.columns.total - used - len(_choose_separator(entry, facts))


def _choose_separator(entry: EntryAppearance, facts: Spans) -> str:
    if not facts:
        return ""
    word = _strip_gap(entry.text.word)
    return ": " if word and facts[-1] == word[-1] else _SEPARATOR


def _render_second_row(entry: EntryAppearance, facts: Spans, summary: str, kept_cells: int) -> Spans:
    """Render the facts, the summary and the age. The vendor and the size are added if they leave it `kept_cells`."""
    text = entry.text
    room = entry.columns.total
    kept = kept_cells + len(_choose_separator(entry, facts)) if kept_cells else 0
    end = text.age
    if entry.title.vendor:
        age = text.age or (StyledTextSpan(" " * parts.AGE_CELLS),)
        with_vendor = (StyledTextSpan(f" {entry.title.vendor}", "dim"), *age)
        if measure_spans([*facts, *with_vendor]) + kept <= room:
            end = with_vendor
    room -= measure_spans(end)
    size = tuple(StyledTextSpan(f" {span.text.strip()}", span.part) for span in text.size if span.text.strip())
    if size and measure_spans([*facts, *size]) + (kept + 1 if kept else 0) <= room:
        facts = (*facts, *size) if facts else _strip_gap(size)
    separator = _choose_separator(entry, facts)
    if _is_legible(summary, room - measure_spans(facts) - len(separator)):
        style = parts.choose_summary_style(entry.line)
        facts = (*facts, StyledTextSpan(separator, "dim"), StyledTextSpan(summary, style))
    return (*_fit_spans(facts, room), *_fit_spans(end, entry.columns.total - max(0, room)))


# -- an entry of one row -----------------------------------------------------------------------------------------------


def _render_only_row(entry: EntryAppearance) -> Spans:
    """Render the title, as much of the rest as it leaves room for, and the project. A need ends with its age."""
    line = entry.line
    columns = entry.columns
    name = _name_project(entry)
    is_need = line.why is not None and line.sort_key.section is AgentListSection.NEEDS
    if is_need and entry.text.summary:
        end = _fit_spans(entry.text.age, min(columns.total, measure_spans(entry.text.age)))
    else:
        end = (StyledTextSpan(_GAP + name, "second"),) if name else ()
    room = columns.total - measure_spans(end)
    title_width = _choose_title(entry).width
    if is_need and entry.text.summary:
        rest: Spans = (StyledTextSpan(_GAP + entry.text.summary),)
        title_cells = min(title_width, max(room // 2, room - measure_spans(rest)))
    elif entry.text.has_warning:
        rest = _choose_warning(entry, room - min(title_width, room * 2 // 3))
        title_cells = room - measure_spans(rest)
    else:
        title_cells = min(title_width, room)
        rest = _choose_filler(entry, room - title_cells)
    return (*_render_title(entry, title_cells), *_fit_spans(rest, room - title_cells), *end)


def _choose_warning(entry: EntryAppearance, cells: int) -> Spans:
    text = entry.text
    forms = [join_word_and_notes(text.word, notes) for notes in text.notes]
    return next((form for form in forms if measure_spans(form) <= cells), (StyledTextSpan(" !", "warn"),))


def _choose_filler(entry: EntryAppearance, cells: int) -> Spans:
    """Return what follows a short title: the word and the notes, which end at the project, or else the summary."""
    text = entry.text
    words = join_word_and_notes(text.word, text.notes[1])
    if measure_spans(words) >= cells:
        words = ()
    free = cells - measure_spans(words)
    has_summary = not text.word and _is_legible(text.summary, free - len(_GAP))
    summary = show.fit_to_width(_GAP + text.summary if has_summary else "", free)
    return (StyledTextSpan(summary, parts.choose_summary_style(entry.line)), *words)


# -- text --------------------------------------------------------------------------------------------------------------


def _is_legible(summary: str, cells: int) -> bool:
    return bool(summary) and cells >= min(show.cell_width(summary), _MIN_SUMMARY_CELLS)


def _strip_gap(spans: Spans) -> Spans:
    return (spans[0]._replace(text=spans[0].text.lstrip()), *spans[1:]) if spans else ()


def _fit_spans(spans: Sequence[StyledTextSpan], cells: int) -> Spans:
    """Cut or pad spans to exactly `cells` cells."""
    fitted: list[StyledTextSpan] = []
    for span in spans:
        width = show.cell_width(span.text)
        if width > cells:
            return (*fitted, span._replace(text=show.fit_to_width(span.text, cells)))
        fitted.append(span)
        cells -= width
    return (*fitted, StyledTextSpan(" " * cells))
