"""Replays a terminal recording to show when the agent could be woken and when it showed a dialog.

A recording is a version 2 asciicast whose events are output (`o`), input (`i`), resizes (`r`) and markers (`m`). It
goes through the same terminal, prompt, dialog and policy code as a live agent terminal, using the recording's own
clock. Mail is assumed to be unread throughout, and input is assumed to be the user's. No I/O.
"""

import re
from collections.abc import Iterable, Iterator, Mapping

from msgspec import field

from sot_tui.agents import abilities, catalog, terminal_status
from sot_tui.base.records import Record
from sot_tui.fleet import evidence
from sot_tui.wake import dialog, policy, prompt
from sot_tui.wake.prompt import InputBoxAvailability, InputBoxState
from sot_tui.wake.screen_lines import read_screen_lines
from sot_tui.wake.terminal import ScreenSnapshot, TerminalEmulator
lazy from sot_tui.agents.definition import AgentDefinition

RecordedEvent = tuple[float, str, str]
"""A recorded event: seconds, kind, data."""

_TERMINAL_REPLY = re.compile(r"(?:\x1b\[[?>]?[\d;]*[cnRuy$]+|\x1b[\]P_][^\x07\x1b]*(?:\x07|\x1b\\))+")
"""Matches a terminal's automatic replies, which do not count as the user's keystrokes."""


_ANY_AGENT = terminal_status.ANY_AGENT.replace(
    progress=tuple(pair for table in catalog.BUILT_IN.values() for pair in table.progress)
)
"""Settings that fit any agent, for a recording that does not name one."""


class RecordedAgent(Record):
    """Which agent a recording shows, and the definitions by which it may be judged."""

    key: str | None = None
    definitions: Mapping[str, AgentDefinition] = field(default_factory=catalog.BUILT_IN.copy)


UNKNOWN_AGENT = RecordedAgent()


class ReplaySnapshot(Record):
    """The screen at one point in a recording, with the input box's state, any dialog, and whether to wake the agent."""

    at: float
    screen: ScreenSnapshot
    prompt: InputBoxState
    """The prompt's state, by the rules of the agent on the screen."""
    waiting: dialog.OpenDialog | None
    decision: policy.WakeDecision
    """What the wake policy would do if there were unread mail."""
    verdict: evidence.DerivedAgentState
    """The state that the agent list would show for a row that has not joined."""
    definition: AgentDefinition
    signs: terminal_status.TerminalStatus


class RecordingPlayer:
    """Plays a recording event by event, and can be inspected at any time between events."""

    def __init__(self, columns: int, lines: int, agent: RecordedAgent = UNKNOWN_AGENT) -> None:
        self._terminal = TerminalEmulator(columns, lines)
        self._stillness = policy.ScreenStillnessTracker()
        self._last_key_at: float | None = None
        self._agent = agent
        self._definition = agent.definitions[agent.key or catalog.DEFAULT.key]
        self._signs = terminal_status.NO_TERMINAL_STATUS
        self._answered_at = float("-inf")
        """When the agent last reported that it had stopped waiting for an answer."""

    def feed_event(self, event: RecordedEvent) -> None:
        """Apply one event of output, a resize or input. Markers and the terminal's automatic replies are ignored."""
        at, kind, data = event
        if kind == "o":
            self._terminal.feed(data.encode(), at)
            for report_kind, text in self._terminal.take_title_and_status_reports():
                previous = self._signs
                self._signs = terminal_status.update_terminal_status(self._signs, report_kind, text, at)
                if (
                    terminal_status.terminal_status_to_status_report(previous).is_blocked
                    and not terminal_status.terminal_status_to_status_report(self._signs).is_blocked
                ):
                    self._answered_at = at
                self._identify_agent_by_report()
        elif kind == "r":
            columns, _, lines = data.partition("x")
            self._terminal.resize(int(columns), int(lines))
        elif kind == "i" and not _TERMINAL_REPLY.fullmatch(data):
            self._last_key_at = at
        self._stillness = self._stillness.observe_screen(self._terminal.snapshot(at), at, self._definition)

    def _identify_agent_by_report(self) -> None:
        """A status report names the program of an unnamed recording, and the one that a mere wrapper runs."""
        if self._agent.key and abilities.takes_prompts(self._definition):
            return
        if reporting := catalog.find_agent_by_app_name(self._signs.report.app):
            self._definition = self._agent.definitions[reporting.key]

    def snapshot_at(self, at: float) -> ReplaySnapshot:
        """Return the screen at time `at` of the recording, and what was detected on it.

        That is the state of the input box, any open dialog, and whether a new-mail notice could be typed.
        """
        screen = self._terminal.snapshot(at)
        definition = self._definition
        self._stillness = self._stillness.observe_screen(screen, at, definition)
        report = terminal_status.terminal_status_to_status_report(
            self._signs, definition if self._agent.key else _ANY_AGENT
        )
        waiting = dialog.detect_dialog(screen)
        user_idle_s = None if self._last_key_at is None else at - self._last_key_at
        observation = policy.TerminalObservation(
            screen, synchronizing=self._terminal.is_in_synchronized_update(at), user_idle_s=user_idle_s, report=report
        )
        decision = policy.decide_wake(
            observation, policy.AgentStateForWakeDecision(definition), at - self._stillness.since
        )
        prompt_state = decision.prompt
        if definition.server and not definition.input:
            prompt_state = prompt.read_input_box_state(screen, definition)
        # An answered dialog stays on screen for a moment.
        is_just_answered = at - self._answered_at < dialog.RECHECK_SECS
        if waiting and not is_just_answered:
            screen_report = waiting.to_status_report(at)
        else:
            screen_report = terminal_status.infer_agent_status_from_screen(read_screen_lines(screen), definition, at)
        return ReplaySnapshot(
            at,
            screen,
            prompt_state,
            waiting,
            decision,
            evidence.derive_agent_state(
                evidence.AgentStateInputs(report=report, screen=screen_report), evidence.Moment(at)
            ),
            definition,
            self._signs,
        )


def iter_recording_snapshots(
    columns: int, lines: int, events: Iterable[RecordedEvent], agent: RecordedAgent = UNKNOWN_AGENT
) -> Iterator[ReplaySnapshot]:
    """Replay a recording, yielding a snapshot after each event."""
    replay = RecordingPlayer(columns, lines, agent)
    for event in events:
        replay.feed_event(event)
        yield replay.snapshot_at(event[0])


def snapshot_as_json(snapshot: ReplaySnapshot) -> dict[str, object]:
    """Return a replay snapshot as the JSON that `sot-tui screen` prints."""
    screen = snapshot.screen
    waiting = snapshot.waiting
    reason = (
        snapshot.prompt.reason if snapshot.prompt.verdict is InputBoxAvailability.REFUSED else snapshot.decision.reason
    )
    return {
        "at": round(snapshot.at, 6),
        "state": snapshot.verdict.state.value,
        "says": snapshot.verdict.agent_text,
        "evidence": snapshot.verdict.source,
        "prompt": snapshot.prompt.verdict.value,
        "reason": reason,
        "dialog": None if waiting is None else waiting.kind.value,
        "dialog_line": None if waiting is None else waiting.line,
        "wake": snapshot.decision.action.value,
        "cursor": {"row": screen.cursor_y, "col": screen.cursor_x, "visible": screen.cursor_visible},
        "lines": list(read_screen_lines(screen)),
        "dim": _find_dim_column_ranges(screen),
        "alternate_screen": screen.alternate,
    }


def _find_dim_column_ranges(screen: ScreenSnapshot) -> list[list[int]]:
    """Return the column ranges `[from, to)` of dim text in the cursor's row."""
    spans: list[list[int]] = []
    for column, cell in enumerate(screen.rows[screen.cursor_y]):
        if cell.dim:
            if spans and spans[-1][1] == column:
                spans[-1][1] += 1
            else:
                spans.append([column, column + 1])
    return spans
