"""The state machine for one attempt to wake an idle agent by typing a new-mail notice.

It waits until the screen has not changed for 1.5 s (WAK-03), and types the notice. Time without output before the
attempt counts. Once the input box contains only the notice, it sends Enter. It never sends any other key, never types
the notice twice, and stops when in doubt.

The screen can change between steps, so each step is decided from a fresh screen snapshot and records that snapshot's
revision number. No I/O: the engine's wake service supplies the snapshots and performs the steps.
"""

from enum import Enum

from sot_tui.base.records import Record
from sot_tui.wake import policy
from sot_tui.wake.policy import (
    UNSEEN,
    AgentStateForWakeDecision,
    ScreenStillnessTracker,
    TerminalObservation,
    WakeAction,
)
from sot_tui.wake.prompt import InputBoxAvailability

HOLD_SECS = 4.0
"""Seconds to wait for the screen to stop changing before leaving the attempt to the next tick."""
CONFIRM_SECS = 3.0
"""Seconds within which the typed line must appear in the input box."""
LATE_CONFIRM_SECS = 10.0
"""The same for an agent that is behind. The sooner Enter follows, the less likely the user types behind the line."""
PASTE_SECS = 0.3
"""How long a pasted line must have been in the box. Some agents take an earlier Enter for part of the paste."""
SENT_SECS = 1.5
"""Seconds within which Enter must clear the line from the input box. Otherwise a later tick retries Enter."""


class WaitAndRecheckStep(Record):
    """A step in waking an agent: send nothing yet, and check its screen again shortly."""

    reason: str


class TypeNoticeStep(Record):
    """A step in waking an agent: type a line that says it has new mail.

    The line must not be typed if the screen has changed since `revision`.
    """

    revision: int


class PressEnterStep(Record):
    """A step in waking an agent: press Enter, but only if the screen is still at version number `revision`."""

    revision: int


class EndWakeAttemptStep(Record):
    """The step that ends an attempt to wake an agent."""

    reason: str
    """Why the attempt stopped early. Empty if it succeeded."""


type WakeStep = WaitAndRecheckStep | TypeNoticeStep | PressEnterStep | EndWakeAttemptStep


class WakeAttemptMode(Enum):
    """What an attempt to wake an agent may send: the new-mail notice and Enter, or only Enter."""

    WAKE = "wake"
    """The wake line and Enter, or only Enter if the input box already contains the line."""
    COMPLETE = "complete"
    """Only Enter."""


class _WakeStage(Enum):
    """How far an attempt is: still watching the screen, after typing the notice, or after pressing Enter."""

    LOOKS = 0
    TYPED = 1
    SENT = 2


class WakeAttempt:
    """One attempt to wake an agent by typing the new-mail notice into its terminal and pressing Enter."""

    def __init__(
        self, goal: WakeAttemptMode, row: AgentStateForWakeDecision, now: float, rest: ScreenStillnessTracker = UNSEEN
    ) -> None:
        """Start an attempt to wake an agent.

        `rest` tracks how long its screen has been unchanged, and is carried over from earlier attempts.
        """
        self._goal = goal
        self._row = row
        self.rest = rest
        """How long the screen has been unchanged, across all attempts."""
        self._stage = _WakeStage.LOOKS
        self._started_at = now
        self._stillness = ScreenStillnessTracker()
        self._typed_at: float | None = None
        self._sent_at = 0.0
        self.enter_pending = False
        """Whether the wake line is believed to be in the input box, not yet submitted."""
        self.found_free = False
        """Whether there was nothing to submit, because the input box was empty and idle."""
        self.user_typed_at = float("-inf")

    def choose_next_step(self, observation: TerminalObservation, now: float) -> WakeStep:
        """Decide from the terminal's current state whether to wait, type, press Enter or stop.

        If the caller does not perform a returned typing or Enter step, it must call `roll_back_unperformed_step`.
        """
        if observation.user_idle_s is not None:
            self.user_typed_at = now - observation.user_idle_s
        if self._stage is _WakeStage.SENT:
            return self._choose_step_after_enter(observation, now)
        if self._stage is _WakeStage.TYPED and self._typed_at is not None:
            return self._choose_step_after_typing(observation, now, self._typed_at)
        shown_since = now - observation.quiet_s
        self._stillness = self._stillness.observe_screen(observation.screen, shown_since, self._row.definition)
        self.rest = self.rest.observe_screen(observation.screen, now, self._row.definition)
        decision = policy.decide_wake(observation, self._row, now - self._stillness.since, now - self.rest.since)
        match decision.action:
            case WakeAction.NO if decision.retry_soon and now - self._started_at < HOLD_SECS:
                return WaitAndRecheckStep(decision.reason)
            case WakeAction.NO:
                return EndWakeAttemptStep(decision.reason)
            case WakeAction.ENTER:
                self._stage = _WakeStage.SENT
                self._sent_at = now
                return PressEnterStep(observation.screen.revision)
            case WakeAction.TYPE if self._goal is WakeAttemptMode.COMPLETE:
                self.found_free = True
                return EndWakeAttemptStep("the box does not hold the wake line")
            case WakeAction.TYPE:
                self._stage = _WakeStage.TYPED
                self._typed_at = now
                self.enter_pending = True
                return TypeNoticeStep(observation.screen.revision)

    def _choose_step_after_typing(self, observation: TerminalObservation, now: float, typed_at: float) -> WakeStep:
        """Press Enter once the box holds only the notice and nothing else is in flight. Until then, wait or give up."""
        prompt_state = policy.read_box_state(observation, self._row.definition)
        is_settled = not (observation.lag or observation.synchronizing or observation.queued)
        is_settled = is_settled and observation.intake.is_reading
        if not self._row.definition.has_protocol_screen:
            self._stillness = self._stillness.observe_screen(observation.screen, now, self._row.definition)
            is_settled = is_settled and now - self._stillness.since >= PASTE_SECS
        # If the user pressed a key after we typed, their text follows the line even if it is not visible yet.
        is_undisturbed = observation.user_idle_s is None or observation.user_idle_s > now - typed_at
        if (
            prompt_state.verdict is InputBoxAvailability.HOLDS
            and is_settled
            and is_undisturbed
            and not prompt_state.vim
        ):
            self._stage = _WakeStage.SENT
            self._sent_at = now
            self.enter_pending = False
            return PressEnterStep(observation.screen.revision)
        is_behind = observation.queued or observation.intake.obstacle
        if now - typed_at < (LATE_CONFIRM_SECS if is_behind else CONFIRM_SECS):
            return WaitAndRecheckStep("the line is not in the box yet")
        return EndWakeAttemptStep("the line was typed and is not alone in the box; Enter is owed")

    def _choose_step_after_enter(self, observation: TerminalObservation, now: float) -> WakeStep:
        """Succeed once the notice has left the box. If it stays, end the attempt with Enter still pending."""
        if self.user_typed_at >= self._sent_at:  # a change in the box may be the user's, and then proves nothing
            self.enter_pending = True
            return EndWakeAttemptStep(policy.USER_TYPING)
        box = policy.read_box_state(observation, self._row.definition)
        if box.verdict is not InputBoxAvailability.HOLDS:
            return EndWakeAttemptStep("")
        if now - self._sent_at < SENT_SECS:
            return WaitAndRecheckStep("the line is still in the box")
        self.enter_pending = True
        return EndWakeAttemptStep("Enter did not send the line; it is owed")

    def roll_back_unperformed_step(self) -> None:
        """Undo the state change of the last step, because the screen changed and the caller did not perform it."""
        if self._stage is _WakeStage.TYPED:
            self._stage = _WakeStage.LOOKS
            self._typed_at = None
            self.enter_pending = False
        elif self._stage is _WakeStage.SENT:
            self._stage = _WakeStage.LOOKS if self._typed_at is None else _WakeStage.TYPED
            self.enter_pending = self._typed_at is not None
