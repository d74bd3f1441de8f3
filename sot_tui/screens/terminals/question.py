"""Pure functions that find a dialog on a terminal's screen, and the rows that it and its options occupy."""

from collections.abc import Mapping

from rich.cells import cell_len

from sot_tui.base.records import Record
from sot_tui.engine.client import TerminalDialogContent
from sot_tui.screens.answers import questions
from sot_tui.wake.screen_lines import read_screen_lines
lazy from sot_tui.wake import choices
lazy from sot_tui.wake.terminal import ScreenSnapshot

READ_SECS = 0.6
"""Answer keys are ignored for this long after a question appears, since nobody can read it faster."""


class DetectedTerminalDialog(Record):
    """A dialog found on a terminal's screen, with its position."""

    question: questions.AgentQuestion
    rows: range
    columns: int
    """How many columns its text takes."""
    keys_by_row: Mapping[int, str]
    """The key of the numbered option on each row of the screen."""


def detect_dialog_on_screen(screen: ScreenSnapshot) -> DetectedTerminalDialog | None:
    """Return the dialog on a terminal's screen. It uses the same detection as the engine does to check an answer."""
    parsed = choices.parse_dialog(screen)
    if parsed is None:
        return None
    dialog = TerminalDialogContent.from_parsed(parsed)
    unfinished = frozenset(
        key for key in parsed.option_number_keys if parsed.does_option_keep_dialog_open(int(key) - 1)
    )
    texts = read_screen_lines(screen)
    row_of_line = _map_lines_to_screen_rows(parsed.lines, texts)
    if row_of_line:
        rows = range(min(row_of_line.values()), max(row_of_line.values()) + 1)
    else:
        rows = range(max(row for row, text in enumerate(texts) if text) + 1)
    options = zip(dialog.keys, questions.find_line_range_of_each_option(dialog), strict=False)
    return DetectedTerminalDialog(
        questions.question_from_dialog(dialog).replace(unfinished=unfinished),
        rows,
        max(cell_len(texts[row].rstrip(" ─╌╭╮╰╯│")) for row in rows),
        {row_of_line[line]: key for key, lines in options for line in lines if line in row_of_line},
    )


def _map_lines_to_screen_rows(lines: tuple[str, ...], texts: tuple[str, ...]) -> dict[int, int]:
    """Map the index of each non-empty line of a dialog to the screen row that shows it.

    `texts` holds the screen's rows, which are searched from the bottom. The result is empty if any line is not found.
    """
    row_of_line: dict[int, int] = {}
    above = len(texts)
    for index in reversed(range(len(lines))):
        line = lines[index].strip()
        if line:
            above = next((row for row in reversed(range(above)) if line in texts[row]), -1)
            if above < 0:
                return {}
            row_of_line[index] = above
    return row_of_line
