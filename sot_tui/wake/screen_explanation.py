"""Words what an agent's definition finds on a screen, for `sot-tui explain` and `sot-tui screen`. No I/O.

It decides nothing. Each verdict comes from the function that the engine uses, so the two cannot differ.
"""

import re
from collections.abc import Callable, Sequence

from sot_tui.agents import input_boxes, terminal_status
from sot_tui.agents.input_boxes import InputBoxStyle
from sot_tui.agents.report import ERROR, PASSING
from sot_tui.agents.terminal_status import TerminalStatus
from sot_tui.base.text import sanitize_line
from sot_tui.fleet.explanation import StateExplanationLine
from sot_tui.wake import input_box
from sot_tui.wake.box_position import find_start_of_text
from sot_tui.wake.screen_lines import read_screen_lines
from sot_tui.wake.turn_endings import read_early_ending
lazy from sot_tui.agents.definition import AgentDefinition, Pairs
lazy from sot_tui.wake.cells import Cell
lazy from sot_tui.wake.terminal import ScreenSnapshot

_QUOTED_CHARS = 160


def explain_screen(
    screen: ScreenSnapshot, signs: TerminalStatus, definition: AgentDefinition
) -> list[StateExplanationLine]:
    """Say which pattern matches which text, where the input box is, and what it holds."""
    texts = _explain_signals(signs, definition)
    if definition.screen:
        texts["screen"] = _explain_last_lines(screen, definition)
    if definition.endings:
        texts["ending"] = _explain_ending(screen, definition)
    texts |= _explain_input_box(screen, definition, signs.program)
    return [StateExplanationLine(label, text) for label, text in texts.items()]


def _explain_signals(signs: TerminalStatus, definition: AgentDefinition) -> dict[str, str]:
    if signs.report.state:
        return {"report": f"it reports {signs.report.state} itself, so its title is not read"}

    def read_title(title: str) -> str:
        return terminal_status.terminal_status_to_status_report(TerminalStatus(title=title), definition).state

    def read_progress(progress: str) -> str:
        return terminal_status.terminal_status_to_status_report(TerminalStatus(progress=progress), definition).state

    texts = {}
    if definition.titles or signs.title:
        texts["title"] = _explain_signal(signs.title, definition.titles, read_title)
    if definition.progress or signs.progress:
        texts["progress"] = _explain_signal(signs.progress, definition.progress, read_progress)
    return texts


def _explain_signal(text: str, patterns: Pairs, read_state: Callable[[str], str]) -> str:
    if not text:
        return "it has set none"
    if not patterns:
        return f"{_quote(text)}, for which it has no patterns"
    state = read_state(text)
    if not state:
        return f"{_quote(text)} matches none of {_list_patterns(patterns)}"
    return _describe_match(text, state, patterns)


def _explain_last_lines(screen: ScreenSnapshot, definition: AgentDefinition) -> str:
    def read_state(lines: Sequence[str]) -> str:
        return terminal_status.infer_agent_status_from_screen(lines, definition, 0.0).state

    lines = read_screen_lines(screen)
    state = read_state(lines)
    if not state:
        return f"its last {terminal_status.LAST_LINES} lines match none of {_list_patterns(definition.screen)}"
    row = max(row for row in range(len(lines)) if read_state(lines[row:]) == state)
    return f"row {row}: {_describe_match(lines[row], state, definition.screen)}"


def _explain_ending(screen: ScreenSnapshot, definition: AgentDefinition) -> str:
    ending = read_early_ending(screen, definition)
    if ending is None:
        return "its last paragraph shows no failed or stopped turn"
    if ending.state != ERROR:
        return f"its last paragraph matches stopped = '{dict(definition.endings)['stopped']}'"
    names = {"failed", "passing"} if ending.kind == PASSING else {"failed"}
    matching = tuple((name, pattern) for name, pattern in definition.endings if name in names)
    return f"{_quote(ending.summary)} matches {_list_patterns(matching)}"


def _explain_input_box(screen: ScreenSnapshot, definition: AgentDefinition, program: str) -> dict[str, str]:
    style = input_boxes.get_input_box_style(definition, program)
    cursor_line = read_screen_lines(screen)[screen.cursor_y]
    cursor = f"the cursor is in row {screen.cursor_y}: {_quote(cursor_line)}"
    if style is None:
        return {"input box": f"unknown, since its definition has no [input]; {cursor}"}
    mark = dict(definition.input).get("mark", style.mark)  # as the user wrote it
    method = f"by mark = '{mark}'" if mark else "by its border"
    box = input_box.find_input_box(screen, style)
    if box is None:
        return {"input box": f"not found {method}; {cursor}"}
    place = f"row {box.first}" if box.first == box.last else f"rows {box.first} to {box.last}"
    rows = [
        screen.rows[row][find_start_of_text(screen, style, box, row) : box.right]
        for row in range(box.first, box.last + 1)
    ]
    return {
        "input box": f"{place}, from column {box.left}, found {method}",
        "it holds": _describe_contents(rows, style, input_box.why_not_ready_for_prompt(screen, style)),
    }


def _describe_contents(rows: Sequence[Sequence[Cell]], style: InputBoxStyle, obstacle: str) -> str:
    """Quote the box's text with its colours, since the user needs those to write `hint_color`."""
    lines = ("".join(cell.data for cell in row).strip() for row in rows)
    text = " ".join(filter(None, lines))
    is_draft = obstacle == input_box.DRAFT
    if not text:
        return "no visible text, but it may hold spaces or empty lines" if is_draft else "nothing"
    colours = dict.fromkeys("dim" if cell.dim else cell.fg for row in rows for cell in row if cell.data.strip())
    shown = f"{_quote(text)} (colour: {', '.join(colours)})"
    if is_draft:
        return f"a draft: {shown}"
    if obstacle:  # it was refused before its text was judged
        return shown
    if re.match(style.hint, text):
        return f"only a hint: {_quote(text)} matches hint = '{style.hint}'"
    return f"only a hint: {shown}"


def _describe_match(text: str, state: str, patterns: Pairs) -> str:
    return f"{_quote(text)} matches {state} = '{dict(patterns)[state]}'"


def _list_patterns(patterns: Pairs) -> str:
    return ", ".join(f"{name} = '{pattern}'" for name, pattern in patterns)


def _quote(text: str) -> str:
    return f'"{sanitize_line(text.rstrip(), _QUOTED_CHARS)}"'
