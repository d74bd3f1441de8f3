"""Builds the overview: the sorted agent list, with each entry's label, state and section. No I/O.

Agents that need the user come first: questions and failures, oldest first, then finished turns. The other tasks follow
by their phases. They and the rest are sorted by project, so that entries do not move when their summary or age changes.
"""

import os
import re
from collections import Counter
from collections.abc import Iterable, Mapping, Sequence
from enum import IntEnum
from operator import attrgetter
from typing import NamedTuple

from sot_tui.base.plurals import pluralize
from sot_tui.base.records import Record
from sot_tui.fleet import labels
from sot_tui.fleet.checks.current import get_current_check, has_ended_with_question
from sot_tui.fleet.identity_cache import cache_last_result
from sot_tui.fleet.lifecycle.phases import Cause, Phase, TaskStatus
from sot_tui.fleet.lifecycle.status import get_task_status, is_phase_unknown
from sot_tui.fleet.machine_keys import prefix_key_with_machine
from sot_tui.fleet.roster import get_roster
from sot_tui.fleet.status.attention import AttentionReason, get_reason_agent_needs_user, is_snoozed
from sot_tui.fleet.status.stopped_agents import list_agents_with_same_expired_login
from sot_tui.fleet.status.unmerged import find_unmerged_work
from sot_tui.fleet.terminals import ACTIVE_PHASES, classify_terminal_program, get_terminal_program_name
from sot_tui.fleet.values.registry import RegistryReadStatus
from sot_tui.fleet.values.states import State
from sot_tui.git.checks.results import CheckState, WorkCheck
from sot_tui.git.decisions.values import Decision
lazy from sot_tui.fleet.agent_view import AgentView
lazy from sot_tui.fleet.user_marks import AgentAnnotations, UserMarks
lazy from sot_tui.fleet.values.fleet import Fleet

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
    AttentionReason.UNTOLD,
    AttentionReason.HELD,
    AttentionReason.STALLED,
)
"""The reasons that mean an agent cannot continue because something went wrong."""
_URGENCY = {
    AttentionReason.BLOCKED: 0,
    AttentionReason.PROPOSAL: 0,
    **dict.fromkeys(STOPPED_REASONS, 1),
    AttentionReason.FEEDBACK: 2,
    AttentionReason.DONE: 2,
    AttentionReason.DEAF: 3,
    AttentionReason.MAIL: 4,
}
"""The rank of each need among the agents that need the user. The lowest is listed first."""
_BUSY = (State.WORKING, State.WAITING)
_AT_REST = (State.DONE, State.IDLE, State.ENDED)
_CAN_BE_TAKEN_AS_IT_IS = (Cause.DEAD_END, Cause.NO_TURN, Cause.STOPPED_BY_USER, Cause.PAUSED_PROMPTS)
"""The reasons for which a task may stop short with work that the user can still review and accept."""
_MAX_QUOTED_CHARS = 40
"""A longer title is usually the user's task itself, which a sentence does not repeat."""
_QUOTED_START_CHARS = 20
_QUOTED_END_CHARS = 14
"""About how many characters are quoted from the start and the end of such a title."""


class AgentListSection(IntEnum):
    """A section of the agent list. The `is:` filter accepts both a section's label and its member name."""

    NEEDS = 0
    REVIEW = 1
    ACCEPTED = 2
    LANDING = 3
    WORKING = 4
    PLANNED = 5
    RUNNING = 6
    """Shells that run a command, such as a server. They are not agents, so nothing counts them as working."""
    QUIET = 7

    @property
    def label(self) -> str:
        """The section's name as shown to the user."""
        if self is AgentListSection.REVIEW:
            return Phase.TO_REVIEW.label
        return "inactive" if self is AgentListSection.QUIET else self.name.lower()


UNMERGED_SECTIONS = frozenset({AgentListSection.REVIEW, AgentListSection.ACCEPTED, AgentListSection.LANDING})
_SECTION_OF_PHASE = {
    Phase.TO_REVIEW: AgentListSection.REVIEW,
    Phase.ACCEPTED: AgentListSection.ACCEPTED,
    Phase.LANDING: AgentListSection.LANDING,
}
_NO_PROJECT = labels.Project("", "", "")


class SortKey(NamedTuple):
    """An entry's position in the agent list. The fields are compared in this order."""

    section: AgentListSection
    rank: int
    """The rank within the section."""
    since: float
    """A time, or 0 if it plays no part."""
    project: str
    """A text that orders by project."""
    identity: str


_UNSORTED = SortKey(AgentListSection.QUIET, 0, 0.0, "", "")
"""The sort key of an entry that is still being built. The real one is computed from the entry's other fields."""


class AgentListEntry(Record):
    """One line of the agent list: an agent or planned task, with all that is needed to sort and draw it."""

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
    """The entry is a finished task: at rest, with work that is checked or not merged yet."""
    check: WorkCheck | None = None
    """The check of the agent's last turn."""
    task_status: TaskStatus | None = None
    """The phase of the agent's task; None if the agent has no work that could land."""

    @property
    def awaits_decision(self) -> bool:
        """Whether it is a task whose move is the user's, and which they have not put aside or accepted as it is."""
        is_users_move = self.task_status is not None and self.task_status.phase in {Phase.NEEDS_YOU, Phase.TO_REVIEW}
        return is_users_move and self.sort_key.section <= AgentListSection.REVIEW

    @property
    def is_blocked(self) -> bool:
        """Whether it is a task that cannot land as it is."""
        return self.task_status is not None and self.task_status.is_blocked

    @property
    def is_offered(self) -> bool:
        """Whether it is a task whose merge waits on a server to be fetched."""
        return self.task_status is not None and self.task_status.cause is Cause.OFFERED

    @property
    def is_accepted_without_changes(self) -> bool:
        """Whether it is a task that is settled although nothing of it will land."""
        is_accepted = self.task_status is not None and self.task_status.phase is Phase.ACCEPTED
        return is_accepted and self.check is not None and self.check.state is CheckState.NO_CHANGES

    @property
    def has_page(self) -> bool:
        """Whether the entry's review opens with what was asked and answered, and leads on to the next task."""
        return self.has_result or self.awaits_decision

    @property
    def state_label(self) -> str:
        """The display name of the agent's state."""
        if self.agent.planned_task:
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
        return self.agent.planned_task.folder if self.agent.planned_task else self.agent.work_folder

    @property
    def short_name(self) -> str:
        """The agent's name without its project and machine, such as `search` for `shop/search@atlas`."""
        name = self.name.removesuffix(f"@{self.project.machine}")
        _, _, after_project = name.rpartition(f"{self.project.name}/")
        return after_project.removeprefix(f"{self.project.name}~")

    @property
    def is_side_shell(self) -> bool:
        return bool(self.agent.row and self.agent.row.beside)

    @property
    def _name_without_suffixes(self) -> str:
        """The name without its machine and what only makes it unique: `shop/shell` for `shop~2/shell~c633`."""
        return re.sub(r"~[^/]*", "", self.name.removesuffix(f"@{self.project.machine}"))

    @property
    def is_named_after_project(self) -> bool:
        """Whether the agent's name is just its project's, so that its program is the better thing to call it by."""
        # A name can have a machine after `@`, a suffix after `~`, and folders in front.
        without_machine, _, _ = self.name.partition("@")
        without_suffix, _, _ = without_machine.partition("~")
        return os.path.basename(without_suffix) == self.project.name and bool(self.label.agent or self.agent.row)

    @property
    def command_as_title(self) -> str:
        """The command under which a busy shell is listed. Empty for a shell that the user has named."""
        row = self.agent.row
        if row is None or not row.shell_command or self.label.title or self.label.agent:
            return ""
        return row.shell_command if row.beside or self.is_named_after_project else ""

    @property
    def title(self) -> str:
        """The entry's title, which leaves out its project."""
        if self.label.title:
            return self.label.title
        if self.command_as_title:
            return self.command_as_title
        if self.is_side_shell:
            _, _, after_project = self._name_without_suffixes.rpartition(f"{self.project.name}/")
            return after_project
        return self.program if self._is_called_by_program else self.short_name

    @property
    def _is_called_by_program(self) -> bool:
        # The list already names the project, and the number of a terminal in a shared folder says nothing.
        return self.is_named_after_project and (self.program_is_agent or self.short_name.isdigit())

    @property
    def is_stuck_retrying(self) -> bool:
        """Whether it needs the user because it has repeated a request for minutes. Its turn has not stopped."""
        return self.why is AttentionReason.STALLED and self.agent.evidence.is_retrying

    @property
    def program(self) -> str:
        return self.label.kind or labels.spell_agent_kind(get_terminal_program_name(self.agent.row))

    @property
    def program_is_agent(self) -> bool:
        return bool(self.label.agent) or classify_terminal_program(self.agent.row) == "agent"

    @property
    def caption(self) -> str:
        """How a dialog or a message refers to the agent: `“Rate limiter”`, `Codex (2) in shop`, `shop/search`."""
        machine = f" on {self.project.machine}" if self.project.machine else ""
        if self.label.title or self.command_as_title:
            return quote_title(self.title) + machine
        if self.is_side_shell:
            return f"shell in {self._name_without_suffixes.removesuffix('/shell')}{machine}"
        if not self.is_named_after_project:
            return self.name
        project, _, suffix = self.name.removesuffix(f"@{self.project.machine}").partition("~")
        # The suffix tells it from others in its project. The list shows it in brackets, too.
        program = self.program if suffix in {"", self.label.agent} else f"{self.program} ({suffix})"
        return f"{program} in {project}{machine}"

    @property
    def caption_in_folder(self) -> str:
        """The caption for a sentence that already says which folder is meant: `“Rate limiter”` or `Codex`."""
        if self.label.title:
            return self.caption
        return self.program if self._is_called_by_program and not self.machine else self.name


def quote_title(title: str) -> str:
    """Return a title for use in a sentence. A long one keeps its end too, because tasks often begin alike."""
    if len(title) > _MAX_QUOTED_CHARS:
        head = title[: _QUOTED_START_CHARS + 1]
        tail = title[-_QUOTED_END_CHARS - 1 :]
        # Leave out the words that the cuts went through, unless there are no others.
        head_words, _, _ = head.rpartition(" ")
        _, _, tail_words = tail.partition(" ")
        title = f"{head_words or head}…{tail_words or tail}"
    return f"“{title}”"


class AgentListSnapshot(Record):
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
    state = agent.status(now).state
    decided = _with_marked_acceptance(fleet, agent, mark) if mark.accepted else agent
    task = get_task_status(fleet, decided, now)
    phase = task.phase if task else None
    need = get_reason_agent_needs_user(fleet, decided, now)
    why = need.why if need else None
    # A task that ends with a question has a result to review, so it is listed with the other results.
    if has_ended_with_question(agent, now) and why is not AttentionReason.PROPOSAL:
        state = State.DONE if why else State.IDLE
        why = AttentionReason.DONE if why else None
    if state is State.DONE and is_phase_unknown(fleet, agent):  # its check may have failed
        state = State.SILENT
        why = None
    if why is AttentionReason.DONE and task and (phase is Phase.CHECKING or task.cause is Cause.MERGE):
        why = None  # it is the user's move once the check or the merge has a result
    # An agent that the user has marked as unseen is listed as finished again.
    is_quiet = why is None and state not in _BUSY
    if mark.unseen and is_quiet and not is_snoozed(agent):
        state = State.DONE
        why = AttentionReason.DONE
    full_name = f"{name}@{machine}" if machine else name
    label = labels.build_agent_label_from_unique_name(agent, full_name, mark.name)
    is_starting = _is_starting(agent, state, now)
    project = labels.find_project(agent, name, machine or label.machine)
    check = get_current_check(agent, now)
    stacked_on = find_unmerged_work(fleet).get(agent.work_folder) if fleet.git and agent.is_local else None
    follows = agent.planned_task.when.folder if agent.planned_task else (stacked_on or "")
    # A decision binds the work also once its agent has gone offline, so the user must still be able to change it.
    is_left_with_decision = state is State.STALE and agent.decision is not None
    can_have_result = not is_starting and why is not AttentionReason.CRASHED
    entry = AgentListEntry(
        agent=agent,
        label=label,
        state=state,
        why=why,
        mark=mark,
        sort_key=_UNSORTED,
        machine=machine,
        identity=identity,
        is_starting=is_starting,
        project=project,
        follows=follows,
        has_result=can_have_result and _has_result(task, State.ENDED if is_left_with_decision else state, check),
        check=check,
        task_status=task,
    )
    needed_since = need.since if need and need.since else 0.0
    return entry.replace(sort_key=_build_sort_key(fleet, entry, name, needed_since, now))


def _build_sort_key(fleet: Fleet, entry: AgentListEntry, name: str, needed_since: float, now: float) -> SortKey:
    """Return an entry's position in the list. `name` is the agent's unique name on its own machine."""
    agent = entry.agent
    why = entry.why
    task = entry.task_status
    check = entry.check
    phase = task.phase if task else None
    has_open_result = entry.has_result and not entry.is_accepted_without_changes
    result_section = _find_section_of_result(agent, phase, why) if has_open_result else None
    # NUL sorts first, which keeps a repository next to its worktrees. Within a project the name decides, because the
    # id can change when a session gets an address.
    project = entry.project
    by_project = f"{project.name.casefold()}\0{project.machine}\0{project.folder}\0"
    name_parts = labels.get_name_before_disambiguation(fleet, agent).casefold().replace("/", "\0")
    by_name = f"{by_project}{name_parts}\0\0{name}"

    # A finished task that still needs the user sorts with the questions if it asks one, or else with the failures.
    if why is AttentionReason.DONE and task and phase is Phase.NEEDS_YOU:
        sorts_as = AttentionReason.BLOCKED if task.cause is Cause.QUESTION else AttentionReason.ERROR
        merge_order = check.merge_order if check else 0.0
        return SortKey(AgentListSection.NEEDS, _URGENCY[sorts_as], merge_order, by_name, entry.identity)
    if result_section or why is AttentionReason.DONE:
        # Looking at a finished task ends its need. So the need's time must not order it, or it would move when viewed.
        finished_at = 0.0 if result_section else needed_since
        order_time = check.merge_order if check else finished_at
        # The time is padded into the text, so that it orders the work within each project.
        by_time = f"{by_project}{order_time:020.3f}{by_name}"
        section = result_section or AgentListSection.NEEDS
        return SortKey(section, _URGENCY[AttentionReason.DONE], 0.0, by_time, entry.identity)
    if why is not None:
        return SortKey(AgentListSection.NEEDS, _URGENCY[why], needed_since, by_name, entry.identity)
    # Of the agents that share an expired login, only one needs the user. The others are listed after that one.
    if login_need := _find_need_of_shared_login(fleet, agent, now):
        failed_at = agent.status(now).since or 0.0
        return SortKey(AgentListSection.NEEDS, _URGENCY[login_need], failed_at, by_name, entry.identity)
    if agent.planned_task:
        return SortKey(AgentListSection.PLANNED, agent.planned_task.position, 0.0, by_name, entry.identity)
    rank = _rank_within_section(entry.state, is_pinned=entry.mark.pinned)
    if _is_busy(entry):
        section = AgentListSection.WORKING
    else:
        section = AgentListSection.RUNNING if _runs_command(entry) else AgentListSection.QUIET
    return SortKey(section, rank, 0.0, by_name, entry.identity)


@cache_last_result
def count_busy_agents(overview: AgentListSnapshot) -> tuple[str, ...]:
    """Count the lines under "Working" by what they do, as in `3 working`, `5 checking` and `1 waiting`."""
    busy = (entry for entry in overview.entries.values() if entry.sort_key.section is AgentListSection.WORKING)
    counts = Counter(map(_name_occupation, busy))
    return tuple(f"{counts[word]} {word}" for word in ("working", "checking", "waiting") if counts[word])


def _name_occupation(entry: AgentListEntry) -> str:
    task = entry.task_status
    if task and task.phase is Phase.CHECKING:
        return "checking"
    is_waiting = task.is_waiting if task else entry.state is State.WAITING
    return "waiting" if is_waiting else "working"


def _is_busy(entry: AgentListEntry) -> bool:
    """Return whether an agent is working, is being checked, or has just started and is about to get a task."""
    if entry.task_status and entry.task_status.phase in {Phase.WORKING, Phase.CHECKING}:
        return True
    if entry.state in _BUSY and not entry.has_result:
        return True
    if not entry.is_starting:
        return False
    row = entry.agent.row
    was_started_with_task = bool(row and row.task_first_line)
    return was_started_with_task or bool(entry.agent.queue.due_prompts)


def _runs_command(entry: AgentListEntry) -> bool:
    row = entry.agent.row
    if entry.state is not State.SHELL or row is None or row.phase not in ACTIVE_PHASES:
        return False
    return bool(row.shell_command or row.foreground_program)


def _find_need_of_shared_login(fleet: Fleet, agent: AgentView, now: float) -> AttentionReason | None:
    """Return the need of the agent that reports this agent's expired login, or None if either of them is snoozed."""
    if not agent.status(now).is_logged_out or is_snoozed(agent):
        return None
    reporting_agent = list_agents_with_same_expired_login(fleet, agent, now)[0]
    need = get_reason_agent_needs_user(fleet, reporting_agent, now)
    return need.why if need else None


def _find_section_of_result(
    agent: AgentView, phase: Phase | None, why: AttentionReason | None
) -> AgentListSection | None:
    """Return the section that a finished task has by its phase, or None if its agent's state decides."""
    if why not in {None, AttentionReason.DONE}:  # a question or a failure comes before the phase
        return None
    if why and phase is Phase.LANDING:
        return None
    if phase is Phase.NEEDS_YOU:
        # If the agent has no need and is not snoozed, the user stopped the task, and may take its work as it is.
        return None if why or is_snoozed(agent) else AgentListSection.REVIEW
    return _SECTION_OF_PHASE.get(phase) if phase else None


def _with_marked_acceptance(fleet: Fleet, agent: AgentView, mark: AgentAnnotations) -> AgentView:
    """Return an agent with the acceptance that this dashboard holds for it, until its engine has stored that."""
    git = fleet.git.get(agent.work_folder)
    version = mark.accepted if git and git.has_work_version(mark.accepted) else ""
    always = float("inf")  # a mark has no time
    return agent.replace(decision=Decision(mark.accepted, decided_at=always, version=version, read_at=always))


def _has_result(task: TaskStatus | None, state: State, check: WorkCheck | None) -> bool:
    """Return whether an agent is at rest with work to review. Work that stopped short may be taken as it is."""
    if task is None:
        return check is not None and state in _AT_REST
    is_over = task.is_finished or task.phase is Phase.CHECKING or task.cause in _CAN_BE_TAKEN_AS_IT_IS
    return is_over and (state in _AT_REST or state is State.WAITING)


def _rank_within_section(state: State, *, is_pinned: bool) -> int:
    """Rank an agent that does not need the user: limited ones first, then pinned ones, and the user's inbox last."""
    if state is State.YOU:
        return 2
    if state is State.LIMITED:
        return -1
    return 0 if is_pinned else 1


def _is_starting(agent: AgentView, state: State, now: float) -> bool:
    """Return whether a new agent has no status yet, or is idle only because its task has not reached it."""
    row = agent.row
    session = agent.session
    queue = agent.queue
    is_idle_with_task = state is State.IDLE and bool(row and row.task_first_line)
    if not is_idle_with_task:
        return state is State.SILENT and agent.status(now).is_starting
    if session and (session.turn_started or session.answer):  # it has begun a turn, so the task has reached it
        return False
    if queue.prompts:
        return bool(queue.due_prompts) and not queue.pause_reason
    if agent.check and agent.check.turn_ended_at:  # without a conversation, only this tells of a finished turn
        return False
    return agent.status(now).is_starting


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
            is_quiet_user_inbox = entry.state is State.YOU and not entry.why
            if not entry.agent.is_local or is_quiet_user_inbox:
                continue
            # With a shared registry, the local list has the agent too. With no terminal here, its id is its address.
            duplicate = local.entries.get(entry.agent.address)
            if duplicate and _runs_on_remote_host(duplicate, fleet.host):
                entries.pop(duplicate.identity, None)
            since = entry.sort_key.since
            if since:  # 0 means that the time plays no part in the order
                since += clock_offset
            sort_key = entry.sort_key._replace(since=since, identity=entry.identity)
            entries[entry.identity] = entry.replace(sort_key=sort_key)
    ordered = sorted(entries.values(), key=lambda entry: entry.sort_key)
    return AgentListSnapshot({entry.identity: entry for entry in ordered}, count_agents_needing_user(ordered))


def _runs_on_remote_host(entry: AgentListEntry, host: str) -> bool:
    return bool(entry.label.machine) and entry.agent.host.lower() == host.lower()


def count_agents_needing_user(entries: Iterable[AgentListEntry]) -> int:
    return sum(1 for entry in entries if entry.why and entry.why is not AttentionReason.MAIL)


def describe_why_user_is_needed(why: AttentionReason) -> str:
    return "it has finished" if why is AttentionReason.DONE else why.value


def format_waiting_agent_count(count: int) -> str:
    """Format the number of agents waiting for the user as "2 need you", or "Nobody needs you"."""
    if not count:
        return "Nobody needs you"
    return pluralize(count, "needs you", "need you")


def format_window_title(
    fleet: Fleet, overview: AgentListSnapshot, unseen_machines: Sequence[str] = (), messages: int = 0
) -> str:
    """Return the terminal window's title, such as `sot atlas: 2 need you, 1 message, 3 working`.

    `unseen_machines` are phrases to add to the title, about machines whose agents' states are unknown.
    """
    reading = fleet.registry.status
    phrases = [*unseen_machines]
    if reading is RegistryReadStatus.UNREADABLE:
        phrases.insert(0, "the address book cannot be read")
    entries = overview.entries.values()
    sections = Counter(entry.sort_key.section for entry in entries)
    # As in the top bar, a task that is listed under its phase is not counted again as a need.
    needs_listed_by_phase = sum(1 for entry in entries if entry.why and entry.sort_key.section in UNMERGED_SECTIONS)
    needs = overview.needs - needs_listed_by_phase
    if sections[AgentListSection.REVIEW]:
        phrases.append(f"{sections[AgentListSection.REVIEW]} {AgentListSection.REVIEW.label}")
    # "Nobody needs you" is only said if nothing waits for a review, and the state of every agent is known.
    has_nothing_to_report = not phrases and not overview.needs
    is_all_clear = has_nothing_to_report and reading is not RegistryReadStatus.NOT_YET
    if needs or is_all_clear:
        phrases.insert(0, format_waiting_agent_count(needs).lower())
    if messages:
        phrases.append(pluralize(messages, "message"))
    phrases += count_busy_agents(overview)
    title = f"sot {fleet.host}".rstrip()
    status = ", ".join(phrases)
    return f"{title}: {status}" if status else title
