"""What the two forms of the agent list, the table and the narrow list, have in common. The functions are pure."""

from collections.abc import Collection, Sequence

from sot_tui.base.records import Record
from sot_tui.fleet.overview import AgentListEntry, AgentListSection
from sot_tui.fleet.values.states import State
from sot_tui.screens import show
from sot_tui.screens.list import wording
from sot_tui.screens.widgets.lines import StyledTextSpan
lazy from sot_tui.screens.list.entry_text import EntryText
lazy from sot_tui.screens.list.titles import LineTitle

MARGIN_CELLS = 4
"""The cursor, the sign, the mark, and the gap before the pane."""
AGE_CELLS = 4
CACHED_ROWS = 256
"""More than any screen has."""
FOCUSED_CURSOR = "▌"
BLURRED_CURSOR = "▏"
"""Marks the selected entry while the keys go elsewhere, such as to its terminal."""


class Columns(Record):
    """The widths of the list's columns, in cells. A column that is not shown has 0."""

    project: int = 0
    title: int = 0
    word: int = 0
    size: int = 0
    vendor: int = 0
    age: int = 0
    project_name: int = 0
    """The part of the project's column that a name may fill."""
    is_narrow: bool = False

    @property
    def total(self) -> int:
        return self.project + self.title + self.word + self.size + self.vendor + self.age


class EntryAppearance(Record):
    """Everything that determines how an agent is drawn in the list."""

    line: AgentListEntry
    text: EntryText
    title: LineTitle
    columns: Columns
    short_project: str = ""
    """The project's name, shortened to fit its column."""
    cursor: str = " "
    is_marked: bool = False


def choose_project_cells(titles: Collection[LineTitle], whole_up_to: int, cut_to: int) -> int:
    """Return the cells for a project's name. A name that is too long to be shown whole gets at least `cut_to`."""
    widths = {show.cell_width(title.project) for title in titles}
    return max((width if width <= whole_up_to else cut_to for width in widths), default=0)


def measure_spans(spans: Sequence[StyledTextSpan]) -> int:
    return sum(show.cell_width(span.text) for span in spans)


def choose_title_style(line: AgentListEntry) -> str:
    if line.why:
        return "blocked" if line.state is State.BLOCKED else "strong"
    return "dim" if line.sort_key.section is AgentListSection.QUIET else ""


def choose_summary_style(line: AgentListEntry) -> str:
    if line.why:
        return ""
    return choose_title_style(line) or "second"


def render_cursor(entry: EntryAppearance) -> StyledTextSpan:
    return StyledTextSpan(entry.cursor, "bar")


def render_sign(entry: EntryAppearance) -> tuple[StyledTextSpan, ...]:
    """Render the three cells that begin an entry: the cursor, the symbol of its state, and the mark."""
    symbol = StyledTextSpan(*wording.get_state_symbol_and_colour(entry.line))
    return render_cursor(entry), symbol, StyledTextSpan("+" if entry.is_marked else " ", "count")


def render_title(entry: EntryAppearance, cells: int) -> list[StyledTextSpan]:
    title = entry.title
    spare = max(cells // 2, cells - show.cell_width("".join(title.parts)))
    prefix = show.fit_to_width(title.prefix, min(show.cell_width(title.prefix), spare))
    cells -= show.cell_width(prefix)
    suffix = show.fit_to_width(title.suffix, min(show.cell_width(title.suffix), spare, cells))
    text = title.fit_title(cells - show.cell_width(suffix))
    suffix = show.fit_to_width(suffix, cells - show.cell_width(text))
    style = choose_title_style(entry.line)
    return [StyledTextSpan(prefix, "dim"), StyledTextSpan(text, style), StyledTextSpan(suffix, "dim")]


def wrap_into_rows(text: str, cells: int, rows: int) -> list[str]:
    """Wrap text into exactly `rows` rows. The last row holds all the rest, untruncated."""
    lines = []
    for _ in range(rows - 1):
        lines.append(next(show.wrap_text(text, cells)))
        text = text[len(lines[-1]) :].lstrip()
    return [*lines, text]
