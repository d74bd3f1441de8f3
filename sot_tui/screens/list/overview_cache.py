"""Keeps one machine's sorted agent list up to date, rebuilding only the entries whose data has changed.

The result always equals `overview.build_agent_list_snapshot`. An entry depends on its agent's view, on data that all
agents share (`_get_data_shared_by_all_entries`), on its own marks and git status (`_get_own_inputs`), and on the time.
"""

from collections import Counter
from dataclasses import dataclass
from typing import Any

from sot_tui.fleet import labels, overview
from sot_tui.fleet.lifecycle.phases import Cause
from sot_tui.fleet.lifecycle.status import is_phase_unknown
from sot_tui.fleet.machine_keys import prefix_key_with_machine
from sot_tui.fleet.roster import JOINED_FIELDS, get_roster
from sot_tui.fleet.status.unmerged import find_unmerged_work, get_git_facts_of_task
from sot_tui.fleet.user_marks import UserMarks
from sot_tui.fleet.values.fleet import Fleet
from sot_tui.fleet.values.states import State
lazy from sot_tui.fleet.agent_view import AgentView

AHEAD_SECS = 20
"""How far ahead an entry is computed. Time alone must not change an entry and change it back within this period."""
_BATCH_SIZE = 100
_BATCH_COUNT = 10
"""In a long list, each batch of entries looks ahead one second less than the last, so that they expire in turn."""
_UNUSED_FIELDS = ("registry", "lock", "revision", "event_count", "last_turn_number", "waiting_for")
"""Fields of the snapshot that change often and that no entry reads."""
_WAITS_FOR_OTHERS = frozenset({Cause.WAIT, Cause.ANSWER, Cause.DEAD_END})
"""With these causes, a task's phase depends on whether other agents can still move."""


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
    own_inputs: tuple[object, ...] = ()


def _get_data_shared_by_all_entries(fleet: Fleet) -> Fleet:
    """Return the data that all list entries depend on. When it changes, every entry is rebuilt.

    Any new field of `Fleet` is included automatically.
    """
    blanks: dict[str, Any] = dict.fromkeys((*JOINED_FIELDS, *_UNUSED_FIELDS, "git"))
    return fleet.replace(**blanks)


def _depends_on_other_agents(entry: overview.AgentListEntry, marks: UserMarks, now: float) -> bool:
    """Return whether this list entry must be rebuilt when any other agent changes.

    Name clashes between agents are handled separately and do not count.
    """
    terminal = entry.agent.row
    return (
        bool(terminal and terminal.beside)  # a side shell is named after its agent
        or entry.identity in marks.by_key  # the marks may follow a conversation to another agent
        or entry.agent.status(now).reported is State.LIMITED  # only the first needs the user
        or entry.agent.status(now).is_logged_out  # likewise
        or (entry.task_status is not None and entry.task_status.cause in _WAITS_FOR_OTHERS)
    )


class OverviewCache:
    """Caches one machine's sorted agent list. The same list object is returned until its contents change."""

    def __init__(self, machine: str) -> None:
        self._machine = machine
        self._fleet = Fleet()
        self._marks = UserMarks()
        self._roster = get_roster(self._fleet)
        self._shared_inputs: Fleet | None = None
        self._entries: dict[str, _CachedEntry] = {}
        self._agents_per_project: Counter[str] = Counter()
        self._overview = overview.AgentListSnapshot({}, 0)
        self._valid_seconds = range(0)

    def get_or_build_overview(self, fleet: Fleet, marks: UserMarks, now: float) -> overview.AgentListSnapshot:
        second = int(now)
        if fleet is self._fleet and marks is self._marks and second in self._valid_seconds:
            return self._overview
        affected = self._list_entries_that_may_have_new_inputs(fleet, marks)
        self._fleet = fleet
        self._marks = marks
        previous = self._roster
        self._roster = get_roster(fleet)
        shared_inputs = _get_data_shared_by_all_entries(fleet)
        has_clock_gone_back = second < self._valid_seconds.start
        has_dropped_entries = self._drop_entries_with_new_inputs(affected)
        if shared_inputs != self._shared_inputs or has_clock_gone_back:
            self._shared_inputs = shared_inputs
            self._entries = {}
            self._discard_changed_entries()
        elif self._roster is not previous or has_dropped_entries:
            self._discard_changed_entries()
        elif second in self._valid_seconds:
            return self._overview
        updated = overview.sort_entries_into_agent_list(self._build_missing_and_expired_entries(now))
        # The old object is kept if nothing changed. Equal entries have equal sort keys, so the order is equal too.
        if updated != self._overview:
            self._overview = updated
        expiry = min([cached.valid_until for cached in self._entries.values()], default=second + AHEAD_SECS)
        self._valid_seconds = range(second, expiry)
        return self._overview

    def get_inputs_token(self, agent_id: str) -> object:
        """Return an opaque value that callers compare to tell whether the data behind an agent's list entry changed."""
        return self._entries.get(agent_id) or object()

    def _get_own_inputs(self, agent: AgentView) -> tuple[object, ...]:
        """Return what an agent's entry reads of the user's marks, of git and of the started tasks."""
        fleet = self._fleet
        mark = labels.get_user_marks(fleet, agent, self._marks, self._machine)
        has_marks = prefix_key_with_machine(self._machine, agent.id) in self._marks.by_key
        git = fleet.git.get(agent.work_folder)
        versions = (git.work_version, git.work) if git and mark.accepted else None
        git_facts = get_git_facts_of_task(fleet, agent.work_folder)
        return mark, has_marks, git_facts, versions, is_phase_unknown(fleet, agent)

    def _list_entries_that_may_have_new_inputs(self, fleet: Fleet, marks: UserMarks) -> list[_CachedEntry]:
        if fleet.started_tasks is not self._fleet.started_tasks or marks is not self._marks:
            return list(self._entries.values())
        earlier = self._fleet.git
        if fleet.git is earlier:
            return []
        # Each move of the cursor reads one folder's status, and must not cost a look at every entry's inputs.
        folders = {folder for folder in {*earlier, *fleet.git} if earlier.get(folder) is not fleet.git.get(folder)}
        # What a folder is stacked on also depends on the other folders.
        restacked = find_unmerged_work(self._fleet).items() ^ find_unmerged_work(fleet).items()
        folders.update(folder for folder, _ in restacked)
        return [cached for cached in self._entries.values() if cached.agent.work_folder in folders]

    def _drop_entries_with_new_inputs(self, candidates: list[_CachedEntry]) -> bool:
        """Drop the entries whose own inputs have changed, and return whether there are any."""
        changed = [cached for cached in candidates if cached.own_inputs != self._get_own_inputs(cached.agent)]
        for cached in changed:
            cached.entry = None
        return bool(changed)

    def _discard_changed_entries(self) -> None:
        """Drop the cached list entry of each agent that is gone, or whose data or display name has changed."""
        fleet = self._fleet
        previous = self._entries
        self._entries = {}
        may_rename = False
        for agent in self._roster.listed:
            old = previous.get(agent.id)
            cached = old
            if cached is None or cached.depends_on_others or (cached.agent is not agent and cached.agent != agent):
                project = labels.get_name_before_disambiguation(fleet, agent)
                cached = _CachedEntry(agent, project, old.name if old else "")
                # Names are made unique within a project, so a new, moved or clashing agent may rename others too.
                if old is None or old.project != project or self._agents_per_project[project] > 1:
                    may_rename = True
            self._entries[agent.id] = cached
        if may_rename or len(previous) != len(self._entries):
            self._assign_unique_display_names()

    def _assign_unique_display_names(self) -> None:
        projects = [(cached.agent, cached.project) for cached in self._entries.values()]
        self._agents_per_project = Counter(project for _, project in projects)
        names = labels.assign_unique_names(projects)
        for key, cached in self._entries.items():
            if cached.name != names[key]:
                cached.name = names[key]
                cached.entry = None

    def _build_missing_and_expired_entries(self, now: float) -> list[overview.AgentListEntry]:
        """Return every agent's entry, reusing the cached ones that are still valid at `now`."""
        second = int(now)
        entries = []
        for position, cached in enumerate(self._entries.values()):
            if cached.entry and second >= cached.valid_until:
                # An entry that would be the same some seconds from now stays valid until then.
                ahead = cached.valid_until - 1 + AHEAD_SECS - position // _BATCH_SIZE % _BATCH_COUNT
                if second < ahead and self._build_entry(cached, ahead) == cached.entry:
                    cached.valid_until = ahead
                else:
                    cached.entry = None
            if cached.entry is None:
                cached.entry = self._build_entry(cached, now)
                cached.valid_until = second + 1
                cached.own_inputs = self._get_own_inputs(cached.agent)
                cached.depends_on_others = _depends_on_other_agents(cached.entry, self._marks, now)
            entries.append(cached.entry)
        return entries

    def _build_entry(self, cached: _CachedEntry, now: float) -> overview.AgentListEntry:
        return overview.build_agent_list_entry(self._fleet, cached.agent, cached.name, self._marks, now, self._machine)
