"""Reads from an idle agent's screen how its last turn ended, by the `[endings]` of its definition. No I/O."""

import re

from sot_tui.agents import input_boxes
from sot_tui.agents.report import ERROR, IDLE, PASSING, SCREEN, TEXT_LIMIT, StatusReport
from sot_tui.agents.sessions.session import INTERRUPTED
from sot_tui.agents.transcripts.summaries import endings
from sot_tui.comm.report_line import KEYWORD
from sot_tui.wake.input_box import find_input_box
from sot_tui.wake.screen_lines import read_screen_lines
lazy from sot_tui.agents.definition import AgentDefinition
lazy from sot_tui.wake.terminal import ScreenSnapshot

_TEXT = re.compile(r"[^\s─-▟]")
"""Any character but those of borders and scrollbars."""
_LABELLED_RULE = re.compile(r"^─{8}.*─$|\s─{8,}$")
"""A rule that carries the agent's mode or its model's name."""


def read_early_ending(screen: ScreenSnapshot, definition: AgentDefinition) -> StatusReport | None:
    """Return the report of a turn that has failed or was stopped, or None if the screen shows neither."""
    paragraph = _read_last_paragraph(screen, definition)
    patterns = dict(definition.endings)

    def search(name: str, text: str) -> re.Match[str] | None:
        return re.search(patterns[name], text, re.MULTILINE) if name in patterns else None

    if failure := search("failed", paragraph):
        message = " ".join(paragraph[failure.start() :].split())[:TEXT_LIMIT]
        return StatusReport(ERROR, message, SCREEN, kind=PASSING if search("passing", message) else "")
    return StatusReport(IDLE, source=SCREEN, kind=INTERRUPTED) if search("stopped", paragraph) else None


def read_answer_end(screen: ScreenSnapshot, definition: AgentDefinition) -> str:
    """Return the report line of the last answer, or else its last sentence."""
    paragraph = _read_last_paragraph(screen, definition)
    # An answer may begin with a bullet. Backticks are left only where the screen repeats our own briefing.
    starts = [match.end() for match in re.finditer(rf"(?m)^[^\w`\n]*(?={KEYWORD})", paragraph)]
    unwrapped = " ".join(paragraph[max(starts, default=0) :].split())
    return endings.quote_ending(unwrapped)


def _read_last_paragraph(screen: ScreenSnapshot, definition: AgentDefinition) -> str:
    """Return the last lines above the input box. An empty line or a prompt parts them from an earlier turn's."""
    style = input_boxes.get_input_box_style(definition)
    box = find_input_box(screen, style) if style else None
    paragraph: list[str] = []
    for line in reversed(read_screen_lines(screen)[: box.first if box else screen.cursor_y]):
        has_text = _TEXT.search(line) is not None and not _LABELLED_RULE.search(line)
        is_prompt = style is not None and re.match(style.mark, line.lstrip()) is not None
        if is_prompt or (paragraph and not has_text):
            break
        if has_text:
            paragraph.insert(0, line.rstrip(" │█"))
    return "\n".join(paragraph)
