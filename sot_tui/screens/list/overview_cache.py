"""Keeps one machine's sorted agent list up to date, rebuilding only the entries whose data has changed.

The result always equals `overview.build_agent_list_snapshot`. An entry depends on its agent's view, on data that all
agents share (`_get_data_shared_by_all_entries`), and on the time.
"""

from __future__ import annotations

from collections import Counter
from dataclasses import dataclass
from typing import TYPE_CHECKING

from sot_tui.fleet import labels, overview
from sot_tui.fleet.roster import JOINED_FIELDS, get_roster
from sot_tui.fleet.status.unmerged import find_unmerged_work
from sot_tui.fleet.user_marks import UserMarks
from sot_tui.fleet.values import Fleet, State

if TYPE_CHECKING:
    from sot_tui.fleet.agent_view import AgentView

AHEAD_SECS = 20
"""How far ahead an entry is computed. Time alone must not change an entry and change it back within this period."""
_BATCH_SIZE, _BATCH_COUNT = 100, 10
"""In a long list, each batch of entries looks ahead one second less than the last, so that they expire in turn."""
_UNUSED_FIELDS = ("registry", "lock", "revision", "events")
"""Fields of the snapshot that change often and that no entry reads."""


@dataclass(slots=True, eq=False)
class _CachedEntry:
    """A cached entry of the agent list, with the data it was built from, so that changes can be detected."""

    agent: AgentView
    project: str
    name: str
    entry: overview.AgentListEntry | None = None
    valid_until: int = 0
    """The first second at which `entry` may be out of date."""
    depends_on_others: bool = False


def _get_data_shared_by_all_entries(fleet: Fleet, marks: UserMarks) -> tuple[object, ...]:
    """Return the data that all list entries depend on. When it changes, every entry is rebuilt.

    Any new field of `Fleet` is included automatically.
    """
    rest = fleet._replace(**dict.fromkeys((*JOINED_FIELDS, *_UNUSED_FIELDS, "git")))  # type: ignore[arg-type]
    return rest, marks, find_unmerged_work(fleet)


def _depends_on_other_agents(entry: overview.AgentListEntry, marks: UserMarks, now: float) -> bool:
    """Return whether this list entry must be rebuilt when any other agent changes.

    Name clashes between agents are handled separately and do not count.
    """
    terminal = entry.agent.row
    return (
        bool(terminal and terminal.beside)  # a side shell is named after its agent
        or entry.identity in marks.by_key  # the marks may follow a conversation to another agent
        or entry.agent.status(now).reported is State.LIMITED  # only the first needs the user
    )


class OverviewCache:
    """Caches one machine's sorted agent list. The same list object is returned until its contents change."""

    def __init__(self, machine: str) -> None:
        self._machine = machine
        self._fleet, self._marks = Fleet(), UserMarks()
        self._roster = get_roster(self._fleet)
        self._shared_inputs: tuple[object, ...] = ()
        self._entries: dict[str, _CachedEntry] = {}
        self._agents_per_project: Counter[str] = Counter()
        self._overview = overview.AgentListSnapshot({}, 0)
        self._valid_seconds = range(0)

    def get_or_build_overview(self, fleet: Fleet, marks: UserMarks, now: float) -> overview.AgentListSnapshot:
        second = int(now)
        if fleet is self._fleet and marks is self._marks and second in self._valid_seconds:
            return self._overview
        self._fleet, self._marks = fleet, marks
        previous, self._roster = self._roster, get_roster(fleet)
        shared_inputs = _get_data_shared_by_all_entries(fleet, marks)
        has_clock_gone_back = second < self._valid_seconds.start
        if shared_inputs != self._shared_inputs or has_clock_gone_back:
            self._shared_inputs, self._entries = shared_inputs, {}
            self._discard_changed_entries()
        elif self._roster is not previous:
            self._discard_changed_entries()
        elif second in self._valid_seconds:
            return self._overview
        updated = overview.sort_entries_into_agent_list(self._build_missing_and_expired_entries(now))
        if updated != self._overview:  # equal entries have equal sort keys, so the order is equal too
            self._overview = updated
        expiry = min([cached.valid_until for cached in self._entries.values()], default=second + AHEAD_SECS)
        self._valid_seconds = range(second, expiry)
        return self._overview

    def get_inputs_token(self, agent_id: str) -> object:
        """Return an opaque value that callers compare to tell whether the data behind an agent's list entry changed."""
        return self._entries.get(agent_id) or object()

    def _discard_changed_entries(self) -> None:
        """Drop the cached list entry of each agent that is gone, or whose data or display name has changed."""
        fleet, previous, self._entries = self._fleet, self._entries, {}
        may_rename = False
        for agent in self._roster.listed:
            cached = old = previous.get(agent.id)
            if cached is None or cached.depends_on_others or (cached.agent is not agent and cached.agent != agent):
                project = labels.get_name_before_disambiguation(fleet, agent)
                cached = _CachedEntry(agent, project, old.name if old else "")
                may_rename |= old is None or old.project != project or self._agents_per_project[project] > 1
            self._entries[agent.id] = cached
        if may_rename or len(previous) != len(self._entries):
            self._assign_unique_display_names()

    def _assign_unique_display_names(self) -> None:
        projects = [(cached.agent, cached.project) for cached in self._entries.values()]
        self._agents_per_project = Counter(project for _, project in projects)
        names = labels.assign_unique_names(projects)
        for key, cached in self._entries.items():
            if cached.name != names[key]:
                cached.name, cached.entry = names[key], None

    def _build_missing_and_expired_entries(self, now: float) -> list[overview.AgentListEntry]:
        second, entries = int(now), []
        for position, cached in enumerate(self._entries.values()):
            if cached.entry and second >= cached.valid_until:
                ahead = cached.valid_until - 1 + AHEAD_SECS - position // _BATCH_SIZE % _BATCH_COUNT
                if second < ahead and self._build_entry(cached, ahead) == cached.entry:
                    cached.valid_until = ahead
                else:
                    cached.entry = None
            if cached.entry is None:
                cached.entry, cached.valid_until = self._build_entry(cached, now), second + 1
                cached.depends_on_others = _depends_on_other_agents(cached.entry, self._marks, now)
            entries.append(cached.entry)
        return entries

    def _build_entry(self, cached: _CachedEntry, now: float) -> overview.AgentListEntry:
        return overview.build_agent_list_entry(self._fleet, cached.agent, cached.name, self._marks, now, self._machine)
