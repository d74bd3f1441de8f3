"""A prompt that got no answer looks like the first line of a draft, unless the terminal saw the next input begin."""

import pytest

from sot_tui.agents.definition import AgentDefinition
from sot_tui.agents.input_boxes import get_input_box_style
from sot_tui.wake.input_box import DRAFT, why_not_ready_for_prompt
from sot_tui.wake.terminal import TerminalEmulator

PROMPT = "\x1b[?2004h> "


@pytest.mark.parametrize(
    ("output", "reason"),
    [
        (f"{PROMPT}pears\r\n> ", DRAFT),
        (f"{PROMPT}pears\r\n{PROMPT}", ""),
        (f"{PROMPT}pears\r\n" * 9 + PROMPT, ""),
        (f"{PROMPT}pears\r\n" * 9 + f"{PROMPT}pears\r\n> ", DRAFT),
        (f"{PROMPT}pears\r\n{PROMPT}\x1b[H\x1b[J> plums\r\n> ", DRAFT),
    ],
    ids=["draft", "sent", "sent and scrolled", "draft and scrolled", "draft after a redraw"],
)
def test_marked_line_above_the_cursor_is_a_draft_unless_it_was_sent(output, reason):
    terminal = TerminalEmulator(40, 5)
    terminal.feed(output.encode(), 0)
    style = get_input_box_style(AgentDefinition("robin", "robin", "robin", input=(("mark", ">"),)))
    assert why_not_ready_for_prompt(terminal.snapshot(0), style) == reason
