"""One pass through the finished tasks: which of them comes next, and how far the user has come."""

from __future__ import annotations

from typing import TYPE_CHECKING

from sot_tui.screens import show
from sot_tui.screens.actions import KeyContext, key_label_for
from sot_tui.screens.list import accepted

if TYPE_CHECKING:
    from collections.abc import Callable, Iterable

    from sot_tui.fleet.overview import AgentListEntry
    from sot_tui.screens.window_state import WindowState


class ReviewPass:
    """The tasks that were finished when the review began, in list order. `on_visit` follows it in the list."""

    def __init__(
        self, state: WindowState, lines: Iterable[AgentListEntry], on_visit: Callable[[AgentListEntry], None]
    ) -> None:
        self._state, self._on_visit = state.local_machine_state, on_visit
        self._tasks = [line.identity for line in lines if accepted.find_work_to_accept(state, line)]
        self._visited: set[str] = set()

    def visit(self, line: AgentListEntry) -> None:
        self._visited.add(line.identity)
        self._on_visit(line)

    def find_next(self, current: str) -> AgentListEntry | None:
        """Return the next task that is still finished, and was neither shown in this pass nor accepted before."""
        start = self._tasks.index(current) if current in self._tasks else 0
        keys = (key for key in self._tasks[start:] + self._tasks[:start] if key not in self._visited)
        for line in filter(None, map(self._state.find_agent_list_entry, keys)):
            if accepted.find_work_to_accept(self._state, line) and not accepted.is_accepted(self._state, line):
                return line
        return None

    def describe_progress(self, current: str) -> str:
        """Return such as `3 of 14 · 2 accepted`."""
        count = len(accepted.list_accepted(self._state))
        is_one_of_many = current in self._tasks and self._tasks[1:]
        place = f"{self._tasks.index(current) + 1} of {len(self._tasks)}" if is_one_of_many else ""
        return " · ".join(filter(None, (place, f"{count} accepted" * bool(count))))

    def describe_end(self) -> str:
        if not (count := len(accepted.list_accepted(self._state))):
            return "That was the last task. None is accepted"
        merge = key_label_for("merge", KeyContext.CHANGES)
        return f"That was the last task. Press {merge} to merge the {show.pluralize(count, 'accepted task')}"
