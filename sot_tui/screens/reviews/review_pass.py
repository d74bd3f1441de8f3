"""One round through the tasks whose move is the user's: which of them comes next, and what has been decided.

It keeps no list of its own, but asks for the phases each time. So a task that finishes or comes back during the round
joins it.
"""

from collections.abc import Callable, Iterable, Iterator
from enum import Enum
from functools import partial

from sot_tui.base.plurals import pluralize
from sot_tui.base.records import Record
from sot_tui.fleet.lifecycle.phases import Phase, TaskStatus
from sot_tui.screens import show
from sot_tui.screens.actions import KeyContext, key_label_for
from sot_tui.screens.list import accepted
from sot_tui.screens.results.page import PagePart
from sot_tui.screens.reviews.status_text import find_git_status
lazy from sot_tui.fleet.overview import AgentListEntry
lazy from sot_tui.screens.reviews.read_ahead import TaskReading
lazy from sot_tui.screens.window_state import MachineState


class Verdict(Enum):
    """What the user did with a task. The values head the parts of the summary."""

    ACCEPTED = "Accepted"
    SENT_BACK = "Sent back"
    REJECTED = "Rejected"
    SKIPPED = "Skipped"


class DecidedTask(Record):
    key: str
    verdict: Verdict
    status: TaskStatus
    """The task's status when it was decided."""


class ReviewPass:
    """One round of the review. It remembers the user's decisions in order, for undo and the final summary.

    `list_keys` returns the listed agents in their order. `on_visit` is called with each one that is shown.
    `open_shell` interrupts the round for a shell in a task's folder.
    """

    def __init__(
        self,
        state: MachineState,
        list_keys: Callable[[], Iterable[str]],
        on_visit: Callable[[AgentListEntry], None],
        open_shell: Callable[[ReviewPass, AgentListEntry], object],
    ) -> None:
        self._state = state.dashboard.local
        self._list_keys = list_keys
        self.on_visit = on_visit
        self.open_shell = partial(open_shell, self)
        self._decided: list[DecidedTask] = []
        self._latest: dict[str, DecidedTask] = {}
        self._forgotten_skips = 0
        self.read_ahead: TaskReading | None = None
        """The next task, which is read while the user reads this one."""
        self.waited_until = 0.0
        """When the last wait for the engine ended, after a decision or for a slow page (monotonic time)."""

    # -- what is left --------------------------------------------------------------------------------------------------

    def is_waiting(self, line: AgentListEntry) -> bool:
        """Return whether a task waits for a decision in this round."""
        task = line.task_status
        if task is None or not line.awaits_decision:
            return False
        if line.mark.accepted and not find_git_status(self._state.dashboard.get_machine(line).fleet, line):
            return False  # its acceptance shows as soon as its folder has been read
        # A task that was skipped or sent back rejoins the round only once its status has changed.
        earlier = self._latest.get(line.identity)
        if earlier and earlier.verdict in {Verdict.SKIPPED, Verdict.SENT_BACK}:
            is_newer = (task.since or 0.0) > (earlier.status.since or 0.0)
            return task.cause is not earlier.status.cause or is_newer
        return True

    def list_waiting(self, current: str) -> list[AgentListEntry]:
        """Return the tasks that wait besides the current one: questions, then failures, then work to review."""
        return list(self._iter_waiting(current))

    def find_next(self, current: str) -> AgentListEntry | None:
        return next(self._iter_waiting(current), None)

    def has_other_tasks(self, current: str) -> bool:
        """Return whether any task besides the current one waits, or has been decided in this round."""
        return bool(self._latest.keys() - {current}) or self.find_next(current) is not None

    def _iter_waiting(self, current: str) -> Iterator[AgentListEntry]:
        entries = self._state.dashboard.all_agents.entries
        lines = (entries.get(key) for key in self._list_keys() if key != current)
        return (line for line in lines if line and self.is_waiting(line))

    def describe_progress(self, line: AgentListEntry) -> str:
        """Return a text such as `3 of 14`. It is empty for an agent that is no part of the round.

        A task that has come back counts again, so that only an undo makes the number smaller.
        """
        if not self.is_waiting(line):
            return ""
        waiting = {line.identity, *(other.identity for other in self.list_waiting(line.identity))}
        decided = len(self._decided) + self._forgotten_skips
        total = decided + len(waiting)
        return f"{decided + 1} of {total}" if total > 1 else ""

    def holds_every_need(self) -> bool:
        """Return whether every agent that needs the user is a task of this round, to be decided or accepted already."""
        keys = set(self._list_keys())
        needs = (line for line in self._state.dashboard.all_agents.entries.values() if line.why)
        return all(line.identity in keys and (line.awaits_decision or accepted.is_accepted(line)) for line in needs)

    # -- what is decided -----------------------------------------------------------------------------------------------

    def record(self, line: AgentListEntry, verdict: Verdict) -> None:
        """Remember a decision. `line` is the task as it was before."""
        if line.task_status:
            decided = DecidedTask(line.identity, verdict, line.task_status)
            self._set_decided([*self._decided, decided])

    @property
    def last_decided(self) -> DecidedTask | None:
        return self._decided[-1] if self._decided else None

    def forget_last(self) -> None:
        self._set_decided(self._decided[:-1])

    def forget_skips(self) -> None:
        """Let the skipped tasks join the round again."""
        kept = [decided for decided in self._decided if decided.verdict is not Verdict.SKIPPED]
        self._forgotten_skips += len(self._decided) - len(kept)
        self._set_decided(kept)

    def _set_decided(self, decided: list[DecidedTask]) -> None:
        self._decided = decided
        self._latest = {task.key: task for task in decided}

    def list_decided(self, verdict: Verdict) -> list[AgentListEntry]:
        """Return the tasks for which this is the last decision, unless they wait again."""
        keys = (key for key, decided in self._latest.items() if decided.verdict is verdict)
        return [line for line in map(self._state.find_agent_list_entry, keys) if line and not self.is_waiting(line)]

    def find_task_to_take_out(self) -> AgentListEntry | None:
        """Return a task that was rejected in this round, and that a combined pull request still has."""
        return next((line for line in self.list_decided(Verdict.REJECTED) if line.agent.pull_request.part), None)

    # -- the end -------------------------------------------------------------------------------------------------------

    def summarize(self) -> list[PagePart]:
        """Return the page with which the round ends."""
        waiting = self.list_waiting("")
        sent_back = self.list_decided(Verdict.SENT_BACK)
        busy = sum(
            line.task_status is not None
            and line.task_status.phase in {Phase.WORKING, Phase.CHECKING}
            and line not in sent_back
            for line in self._state.dashboard.all_agents.entries.values()
        )
        return [
            PagePart(Verdict.ACCEPTED.value, self._describe_accepted()),
            PagePart(Verdict.SENT_BACK.value, _list_titles(sent_back)),
            PagePart(Verdict.REJECTED.value, _list_titles(self.list_decided(Verdict.REJECTED))),
            PagePart(Verdict.SKIPPED.value, _list_titles(self.list_decided(Verdict.SKIPPED))),
            PagePart("Not finished", pluralize(busy, "task") if busy else ""),
            PagePart("Ready now", _list_titles(waiting), "blocked"),
            PagePart("Next", self._describe_next_steps(is_any_ready=bool(waiting), is_any_away=bool(sent_back))),
        ]

    def _describe_accepted(self) -> str:
        to_merge = {line.identity for line in accepted.list_accepted(self._state.dashboard)}
        unchanged = [line for line in self.list_decided(Verdict.ACCEPTED) if accepted.has_nothing_to_merge(line)]
        counts = [f"{pluralize(len(to_merge), 'task')} to merge"] if to_merge else []
        if unchanged:
            counts.append(f"{len(unchanged)} that changed nothing")
        return ", and ".join(counts) or "none"

    def _describe_next_steps(self, *, is_any_ready: bool, is_any_away: bool) -> str:
        onward, merge, back = (key_label_for(name, KeyContext.CHANGES) for name in ("next_waiting", "merge", "back"))
        steps = []
        if is_any_ready:
            steps.append(f"Press {onward} to read what is ready.")
        elif is_any_away:
            steps.append("What you sent back returns here, once it has finished and is checked.")
        if accepted.list_accepted(self._state.dashboard):
            steps.append(f"Press {merge} to merge what you accepted.")
        return "\n".join(steps) or f"Press {back} to go back to the list."


def _list_titles(lines: Iterable[AgentListEntry]) -> str:
    return "\n".join(show.sanitize(line.label.title or line.caption) for line in lines)
