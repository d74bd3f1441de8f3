"""Decides whether a planned task starts now, or what it waits for. No I/O: the scheduler gathers the facts.

A "place" is one of the `max_working` slots for agents that work at the same time.
"""

from sot_tui.base.records import Record
from sot_tui.fleet.planned.conditions import IN_TURN, ConditionVerdict
from sot_tui.fleet.planned.values import FIRST_START_NOTE, STARTING_NOTE, PlannedTask


class Hold(Record):
    """Something that keeps a task from starting although its own condition is met."""

    reason: str
    ends_by_itself: bool = False
    """True for a hold that passes with time, such as a usage limit. The task then counts as waiting, not as held."""


class StartFacts(Record):
    condition: ConditionVerdict
    """Whether its time has come, or the task that it follows has finished."""
    hold: Hold | None = None
    """What would stop any task like it, such as a usage limit or a full disk. It is reported elsewhere."""
    free_places: int = 0
    """Below zero if tasks ahead of it already wait for a place."""
    follows_first_start: bool = False
    """Another task of its list is still finding out whether their agent starts."""


class StartDecision(Record):
    """Whether a task starts now, with the task as it is then to be stored."""

    task: PlannedTask
    """The task, with the note that its line in the list now shows. Its phase follows from `held_since`."""
    wants_place: bool = False
    """Only a place can still be missing for this task, so the tasks behind it have one place less."""

    @property
    def starts(self) -> bool:
        return self.task.note == STARTING_NOTE


def decide_start(task: PlannedTask, facts: StartFacts, now: float) -> StartDecision:
    """Decide whether a task starts now, and write the reason for any wait into its note.

    The task's own condition is tested first, then any hold, then the free places. A task that the user wants "now"
    skips the last two. `held_since` is set only while the user alone can remove the obstacle.
    """
    condition = facts.condition
    if not condition.is_met:
        held_since = (task.held_since or now) if condition.needs_user else None
        return StartDecision(_hold(task, condition.obstacle).replace(held_since=held_since))
    free = task.replace(is_held=False, held_since=None)
    if not task.when.kind:  # the user said "now"
        return StartDecision(free.replace(note=STARTING_NOTE), wants_place=True)
    if facts.hold and facts.hold.ends_by_itself:
        return StartDecision(free.replace(note=facts.hold.reason))
    if facts.hold:
        return StartDecision(_hold(free, facts.hold.reason))
    if facts.free_places > 0:
        note = FIRST_START_NOTE if facts.follows_first_start else STARTING_NOTE
    elif facts.free_places == 0:
        note = "next"
    else:
        note = "" if task.when.kind == IN_TURN else "in turn"
    return StartDecision(free.replace(note=note), wants_place=True)


def _hold(task: PlannedTask, obstacle: str) -> PlannedTask:
    return task.replace(note=f"held: {obstacle}" if obstacle else "", is_held=bool(obstacle))
