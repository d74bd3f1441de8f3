"""Explains the screen of a running agent for `sot-tui explain`, by the definition that this engine acts on."""

from collections.abc import Mapping

from sot_tui.agents import input_boxes
from sot_tui.engine.prompts import keyboard
from sot_tui.engine.terminals.observation import build_terminal_observation
from sot_tui.engine.terminals.recognition.definition_source import describe_definition
from sot_tui.fleet.explanation import StateExplanationLine
from sot_tui.fleet.terminals import agent_kind_in_terminal
from sot_tui.wake import dialog, policy
from sot_tui.wake.screen_explanation import explain_screen
lazy from sot_tui.agents.definition import AgentDefinition
lazy from sot_tui.engine.terminals.row_manager import RowManager
lazy from sot_tui.engine.terminals.terminal_values import TerminalSnapshot
lazy from sot_tui.fleet.values.terminals import RowSnapshot

_ALLOWED = "its screen allows typing one"
_ALLOWED_IF_STILL = f"{_ALLOWED}, if it holds still"


async def explain_live_screen(
    rows: RowManager, row: RowSnapshot, snapshot: TerminalSnapshot, environ: Mapping[str, str]
) -> list[StateExplanationLine]:
    """Say what matches on the screen, and whether it allows typing. Empty if no agent runs there."""
    kind = agent_kind_in_terminal(row)
    if not kind:
        return []
    on_disk = await rows.reload_definitions()
    definition = rows.get_definition(kind)
    lines = [StateExplanationLine("definition", describe_definition(definition, on_disk, environ))]
    lines += explain_screen(snapshot.screen, snapshot.signs, definition)
    if open_dialog := dialog.detect_dialog(snapshot.screen):
        lines.append(StateExplanationLine("dialog", f"{open_dialog.kind.value}: {open_dialog.line}"))
    if input_boxes.get_input_box_style(definition, snapshot.signs.program):
        obstacle = await keyboard.explain_why_prompt_must_wait(rows, row.id, kind)
        lines.append(StateExplanationLine("prompt", _describe_obstacle(obstacle)))
    if row.is_woken:
        typist = rows.screens.get_typist(row.id)
        obstacle = _find_obstacle_to_notice(snapshot, definition) or typist.explain_wait(snapshot)
        lines.append(StateExplanationLine("notice", _describe_obstacle(obstacle) if obstacle else _ALLOWED_IF_STILL))
    return lines


def _find_obstacle_to_notice(snapshot: TerminalSnapshot, definition: AgentDefinition) -> str:
    observation = build_terminal_observation(snapshot, definition)
    # One look cannot tell whether the screen moves, so it is judged as if it stayed this way.
    return policy.decide_wake(observation, policy.AgentStateForWakeDecision(definition), policy.STILL_SECS).reason


def _describe_obstacle(obstacle: str) -> str:
    return f"would not be typed: {obstacle}" if obstacle else _ALLOWED
