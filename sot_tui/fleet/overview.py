"""Builds the overview: the sorted agent list, with each entry's label, state and section. No I/O.

Agents that need the user come first: questions and failures, oldest first, then finished work. That and the rest are
sorted by project, so that entries do not move when their summary or age changes.
"""

from __future__ import annotations

import os
from enum import IntEnum
from operator import attrgetter

from sot_tui.base.git.check import CheckState, WorkCheck
from sot_tui.base.light_typing import TYPE_CHECKING, NamedTuple
from sot_tui.fleet import labels
from sot_tui.fleet.checks.current import get_current_check
from sot_tui.fleet.machine_keys import prefix_key_with_machine
from sot_tui.fleet.roster import get_roster
from sot_tui.fleet.status.attention import AttentionReason, get_reason_agent_needs_user, is_snoozed
from sot_tui.fleet.status.unmerged import find_unmerged_work
from sot_tui.fleet.terminals import classify_terminal_program, get_terminal_program_name
from sot_tui.fleet.values import Fleet, RegistryReadStatus, State

if TYPE_CHECKING:
    from collections.abc import Iterable, Mapping, Sequence

    from sot_tui.fleet.agent_view import AgentView
    from sot_tui.fleet.user_marks import AgentAnnotations, UserMarks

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
_FAILURES = frozenset({CheckState.FAILED, CheckState.BASE_FAILS})
_URGENCY = {
    AttentionReason.BLOCKED: 0,
    **dict.fromkeys(STOPPED_REASONS, 1),
    AttentionReason.FEEDBACK: 2,
    AttentionReason.DONE: 2,
    AttentionReason.DEAF: 3,
    AttentionReason.MAIL: 4,
}
_BUSY = (State.WORKING, State.WAITING)
_AT_REST = (State.DONE, State.IDLE, State.ENDED)
_CAPTION_CHARS = 48


class AgentListSection(IntEnum):
    """A section of the agent list: needs, work that was seen but not merged, working, planned or inactive agents.

    The `is:` filter accepts both a section's label and its member name.
    """

    NEEDS = 0
    UNMERGED = 1
    WORKING = 2
    PLANNED = 3
    QUIET = 4

    @property
    def label(self) -> str:
        """The section's name as shown to the user."""
        return "inactive" if self is AgentListSection.QUIET else self.name.lower()


_NO_PROJECT = labels.Project("", "", "")
SortKey = tuple[AgentListSection, int, float, str, str]


class AgentListEntry(NamedTuple):
    agent: AgentView
    label: labels.AgentLabel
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
    """The agent was just started and has not begun its task yet."""
    project: labels.Project = _NO_PROJECT
    follows: str = ""
    """The folder of the task that this one builds on, or waits for."""
    has_result: bool = False
    """It is a finished task: at rest, with work that is checked or not merged yet."""
    check: WorkCheck | None = None
    """The check of its last turn."""

    @property
    def state_label(self) -> str:
        """The display name of the agent's state."""
        if self.agent.planned:
            return "Planned"
        if self.agent.is_setting_up:
            return "Setting up"
        return "Starting" if self.is_starting else STATE_LABELS[self.state]

    @property
    def name(self) -> str:
        """The agent's name, as the user types it in `sot-tui` commands."""
        return self.label.name

    @property
    def folder(self) -> str:
        return self.agent.planned.folder if self.agent.planned else self.agent.work_folder

    @property
    def short_name(self) -> str:
        """Its name without its project and machine, such as `search` for `shop/search@atlas`."""
        name = self.name.removesuffix(f"@{self.project.machine}")
        return name.rpartition(f"{self.project.name}/")[2].removeprefix(f"{self.project.name}~")

    @property
    def is_named_after_project(self) -> bool:
        """Whether it has only its project's name, and a program by which it can be called instead."""
        name = os.path.basename(self.name.partition("@")[0].partition("~")[0])
        return name == self.project.name and bool(self.label.agent or self.agent.row)

    @property
    def title(self) -> str:
        """What its line is called within its project."""
        is_agent = self.is_named_after_project and self.program_is_agent
        return self.label.title or (self.program if is_agent else self.short_name)

    @property
    def program(self) -> str:
        return self.label.kind or labels.spell_agent_kind(get_terminal_program_name(self.agent.row))

    @property
    def program_is_agent(self) -> bool:
        return bool(self.label.agent) or classify_terminal_program(self.agent.row) == "agent"

    @property
    def caption(self) -> str:
        """How a dialog or a message refers to it: `“Rate limiter”`, `Codex in shop` or `shop/search`."""
        machine = f" on {self.project.machine}" * bool(self.project.machine)
        if self.label.title:
            return quote_title(self.label.title) + machine
        name = self.name.removesuffix(f"@{self.project.machine}")
        return f"{self.program} in {name}{machine}" if self.is_named_after_project else self.name


def quote_title(title: str) -> str:
    """Return a title for use in a sentence. A long one keeps its end too, because tasks often begin alike."""
    if len(title) > _CAPTION_CHARS + 2:
        head, tail = title[: _CAPTION_CHARS // 2 + 1], title[-_CAPTION_CHARS // 2 - 1 :]
        title = f"{head.rpartition(' ')[0] or head}…{tail.partition(' ')[2] or tail}"
    return f"“{title}”"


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
    is_starting = _is_starting(agent, state, now)
    project, check = labels.find_project(agent, name, machine or label.machine), get_current_check(agent, now)
    stacked_on = find_unmerged_work(fleet).get(agent.work_folder) if fleet.git and agent.is_local else None
    is_at_rest = state in _AT_REST and why not in STOPPED_REASONS and not (is_starting or agent.planned)
    # NUL sorts first, which keeps a repository next to its worktrees. Within a project the name decides, because the
    # id can change when a session gets an address.
    group = f"{project.name.casefold()}\0{project.machine}\0{project.folder}\0"
    place = group + labels.get_name_before_disambiguation(fleet, agent).casefold().replace("/", "\0") + f"\0\0{name}"
    if why is AttentionReason.DONE and check and (check.held or check.state in _FAILURES):
        sort_key = (AgentListSection.NEEDS, _URGENCY[AttentionReason.ERROR], check.merge_order, place, identity)
    elif why is AttentionReason.DONE or (why is None and is_at_rest and stacked_on is not None):
        at = check.merge_order if check else (need and need.since) or 0.0
        section = AgentListSection.NEEDS if why else AgentListSection.UNMERGED
        sort_key = (section, _URGENCY[AttentionReason.DONE], 0.0, f"{group}{at:020.3f}{place}", identity)
    elif why is not None:
        sort_key = (AgentListSection.NEEDS, _URGENCY[why], (need and need.since) or 0.0, place, identity)
    elif agent.planned:
        sort_key = (AgentListSection.PLANNED, agent.planned.position, 0.0, place, identity)
    else:
        rank = 2 if state is State.YOU else -1 if state is State.LIMITED else int(not mark.pinned)
        is_busy = state in _BUSY or (is_starting and (agent.queue.due_prompts or (agent.row and agent.row.task)))
        sort_key = (AgentListSection.WORKING if is_busy else AgentListSection.QUIET, rank, 0.0, place, identity)
    follows = agent.planned.when.folder if agent.planned else stacked_on or ""
    has_result = is_at_rest and (check is not None or stacked_on is not None)
    return AgentListEntry(
        agent, label, state, why, mark, sort_key, machine, identity, is_starting, project, follows, has_result, check
    )


def _is_starting(agent: AgentView, state: State, now: float) -> bool:
    """Return whether a new agent has no status yet, or is idle only because its task has not reached it."""
    row, session, queue = agent.row, agent.session, agent.queue
    if state is not State.IDLE or not (row and row.task):
        return state is State.SILENT and agent.status(now).is_starting
    has_had_turn = session and (session.turn_started or session.answer)
    is_task_on_its_way = (queue.due_prompts and not queue.paused) or (
        not queue.prompts and agent.status(now).is_starting
    )
    return bool(is_task_on_its_way) and not has_had_turn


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
