"""Decides whether we have stopped understanding an agent's screen. No I/O.

A screen without an input box proves little: it may be a menu, a pager or an editor. But a program does not change its
layout while it runs. So a run counts as understood for good once its input box and its state were both recognised.
Until then, a screen counts against it only if the agent is ready for input, and the user cannot have opened it.
"""

import re
from dataclasses import dataclass

from sot_tui.agents import abilities, input_boxes
from sot_tui.agents.report import BLOCKED, IDLE, WORKING
from sot_tui.agents.sessions.session import MENU
from sot_tui.engine.terminals.capsule.emulation import extract_input_modes
from sot_tui.fleet.turns.last_turn import get_turn
from sot_tui.wake import choices, input_box, prompt
from sot_tui.wake.screen_lines import read_screen_lines
lazy from sot_tui.agents.definition import AgentDefinition
lazy from sot_tui.engine.terminals.terminal_values import TerminalSnapshot
lazy from sot_tui.fleet.agent_view import AgentView
lazy from sot_tui.wake.terminal import ScreenSnapshot

PATIENCE_SECS = 15.0
"""How long a doubt must last before it is reported. A starting agent draws its screen in steps."""

NO_BOX = "its input box is not found"
NEVER_EMPTY = "its input box does not look empty, although you have typed nothing"
NO_STATE = "nothing shows whether it is idle"

_MENU_KEYS = re.compile(
    r"(?i)\besc\S* (?:to )?(?:cancel|close|(?:go )?back|dismiss)|\benter (?:to )?(?:select|confirm|continue)|↑.?↓"
)
"""The key hints of a menu that has no numbered options, such as a list of conversations."""


@dataclass(slots=True)
class ScreenCheck:
    """What the screens of one run have shown, under one definition."""

    definition: AgentDefinition
    is_understood: bool = False
    problem: str | None = None
    """It stays until the screen is understood, so that the warning does not come and go with each turn."""
    _doubted_since: float | None = None
    _states: set[str] | None = None
    """The agent's states at the last look."""
    _revision: int = 0
    """The screen's revision at the last look."""

    def is_due(self, agent: AgentView, revision: int) -> bool:
        """Return whether another look could tell more. `revision` is the last that the terminal has reported."""
        if self.is_understood:
            return False
        has_open_doubt = self._doubted_since is not None and self.problem is None
        return has_open_doubt or _collect_states(agent) != self._states or revision > self._revision

    def observe(self, agent: AgentView, snapshot: TerminalSnapshot, now: float) -> None:
        if self.is_understood:
            return
        self._states = _collect_states(agent)
        self._revision = snapshot.screen.revision
        style = input_boxes.get_input_box_style(self.definition, snapshot.signs.program)
        if style is None or snapshot.lag or snapshot.synchronizing:
            return
        obstacle = input_box.why_not_ready_for_prompt(snapshot.screen, style)
        if obstacle in {"", input_box.STARTING, input_box.WORKING} and not self._lacks_state(agent):
            self.is_understood = True
            self.problem = None
            return
        doubt = self._find_doubt(agent, snapshot, obstacle, now) if _awaits_input(agent, snapshot) else None
        if doubt is None:
            self._doubted_since = None
        elif self._doubted_since is None:
            self._doubted_since = now
        elif now - self._doubted_since >= PATIENCE_SECS:
            self.problem = doubt

    def _lacks_state(self, agent: AgentView) -> bool:
        should_have_state = IDLE not in abilities.list_unrecognised_states(self.definition)
        return should_have_state and not _collect_states(agent)

    def _find_doubt(self, agent: AgentView, snapshot: TerminalSnapshot, obstacle: str, now: float) -> str | None:
        if not obstacle:
            return NO_STATE
        turn = get_turn(agent, now)
        # Only the end of a later turn shows that the user's last keys were a prompt, and opened no other view.
        if snapshot.person_s is not None and not (turn.has_finished and turn.mark.stamp > now - snapshot.person_s):
            return None
        if obstacle == input_box.NO_BOX and not _shows_menu(snapshot.screen):
            return NO_BOX
        if obstacle == input_box.DRAFT and not turn.mark.stamp:  # after a turn, an agent may put its prompt back
            verdict = prompt.read_input_box_state(snapshot.screen, self.definition).verdict
            return None if verdict is prompt.InputBoxAvailability.HOLDS else NEVER_EMPTY
        return None


def _collect_states(agent: AgentView) -> set[str]:
    evidence = agent.evidence
    return {report.state for report in (evidence.report, evidence.screen, evidence.session.report) if report.state}


def _awaits_input(agent: AgentView, snapshot: TerminalSnapshot) -> bool:
    """Return whether the agent has started and is between turns, so that it should show its input box."""
    states = _collect_states(agent)
    if states & {WORKING, BLOCKED} or agent.evidence.session.report.kind == MENU:
        return False
    if snapshot.signs.at_prompt or not any(read_screen_lines(snapshot.screen)):
        return False
    return bool(states) or extract_input_modes(snapshot.screen).bracketed_paste


def _shows_menu(screen: ScreenSnapshot) -> bool:
    return choices.detect_any_menu(screen) is not None or any(map(_MENU_KEYS.search, read_screen_lines(screen)))
