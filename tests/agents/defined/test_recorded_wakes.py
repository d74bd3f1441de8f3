"""The wake, and what Qwen Code's file recognises, on the screens of the real agents."""

import pytest

from sot_tui.agents import custom_agents, terminal_status
from sot_tui.agents.input_boxes import get_input_box_style
from sot_tui.base.disk import Disk
from sot_tui.wake import choices, policy
from sot_tui.wake.box_position import find_input_box
from sot_tui.wake.turn_endings import read_early_ending
from tests.terminals.unit.wake.test_input_box import draw, screens

OTHERS = ("gemini", "copilot", "opencode", "pi", "qwen")
DEFINITIONS = custom_agents.load_agent_definitions(Disk(), {"HOME": "/nonexistent"}).tables
FREE = {"fresh", "finished", "finished-after-error", "esc", "error", "overload", "refused", "vim-insert"}


def may_hold_a_draft_of_qwen(recorded):
    """Esc puts the prompt back. Without colours, a suggested prompt cannot be told from a draft."""
    _, line, _ = recorded["cursor"]
    has_suggestion = "ello from the stand-in" in recorded["rows"][line]
    return recorded["situation"] == "esc" or (has_suggestion and recorded["size"][0] == 40)


def decide(definition, recorded):
    signs = terminal_status.terminal_status_from_screen("", recorded.get("title", ""))
    report = terminal_status.terminal_status_to_status_report(signs, definition)
    observation = policy.TerminalObservation(draw(recorded), report=report)
    return policy.decide_wake(observation, policy.AgentStateForWakeDecision(definition), 3600).action.value


@screens(agent=OTHERS)
def test_line_is_typed_only_at_a_free_prompt_however_long_the_screen_is_still(agent, recorded):
    situation = recorded["situation"]
    expected = {"wake-typed": "enter", **dict.fromkeys(FREE, "type")}.get(situation, "no")
    if agent == "qwen" and situation in FREE and may_hold_a_draft_of_qwen(recorded):
        expected = "no"
    assert decide(DEFINITIONS[agent], recorded) == expected


@screens("wake-typed", agent=OTHERS)
@pytest.mark.parametrize(("old", "new"), [("poll.sh", "poll.sh and"), ("[sot-comm]", " " * 10)])
def test_line_that_the_user_has_changed_is_not_sent(agent, recorded, old, new):
    rows = [row.replace(old, new) for row in recorded["rows"]]
    assert decide(DEFINITIONS[agent], recorded | {"rows": rows}) == "no"


@screens("draft-below-empty-line", agent="qwen-0.35")
def test_rule_that_was_typed_does_not_end_the_box(agent, recorded):
    columns, _ = recorded["size"]
    typed_rule = "─ notes ".ljust(columns - 7, "─")  # it ends where the bottom edge does
    rows = [row.replace("half a thought", typed_rule) for row in recorded["rows"]]
    box = find_input_box(draw(recorded | {"rows": rows}), get_input_box_style(DEFINITIONS[agent]))
    assert box.last == box.first + 1


@screens("fresh", agent="qwen")
@pytest.mark.parametrize("field", ["input", "titles"])
def test_agent_whose_drafts_or_turns_are_unknown_is_never_typed_into(agent, recorded, field):
    assert decide(DEFINITIONS[agent].replace(**{field: ()}), recorded) == "no"


@screens(*FREE, agent="qwen")
def test_only_the_last_turn_gives_the_ending(agent, recorded):
    stopped = ("idle", "interrupted")
    endings = {"esc": stopped, "refused": stopped, "error": ("error", ""), "overload": ("error", "passing")}
    if not any("Request cancelled" in row for row in recorded["rows"]):  # newer versions take the prompt back
        del endings["esc"]
    report = read_early_ending(draw(recorded), DEFINITIONS[agent])
    assert (report and (report.state, report.kind)) == endings.get(recorded["situation"])


@screens("permission", agent="qwen")
def test_menu_without_a_frame_begins_at_its_tool_call(agent, recorded):
    menu = choices.parse_dialog(draw(recorded))
    assert menu.body[0].startswith("? Shell touch one"), agent
    assert (len(menu.labels), menu.is_truncated) == (4, False)
