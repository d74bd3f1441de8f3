"""The state machine for one attempt to wake a row: wait, type the wake line, verify it, then send Enter separately.

Typing waits for 1.5 s without a change on the screen (WAK-03), and Enter is sent once the input box contains only that
line. The screen can change between steps, so each step is decided from a fresh snapshot and carries that snapshot's
revision. It never sends any other key, never types the line twice, and stops when in doubt. No I/O: the engine's wake
service supplies the snapshots and performs the steps.
"""

from __future__ import annotations

from enum import Enum
from typing import TYPE_CHECKING, NamedTuple, TypeAlias

from sot_tui.wake import policy, prompt
from sot_tui.wake.policy import UNSEEN, Act, Stretch
from sot_tui.wake.prompt import Verdict

if TYPE_CHECKING:
    from sot_tui.wake.policy import RowFacts, Sight

HOLD_SECS = 4.0
"""Seconds to wait for the screen to stop changing before leaving the attempt to the next tick."""
CONFIRM_SECS = 3.0
"""Seconds within which the typed line must appear in the input box."""
SENT_SECS = 1.5
"""Seconds within which Enter must clear the line from the input box. Otherwise a later tick retries Enter."""


class Wait(NamedTuple):
    """A step of a wake attempt: check the screen again shortly."""

    reason: str


class Type(NamedTuple):
    """A step of a wake attempt: type the wake line, if the screen is still at `revision`."""

    revision: int


class Enter(NamedTuple):
    """A step of a wake attempt: send Enter, if the screen is still at `revision`."""

    revision: int


class Stop(NamedTuple):
    """The final step of a wake attempt."""

    reason: str
    """Why the attempt stopped early. Empty if it succeeded."""


Step: TypeAlias = Wait | Type | Enter | Stop


class Goal(Enum):
    """What a wake attempt is allowed to send."""

    WAKE = "wake"
    """The wake line and Enter, or only Enter if the input box already contains the line."""
    COMPLETE = "complete"
    """Only Enter."""


class _Stage(Enum):
    LOOKS = 0
    TYPED = 1
    SENT = 2


class Typist:
    """One attempt to type the wake line into a row and submit it."""

    def __init__(self, goal: Goal, row: RowFacts, now: float, rest: Stretch = UNSEEN) -> None:
        """`rest` carries over how long earlier attempts have seen the screen unchanged."""
        self._goal, self._row = goal, row
        self.rest = rest
        """How long the screen has been unchanged, across all attempts."""
        self._stage = _Stage.LOOKS
        self._began = now
        self._stretch = Stretch()
        self._typed_at: float | None = None
        self._sent_at = 0.0
        self.owes_enter = False
        """Whether the wake line is believed to be in the input box, not yet submitted."""
        self.found_free = False
        """Whether there was nothing to submit, because the input box was empty and idle."""

    def step(self, observation: Sight, now: float) -> Step:
        """Return the next step for a new observation.

        Typing or Enter is assumed to happen unless `undo_step` is called.
        """
        if self._stage is _Stage.SENT:
            return self._after_enter(observation, now)
        if self._stage is _Stage.TYPED and self._typed_at is not None:
            return self._after_typing(observation, now, self._typed_at)
        self._stretch = self._stretch.watched(observation.screen, now)
        self.rest = self.rest.watched(observation.screen, now)
        decision = policy.judge(observation, self._row, now - self._stretch.since, now - self.rest.since)
        match decision.act:
            case Act.NO if decision.waits and now - self._began < HOLD_SECS:
                return Wait(decision.reason)
            case Act.NO:
                return Stop(decision.reason)
            case Act.ENTER:
                self._stage, self._sent_at = _Stage.SENT, now
                return Enter(observation.screen.revision)
            case Act.TYPE if self._goal is Goal.COMPLETE:
                self.found_free = True
                return Stop("the box does not hold the wake line")
            case Act.TYPE:
                self._stage, self._typed_at, self.owes_enter = _Stage.TYPED, now, True
                return Type(observation.screen.revision)

    def _after_typing(self, observation: Sight, now: float, typed_at: float) -> Step:
        prompt_state = prompt.read(observation.screen)
        is_settled = not (observation.lag or observation.synchronizing or observation.queued)
        # If the user pressed a key after we typed, their text follows the line even if it is not visible yet.
        is_undisturbed = observation.person_s is None or observation.person_s > now - typed_at
        if prompt_state.verdict is Verdict.HOLDS and is_settled and is_undisturbed and not prompt_state.vim:
            self._stage, self._sent_at, self.owes_enter = _Stage.SENT, now, False
            return Enter(observation.screen.revision)
        if now - typed_at < CONFIRM_SECS:
            return Wait("the line is not in the box yet")
        return Stop("the line was typed and is not alone in the box; Enter is owed")

    def _after_enter(self, observation: Sight, now: float) -> Step:
        if prompt.read(observation.screen).verdict is not Verdict.HOLDS:
            return Stop("")
        if now - self._sent_at < SENT_SECS:
            return Wait("the line is still in the box")
        self.owes_enter = True
        return Stop("Enter did not send the line; it is owed")

    def missed(self) -> None:
        """Roll back the last step, which was not performed because the screen had changed."""
        if self._stage is _Stage.TYPED:
            self._stage, self._typed_at, self.owes_enter = _Stage.LOOKS, None, False
        elif self._stage is _Stage.SENT:
            self._stage = _Stage.LOOKS if self._typed_at is None else _Stage.TYPED
            self.owes_enter = self._typed_at is not None
