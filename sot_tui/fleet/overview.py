"""Builds the overview: the sorted agent list, with each entry's label, state and section. No I/O.

Agents that need the user come first: questions, then failures, then finished work, each oldest first. The rest is
sorted by project, so that entries do not move when their summary or age changes.
"""

from __future__ import annotations

from enum import IntEnum
from operator import attrgetter

from sot_tui.base.git.check import CheckState
from sot_tui.base.light_typing import TYPE_CHECKING, NamedTuple
from sot_tui.fleet import labels
from sot_tui.fleet.checks.current import get_current_check
from sot_tui.fleet.machine_keys import prefix_key_with_machine
from sot_tui.fleet.roster import get_roster
from sot_tui.fleet.status.attention import AttentionReason, get_reason_agent_needs_user, is_snoozed
from sot_tui.fleet.values import RegistryReadStatus, State

if TYPE_CHECKING:
    from collections.abc import Iterable, Mapping, Sequence

    from sot_tui.fleet.agent_view import AgentView
    from sot_tui.fleet.labels import AgentLabel
    from sot_tui.fleet.user_marks import AgentAnnotations, UserMarks
    from sot_tui.fleet.values import Fleet

STATE_LABELS = {
    State.BLOCKED: "Asking",
    State.ERROR: "Failed",
    State.LIMITED: "Limited",
    State.INTERRUPTED: "Interrupted",
    State.DONE: "Finished",
    State.WORKING: "Working",
    State.WAITING: "Waiting",
    State.IDLE: "Idle",
    State.SHELL: "Shell",
    State.ELSEWHERE: "Elsewhere",
    State.SILENT: "No status",
    State.YOU: "You",
    State.ENDED: "Ended",
    State.STALE: "Offline",
}
"""The display name of each state."""
STOPPED_REASONS = (
    AttentionReason.ERROR,
    AttentionReason.CRASHED,
    AttentionReason.LIMITED,
    AttentionReason.INTERRUPTED,
    AttentionReason.UNDELIVERED,
    AttentionReason.HELD,
)
"""The reasons that mean an agent cannot continue because something went wrong."""
_URGENCY = {
    AttentionReason.BLOCKED: 0,
    **dict.fromkeys(STOPPED_REASONS, 1),
    AttentionReason.FEEDBACK: 2,
    AttentionReason.DONE: 2,
    AttentionReason.DEAF: 3,
    AttentionReason.MAIL: 4,
}
_BUSY = (State.WORKING, State.WAITING)


class AgentListSection(IntEnum):
    """A section of the agent list: agents that need the user, working ones, planned tasks, or inactive agents.

    The `is:` filter accepts both a section's label and its member name.
    """

    NEEDS = 0
    WORKING = 1
    PLANNED = 2
    QUIET = 3

    @property
    def label(self) -> str:
        """The section's name as shown to the user."""
        return "inactive" if self is AgentListSection.QUIET else self.name.lower()


SortKey = tuple[AgentListSection, int, float, str, str]


class AgentListEntry(NamedTuple):
    agent: AgentView
    label: AgentLabel
    state: State
    why: AttentionReason | None
    """Why the agent needs the user, if it does."""
    mark: AgentAnnotations
    sort_key: SortKey
    machine: str = ""
    """The name under which the user added the agent's machine; empty for the dashboard's own."""
    identity: str = ""
    """The agent's id among those of all machines: `ID` on this one, `@machine/ID` on another."""
    is_starting: bool = False
    """The agent was just started and has not reported a status yet."""

    @property
    def state_label(self) -> str:
        """The display name of the agent's state."""
        if self.agent.planned:
            return "Planned"
        return "Starting" if self.is_starting else STATE_LABELS[self.state]

    @property
    def name(self) -> str:
        """The agent's name, as the user types it in `sot-tui` commands."""
        return self.label.name

    @property
    def repository_key(self) -> tuple[str, str, str]:
        """A key for the agent's repository: its machine and project name. All worktrees of a repository share it."""
        return self.machine, self.label.machine, self.sort_key[3].partition("\0")[0]

    def is_worktree_or_shell_of(self, parent: AgentListEntry) -> bool:
        """Return whether this entry is a worktree agent or a shell in the same project as the agent `parent`."""
        return self.repository_key == parent.repository_key and self.name.startswith(f"{parent.name}/")


class AgentListSnapshot(NamedTuple):
    """The dashboard's agent list: its entries in display order, and how many of them need the user."""

    entries: Mapping[str, AgentListEntry]
    needs: int
    """The number of agents that need the user. Messages to the user are counted separately."""


def build_agent_list_snapshot(fleet: Fleet, marks: UserMarks, now: float, machine: str = "") -> AgentListSnapshot:
    """Build the sorted agent list of one machine.

    For a remote machine, pass its name as `machine`. It is appended to each agent's name, as in `shop@atlas`. The
    entries are keyed by `agent.id`.
    """
    names = labels.get_display_names_by_key(fleet)
    return sort_entries_into_agent_list(
        build_agent_list_entry(fleet, agent, names[agent.id], marks, now, machine) for agent in get_roster(fleet).listed
    )


def build_agent_list_entry(
    fleet: Fleet, agent: AgentView, name: str, marks: UserMarks, now: float, machine: str
) -> AgentListEntry:
    """Build one agent's list entry. `name` is its unique name on its own machine.

    The dashboard reuses the result while the inputs that `screens/list/overview_cache.py` lists are unchanged.
    """
    identity = prefix_key_with_machine(machine, agent.id)
    mark = labels.get_user_marks(fleet, agent, marks, machine)
    state, need = agent.status(now).state, get_reason_agent_needs_user(fleet, agent, now)
    why = need.why if need else None
    if mark.unseen and why is None and state not in _BUSY and not is_snoozed(agent):
        state, why = State.DONE, AttentionReason.DONE
    label = labels.build_agent_label_from_unique_name(agent, f"{name}@{machine}" if machine else name, mark.name)
    is_starting = state is State.SILENT and agent.status(now).is_starting
    # NUL sorts first, which keeps a repository next to its worktrees. Within a project the name decides, because the
    # id can change when a session gets an address.
    project = labels.get_name_before_disambiguation(fleet, agent).casefold().replace("/", "\0") + f"\0\0{name}"
    if why is AttentionReason.DONE and (check := get_current_check(agent, now)):
        has_failed = check.state in {CheckState.FAILED, CheckState.BASE_FAILS}
        urgency = _URGENCY[AttentionReason.ERROR if has_failed else why]
        sort_key = (AgentListSection.NEEDS, urgency, check.merge_order, project, identity)
    elif why is not None:
        sort_key = (AgentListSection.NEEDS, _URGENCY[why], (need and need.since) or 0.0, project, identity)
    elif agent.planned:
        sort_key = (AgentListSection.PLANNED, agent.planned.position, 0.0, project, identity)
    else:
        rank = 2 if state is State.YOU else -1 if state is State.LIMITED else int(not mark.pinned)
        is_busy = state in _BUSY or (is_starting and agent.queue.due_prompts)
        sort_key = (AgentListSection.WORKING if is_busy else AgentListSection.QUIET, rank, 0.0, project, identity)
    return AgentListEntry(agent, label, state, why, mark, sort_key, machine, identity, is_starting)


def sort_entries_into_agent_list(entries: Iterable[AgentListEntry]) -> AgentListSnapshot:
    """Sort one machine's entries into display order, and count those that need the user."""
    ordered = sorted(entries, key=attrgetter("sort_key"))
    return AgentListSnapshot({entry.agent.id: entry for entry in ordered}, count_agents_needing_user(ordered))


def combine_agent_lists(
    local: AgentListSnapshot, remote: Iterable[tuple[Fleet, AgentListSnapshot, float]]
) -> AgentListSnapshot:
    """Merge the agent lists of several machines into one sorted list.

    Each item of `remote` is (the machine's snapshot, its agent list, seconds that its clock is behind the local one).
    From each list only the agents that run on that machine are taken, so a shared registry causes no duplicates. The
    user's own inbox on another machine is listed only while it has new messages.
    """
    entries = dict(local.entries)
    for fleet, listed, clock_offset in remote:
        for entry in listed.entries.values():
            if not entry.agent.is_local or (entry.state is State.YOU and not entry.why):
                continue
            shared = local.entries.get(entry.agent.address)  # it has no terminal here, so that is its id
            if shared and shared.label.machine and shared.agent.host.lower() == fleet.host.lower():
                entries.pop(shared.identity, None)
            section, rank, since, project, _ = entry.sort_key
            sort_key = (section, rank, since and since + clock_offset, project, entry.identity)
            entries[entry.identity] = entry._replace(sort_key=sort_key)
    ordered = sorted(entries.values(), key=lambda entry: entry.sort_key)
    return AgentListSnapshot({entry.identity: entry for entry in ordered}, count_agents_needing_user(ordered))


def count_agents_needing_user(entries: Iterable[AgentListEntry]) -> int:
    return sum(entry.why is not AttentionReason.MAIL for entry in entries if entry.why)


def describe_why_user_is_needed(why: AttentionReason) -> str:
    return "it has finished" if why is AttentionReason.DONE else why.value


def format_waiting_agent_count(count: int) -> str:
    """Format the number of agents waiting for the user as "2 need you", or "Nobody needs you"."""
    return f"{count} need{'s' if count == 1 else ''} you" if count else "Nobody needs you"


def format_window_title(
    fleet: Fleet, overview: AgentListSnapshot, unseen_machines: Sequence[str] = (), messages: int = 0
) -> str:
    """Return the terminal window's title, such as `sot atlas: 2 need you, 1 message, 3 working`.

    `unseen_machines` are phrases to add to the title, about machines whose agents' states are unknown.
    """
    reading, counts = fleet.registry.reading, [*unseen_machines]
    if reading is RegistryReadStatus.UNREADABLE:
        counts.insert(0, "the address book cannot be read")
    if overview.needs or not (counts or reading is RegistryReadStatus.NOT_YET):
        counts.insert(0, format_waiting_agent_count(overview.needs).lower())
    if messages:
        counts.append(f"{messages} message{'s' * (messages > 1)}")
    if working := sum(entry.sort_key[0] is AgentListSection.WORKING for entry in overview.entries.values()):
        counts.append(f"{working} working")
    return ": ".join(filter(None, (f"sot {fleet.host}".rstrip(), ", ".join(counts))))
