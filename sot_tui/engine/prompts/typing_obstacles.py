"""Decides from a terminal's snapshot whether a prompt may be typed there. No I/O."""

from sot_tui.agents import input_boxes, terminal_status
from sot_tui.agents.report import BLOCKED, WORKING
from sot_tui.engine.terminals.capsule.emulation import extract_input_modes
from sot_tui.wake import input_box
from sot_tui.wake.policy import USER_TYPING_SECS
lazy from sot_tui.agents.definition import AgentDefinition
lazy from sot_tui.engine.terminals.terminal_values import TerminalSnapshot
lazy from sot_tui.engine.terminals.typist import Typist

UNKNOWN_BOX = "the agent's file has no [input], so type the prompt in its terminal"
NOT_RUNNING = "it is not running"
USER_TYPES = "you are typing in its terminal"


def find_reason_not_to_type(snapshot: TerminalSnapshot, agent: AgentDefinition) -> str:
    """Return why a prompt must not be typed on this screen, such as an open dialog, or "" if it may be."""
    style = input_boxes.get_input_box_style(agent, snapshot.signs.program)
    state = get_state_reported_by_agent(snapshot, agent)
    if snapshot.phase == "starting":
        return input_box.STARTING
    if snapshot.phase != "ready" or snapshot.signs.at_prompt:  # `at_prompt` is a shell's prompt: the agent has exited
        return NOT_RUNNING
    if state == BLOCKED:
        return input_box.DIALOG
    if state == WORKING:
        return input_box.WORKING
    if style is None:
        return UNKNOWN_BOX
    if reason := input_box.why_not_ready_for_prompt(snapshot.screen, style):
        return reason
    if not extract_input_modes(snapshot.screen).bracketed_paste:
        return input_box.STARTING
    return USER_TYPES if is_user_typing(snapshot) else ""


def get_state_reported_by_agent(snapshot: TerminalSnapshot, agent: AgentDefinition) -> str:
    return terminal_status.terminal_status_to_status_report(snapshot.signs, agent).state


def is_user_typing(snapshot: TerminalSnapshot) -> bool:
    return snapshot.person_s is not None and snapshot.person_s < USER_TYPING_SECS


def holds_leftover(typist: Typist, snapshot: TerminalSnapshot, agent: AgentDefinition, text: str) -> bool:
    """Return whether what looks like a draft is only the typist's own `text`."""
    if not typist.has_left_text(text, snapshot) or find_reason_not_to_type(snapshot, agent) != input_box.DRAFT:
        return False
    style = input_boxes.get_input_box_style(agent, snapshot.signs.program)
    return style is not None and input_box.input_box_contains_only(snapshot.screen, style, text)
