"""The rows of the plan dialog's list, and how each is drawn. No I/O."""

from collections.abc import Mapping, Sequence

from sot_tui.base.records import Record
from sot_tui.fleet.planned.task_list import ListLine, summarize_earlier_lines
from sot_tui.fleet.planned.warnings.values import PlanWarning
from sot_tui.screens import show
from sot_tui.screens.widgets.lines import StyledTextSpan


class FoldedLines(Record):
    """One row for all the lines that were planned on an earlier day."""

    text: str


class QuotedLine(Record):
    """One screen line of a proposed list's text."""

    number: int
    text: str


PlanRow = ListLine | FoldedLines | QuotedLine | PlanWarning | str
"""A string is a remark that does not fit below the list."""


class RowText(Record):
    """The parts of one row of the list, not yet sanitized."""

    text: str
    marker: str = ""
    """A task's number, or the sign of a warning."""
    suffix: str = ""
    """What is shown at the right edge."""
    style: str = ""


def fold_earlier_lines(lines: Sequence[ListLine]) -> Sequence[PlanRow]:
    """Return tonight's lines, and after them one row that counts those which were planned before."""
    summary = summarize_earlier_lines(lines)
    if not summary:
        return lines
    return [*(line for line in lines if not line.earlier_state), FoldedLines(summary)]


def describe_row(row: PlanRow, waits: Mapping[ListLine, str], agent_names: Mapping[ListLine, str]) -> RowText:
    """Return a row's text. `waits` has the lines that are tasks, in their order."""
    if isinstance(row, str):
        return RowText(row, style="dim")
    if isinstance(row, FoldedLines):
        return RowText(row.text, marker="▸", style="dim")
    if isinstance(row, QuotedLine):
        return RowText(row.text, marker="│")
    if isinstance(row, PlanWarning):
        return RowText(row.problem, marker="!", style="strong")
    if row in waits:
        number = list(waits).index(row) + 1
        details = filter(None, (agent_names.get(row), waits[row]))
        return RowText(row.title, marker=str(number), suffix=", ".join(details))
    title = f"  {row.title}" if row.is_step else row.title
    suffix = f"left out: {row.left_out}" if row.left_out else ""
    return RowText(title, suffix=suffix, style="dim")


def paint_row(row: RowText, width: int, *, selected: bool) -> tuple[StyledTextSpan, ...]:
    suffix = ""
    if row.suffix:
        suffix = show.fit_to_width(show.sanitize(f"  {row.suffix}"), width * 2 // 3).rstrip()
    text_width = width - 2 - show.cell_width(suffix)  # less the cursor bar and the right margin
    text = show.fit_to_width(show.sanitize(f"{row.marker:>2} {row.text}"), text_width)
    return (
        StyledTextSpan("▌" if selected else " ", "bar"),
        StyledTextSpan(text, row.style),
        StyledTextSpan(suffix, "second"),
    )
