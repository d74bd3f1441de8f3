"""Defines `Fleet` and its parts: an immutable snapshot of the agent registry, inboxes, terminals and sessions."""

from __future__ import annotations

from enum import Enum
from types import MappingProxyType

from sot_tui.agents.report import NO_REPORT, StatusReport
from sot_tui.agents.sessions.handle_links import HandleSessionLink  # noqa: TC001  (as below)
from sot_tui.agents.sessions.session import Session  # noqa: TC001  (decoding a fleet uses its annotations)
from sot_tui.base.clock import is_last_seen_recent
from sot_tui.base.git.check import WorkCheck  # noqa: TC001  (as above)
from sot_tui.base.git.decisions import Decision  # noqa: TC001  (as above)
from sot_tui.base.git.offers import Offer  # noqa: TC001  (as above)
from sot_tui.base.git.status import GitStatus  # noqa: TC001  (as above)
from sot_tui.base.git.turn_mark import TurnMark  # noqa: TC001  (decoding uses it)
from sot_tui.base.json_values import json_keys, none_as_zero
from sot_tui.base.light_typing import TYPE_CHECKING, NamedTuple
from sot_tui.comm.registry import LIVE_SECS
from sot_tui.fleet.lifecycle.records import MissingFolder, StartedTask  # noqa: TC001  (as above)
from sot_tui.fleet.merges import MergedTask, MergeQueueEntry  # noqa: TC001  (as above)
from sot_tui.fleet.planned.conditions import NOW, StartCondition
from sot_tui.fleet.planned.proposals import Proposal  # noqa: TC001  (as above)
from sot_tui.fleet.planned.values import PlannedTask  # noqa: TC001  (as above)
from sot_tui.fleet.status.reviews import AgentReview  # noqa: TC001  (as above)
from sot_tui.fleet.turns.values import AgentTurn  # noqa: TC001  (as above)
from sot_tui.pulls.values import PullRequestStatus  # noqa: TC001  (as above)

if TYPE_CHECKING:
    from collections.abc import Iterable, Mapping

DOUBT_SECS = 300
"""The default age at which a `working` state becomes uncertain. A running turn sends a heartbeat about once a minute.
"""

HOOK = "hook"
SERVER = "server"
KEYS = "keys"
"""The answer channels: a waiting hook, the agent's server, or keys pressed in its terminal."""
MAIL = "mail"
"""The answer channel, and the evidence source, of a question sent with `sot-tui ask`."""

CONTINUE_PROMPT = "continue"
"""What an agent is sent to go on with a turn that was stopped."""

STUCK_LOCK_SECS = 2.0
"""A registry lock held for longer than this is reported to the user."""


class State(Enum):
    """An agent's state. The value is the word that is displayed."""

    BLOCKED = "blocked"
    """A dialog or question is waiting for the user."""
    ERROR = "error"
    """The last turn failed."""
    LIMITED = "limited"
    """The plan's usage limit stopped the turn."""
    INTERRUPTED = "interrupted"
    """A reboot or a killed terminal interrupted the turn. The agent was restarted but has not continued."""
    DONE = "done"
    """A turn that the user started has finished and has not been viewed."""
    WORKING = "working"
    WAITING = "waiting"
    """The session is waiting for something other than the user."""
    IDLE = "idle"
    """The session or its registry facts report no activity."""
    SHELL = "shell"
    """No agent: a shell at its prompt, or a program that reports nothing."""
    ELSEWHERE = "elsewhere"
    """A session in a container or on another machine, known only from its file."""
    SILENT = "no signal"
    """There is no evidence of any state."""
    YOU = "you"
    """The user's own handle, which has no session or work state."""
    ENDED = "ended"
    """The process has exited. Its row, if any, remains."""
    STALE = "stale"
    """No heartbeat for ten minutes, so messages to this handle are refused."""

    __hash__ = object.__hash__  # Enum.__hash__ is slow Python code, and this is called several times per agent


BETWEEN_TURNS = frozenset({State.DONE, State.IDLE, State.WAITING, State.ENDED, State.SILENT})


@json_keys(turn_started_by="by", is_done="done", is_malformed="malformed")
class RegistryEntry(NamedTuple):
    """The displayed fields of one registry entry, which is one part of an `AgentView`. All strings are untrusted."""

    handle: str
    host: str = ""
    """The declared host name of the agent's machine; may be empty."""
    workspace_id: str = ""
    """The id of the agent's row; empty outside a row."""
    repo: str = ""
    root: str = ""
    expertise: tuple[str, ...] = ()
    """The topics that the agent offers to answer questions about."""
    status: str = ""
    """The lifecycle status, `idle` or `spawning`."""
    state: State | None = None
    """The recorded work state, or else the one derived from the facts; None if the entry has neither."""
    summary: str = ""
    fact: str = ""
    """The fact that determined the state: `dialog`, `question`, `floor`, `waiting`, `done`, or empty."""
    turn_started_by: str = ""
    """Who started the running turn, `user` or `machine`; empty when none runs."""
    is_done: bool = False
    """Whether the `is_done` fact is set, regardless of the state."""
    joined: str = ""
    last_seen: str = ""
    status_at: str = ""
    is_malformed: bool = False
    """The registry's value for this handle is not a JSON object."""
    label: str = ""
    """Always empty. The field is part of the released window protocol."""
    question: str | None = None
    """`question` and `waiting` are facts that outlast a turn, regardless of the state; None if unset."""
    waiting: str | None = None
    note: str = ""


@json_keys(
    end_reason="ended",
    start_error="error",
    has_crashed="crashed",
    foreground_program="running",
    foreground_agent="runs",
    interrupted_at="interrupted",
    started_at="started",
    task_first_line="task",
    screen_report="screen",
)
@none_as_zero("since", "interrupted_at", "started_at")
class RowSnapshot(NamedTuple):
    """A snapshot of one row (a terminal managed by the local daemon), for display."""

    id: str
    slug: str
    label: str
    root: str
    agent: str
    """The agent's key, `none` for a shell, or the name of the row's command."""
    phase: str
    """The run's lifecycle phase, as named in the wire protocol."""
    handle: str = ""
    """Empty if the row has no handle."""
    end_reason: str = ""
    """How the last run ended; empty while running."""
    start_error: str = ""
    """Why the last start failed."""
    has_crashed: bool = False
    """The run failed without having been asked to stop."""
    since: float | None = None
    """When the run ended, or when the `foreground_program` program started; None if unknown."""
    foreground_program: str | None = None
    """The foreground program's name if it is not an agent; empty for a shell at its prompt."""
    report: StatusReport = NO_REPORT
    """The status that the program has reported to the terminal."""
    screen_report: StatusReport = NO_REPORT
    """The status read from the screen: a dialog, or hints from an agent that sends no reports.

    Has no source until read.
    """
    folder: str = ""
    """The agent's working directory, if it is a subfolder of the root."""
    beside: str = ""
    """For a side shell, the id of its agent's row, or the folder of a session that has no row."""
    is_agent: bool = False
    """The row was started as an agent, not as a shell or command."""
    foreground_agent: str = ""
    """The key of the foreground agent, even if the user started it from a shell; empty if there is none."""
    interrupted_at: float | None = None
    """The start time of a turn that was interrupted when the run ended; None if there is none."""
    started_at: float | None = None
    """When the program in the terminal was last started; None if unknown."""
    task_first_line: str = ""
    """The first line of the task that it was started with."""
    title: str = ""
    """The user's own title for that task, if it came from a list."""
    stop_reason: str = ""
    """Why we stopped the agent's turn, at `interrupted_at`; empty if we did not."""
    last_session: Session | None = None
    """The agent's session as it was, if we stopped the agent because its task is finished."""
    is_unchecked: bool = False
    """A new engine has yet to learn whether its program runs. Until then its phase is `stopped`."""
    takes_task: bool = False
    is_woken: bool = False
    """These two follow from the agent's definition, which only its own machine has (`agents/abilities.py`)."""
    loads_conversation: bool = False
    """As in `Row`."""
    answer_end: str = ""
    """As in `Session`, but read from the screen of an agent that is defined by a file."""
    was_prompted: bool = False
    """Such an agent was seen in a turn that mail did not begin, so no earlier ending counts."""
    is_shared: bool = False
    """As in `Row`."""
    shell_command: str = ""
    """What a shell runs, also in its background, such as `npm run dev`. It may hold secrets, so it is never pushed."""
    created_at: float | None = None
    """When the terminal was made; None from an older engine."""

    @property
    def run_stamp(self) -> float:
        """Tells this run of the program from the others. Runs whose start is unknown share one stamp."""
        return self.started_at or 0.0

    def was_started_after(self, moment: float) -> bool:
        return self.started_at is not None and self.started_at > moment


class FormatWarning(NamedTuple):
    """Tells the user that we do not understand an agent's screen or log, with its version and the tested one."""

    text: str
    is_about_log: bool = False


class Continuation(NamedTuple):
    """Marks a queued "continue" for a stopped turn. It lapses if the agent goes on without it."""

    at: float = 0.0
    session: str = ""
    retry: int = 0
    """Counts from 1 after an error; 0 if it waits for a limit's reset."""
    max_retries: int = 0
    stopped_turn: TurnMark | None = None


@json_keys(is_sending="sending")
class QueuedPrompt(NamedTuple):
    """A prompt from the user that has not been delivered to its agent yet."""

    id: str
    text: str
    queued_at: float = 0.0
    is_sending: bool = False
    """Delivery has begun, so it can no longer be changed."""
    when: StartCondition = NOW
    is_first_task: bool = False
    """It is the task that the agent was started with."""


@json_keys(stuck_agent_key="stuck_line", pause_reason="paused", wait_reason="waiting")
class PromptQueue(NamedTuple):
    """The prompts queued for one agent, in delivery order."""

    prompts: tuple[QueuedPrompt, ...] = ()
    pause_reason: str = ""
    """Why nothing is sent until the user acts, such as "you pressed Esc"; empty if the queue runs."""
    wait_reason: str = ""
    """What delays the next prompt although the agent is idle, such as a draft in its input box."""
    stuck_agent_key: str = ""
    """The agent's `wire_key` if a prompt could not be delivered and the user must act."""
    continuation: Continuation | None = None
    """Set if a "continue" is queued, and no pause holds it."""

    @property
    def holds_only_first_task(self) -> bool:
        """Whether nothing waits but the task that the agent was started with, which the user never chose to queue."""
        return len(self.prompts) == 1 and self.prompts[0].is_first_task

    @property
    def due_prompts(self) -> tuple[QueuedPrompt, ...]:
        """The prompts that do not wait for a start condition."""
        return tuple(prompt for prompt in self.prompts if not prompt.when.kind)


NO_QUEUE = PromptQueue()


@json_keys(channel="door", is_multi_select="several", free_text_meaning="words")
class PendingAgentRequest(NamedTuple):
    """A permission request or question that awaits the user's answer. All strings except the id are untrusted."""

    id: str
    session: str
    """The session id; the row id for an on-screen dialog; the sender's handle for mail."""
    channel: str
    """The channel through which the request is answered."""
    since: float
    kind: str
    title: str
    lines: tuple[str, ...]
    """The full text."""
    options: tuple[str, ...]
    free_text_meaning: str = ""
    """The meaning of a free-text answer; empty if free text is not accepted."""
    is_multi_select: bool = False
    """More than one option may be chosen."""
    asker: str = ""
    """The sub-agent that asks; empty for the session itself."""
    effects: tuple[str, ...] = ()
    """The effect of each option (`agents/channels/effects.py`); empty where only the labels are known."""
    body_format: str = ""
    """`diff` or `markdown` if the lines from `body_start` on are in that format."""
    body_start: int = 0
    action: str = ""
    """The action to permit: `command`, `edit` or `read`; empty for anything else."""
    command: str = ""
    """The shell command of the action `command`, exactly as it would run."""
    paths: tuple[str, ...] = ()
    """Every file that the action `edit` or `read` touches."""
    folder: str = ""
    """The working directory of the action; empty if unknown."""
    escalates: bool = False
    """The request also asks for extra privileges, such as running outside the agent's sandbox."""
    pid: int = 0
    """The agent's pid, to distinguish two terminals with the same conversation; 0 if either may show the request."""


class MailCountStatus(Enum):
    """Whether counting an inbox's unread mail succeeded."""

    UNKNOWN = "not counted yet"
    COUNTED = "counted"
    BUSY = "the inbox is being written"
    FAULT = "could not be counted"


class PeerQuestion(NamedTuple):
    """A question from the address `asker` to the agent `to` that has had no reply yet. Its title is untrusted."""

    id: str
    asker: str
    to: str
    title: str
    since: float


@json_keys(count_status="trust", error="words")
class InboxSummary(NamedTuple):
    """The message counts and open questions of one inbox.

    `count_status` says whether the last count succeeded, and so whether the numbers are current.
    """

    count_status: MailCountStatus = MailCountStatus.UNKNOWN
    unread: int = 0
    """Lines past the cursor that are addressed to the handle by someone else; the last good number when not COUNTED."""
    oldest: str = ""
    """The sender's timestamp on the oldest unread message; empty if none or unknown."""
    error: str = ""
    """Why counting failed; empty otherwise."""
    total: int = 0
    """Complete lines in the inbox, for any recipient; the last good number when not COUNTED."""
    waiting: int = 0
    """Messages to the user that a poll has listed but the user has not opened; 0 for other handles."""
    waiting_since: str = ""
    """The timestamp of the oldest `waiting` message. Without any, that of the oldest news, if `oldest` may not be."""
    questions: tuple[PendingAgentRequest, ...] = ()
    """The open questions to the user, oldest first; empty for other handles."""
    not_news: int = 0
    """How many of the unread and waiting messages were opened, or are questions that are answered or shown as needs."""
    asked: tuple[PeerQuestion, ...] = ()
    """The open questions to an agent, oldest first; empty for the user."""
    newest_at: float = 0.0
    """When an agent's newest unread message was sent; 0 from an engine that does not resume tasks for mail."""

    @property
    def unseen_count(self) -> int:
        """The number of messages that the recipient has not seen, including those listed by `poll` but not opened."""
        return max(0, self.unread + self.waiting - self.not_news)

    @property
    def oldest_unseen_at(self) -> str:
        """The timestamp of the oldest message that the recipient has not seen.

        Messages that `poll` has listed but that were not opened count too, and are always older than the unread ones.
        """
        return self.waiting_since or self.oldest


class RegistryReadStatus(Enum):
    """The outcome of the last attempt to read the registry."""

    NOT_YET = "not read yet"
    PRESENT = "read"
    UNREADABLE = "unreadable"


@json_keys(status="reading", error="why")
class RegistryReadResult(NamedTuple):
    """Whether the registry could be read, and its protocol version."""

    status: RegistryReadStatus = RegistryReadStatus.NOT_YET
    read_at: float | None = None
    """The time of the last successful read, from which the fleet's agents date."""
    missing: bool = False
    error: str = ""
    """The read error; empty while reads succeed."""
    version: object = None
    """The registry's `protocol_version`, or None if it has none."""
    no_home: bool = False
    """The comm home does not exist."""


class RegistryLockPhase(Enum):
    """The condition of the registry lock file."""

    UNKNOWN = "not looked at yet"
    FREE = "free"
    HELD = "held"
    """The lock file identifies its holder."""
    OLDER_VERSION = "held by an older version"
    UNPARSABLE = "a record that names no holder"
    UNREADABLE = "could not be read"


@json_keys(inspection_count="looks", inspected_at="looked_at")
class RegistryLockState(NamedTuple):
    """The registry lock as last inspected. Inspecting neither takes the lock nor writes anything."""

    phase: RegistryLockPhase = RegistryLockPhase.UNKNOWN
    record: str = ""
    """The lock file's single line, verbatim."""
    holder: str = ""
    """`<host> pid <pid> start <tick>`; empty when no record names one."""
    age_s: float = 0.0
    """Seconds held at `inspected_at`: the larger of the file's age and the time we have observed it."""
    dead: bool = False
    """This machine has proved the holder dead. Recover is only offered in that case."""
    verdict: str = ""
    """A description of the evidence that the holder is alive or dead."""
    recovery: str = ""
    """The next step, word for word as the FAILED line gives it; empty when the lock is free."""
    inspection_count: int = 0
    """The number of consecutive inspections that found this same record."""
    first_mono: float = 0.0
    """The monotonic time of the first of those inspections."""
    inspected_at: float = 0.0

    def held_seconds(self, now: float) -> float:
        return max(self.age_s, self.age_s + now - self.inspected_at)

    @property
    def status_label(self) -> str:
        """The word to display for a registry lock that exists: "held", or "unreadable" if its file cannot be read."""
        return "unreadable" if self.phase is RegistryLockPhase.UNREADABLE else "held"

    @property
    def is_stuck(self) -> bool:
        """Whether the lock has been held for two seconds or more.

        False until it has been inspected twice, because a single inspection may coincide with a brief write.
        """
        return (
            self.phase not in {RegistryLockPhase.UNKNOWN, RegistryLockPhase.FREE}
            and self.inspection_count > 1
            and self.age_s >= STUCK_LOCK_SECS
        )


def update_lock_state_from_inspection(
    previous: RegistryLockState, current: RegistryLockState, mono: float
) -> RegistryLockState:
    """Return the registry lock's state after a new inspection, with its age and inspection count updated.

    `current` is the new inspection, made at monotonic time `mono`. The count restarts if the lock has changed.
    """
    if current.phase is RegistryLockPhase.FREE:
        return current
    if (current.phase, current.record) != (previous.phase, previous.record):
        return current._replace(inspection_count=1, first_mono=mono)
    # The file's age depends on the file server's clock, while the observed time uses our own.
    age = max(current.age_s, mono - previous.first_mono)
    return current._replace(inspection_count=previous.inspection_count + 1, first_mono=previous.first_mono, age_s=age)


class RegistryLockRemoval(NamedTuple):
    """Records that the registry lock of a dead process was removed, and by whom."""

    record: str
    """The removed lock's `RegistryLockState.record`."""
    by: str
    """The text after "cleared by": you, sot-tui, another process (HOST pid N), or hand."""
    at: float


@json_keys(message="sentence", service="duty")
class ServiceFailure(NamedTuple):
    """An ongoing failure of one of the engine's services."""

    service: str
    message: str
    since: float


class AgentStateWhenSnoozed(NamedTuple):
    """An agent's state and mail when the user snoozed it. The snooze lasts while they are unchanged."""

    state: str = ""
    """The recorded work state; empty when the entry names none."""
    status_at: str = ""
    unread: int = 0
    oldest: str = ""
    """The timestamp of the oldest unread message, so that the same number of new messages ends the snooze."""


class MailNoticeFailure(NamedTuple):
    """Why an agent with unread mail has not been notified of it, and since when."""

    reason: str
    since: float
    """Seconds since the epoch."""


class EngineRole(Enum):
    """Whether an engine runs the services that write to the comm home, or only reads."""

    HOST = "host"
    """Runs the services: sends the operator's heartbeat, polls, files messages and clears flags."""
    VIEWER = "viewer"
    """Only reads while another dashboard runs the services, and takes over when that one exits."""
    READ_ONLY = "read-only"
    """Only reads, and never takes over."""


@none_as_zero("since", "until")
class Absence(NamedTuple):
    """A time in which the user was away. `since` is None if no absence is known, and `until` while it lasts."""

    since: float | None = None
    until: float | None = None

    def began_by(self, moment: float | None) -> bool:
        """Return whether it had begun at that time, which may have been stored in whole seconds."""
        return self.since is None or (moment is not None and moment >= int(self.since))

    def ended_before(self, moment: float | None) -> bool:
        return self.until is not None and moment is not None and self.until < moment


@json_keys(
    role="stance",
    read_only_reason="stance_why",
    mail_notice_failures="unwoken",
    last_lock_removal="lock_cleared",
    service_failures="faults",
    snoozes="aside",
    event_count="events",
    registry_entries="agents",
    planned_tasks="planned",
    allowed_request_ids="allowed",
    session_links="links",
    is_away="away",
)
class Fleet(NamedTuple):
    """An immutable snapshot of everything the dashboard shows. `engine.fleet_events` builds each new revision."""

    home: str = ""
    """Path of the comm home."""
    host: str = ""
    """The declared host name of this machine."""
    operator: str = ""
    """The user's own handle; empty if they have none."""
    revision: int = 0
    registry_entries: Mapping[str, RegistryEntry] = MappingProxyType({})
    """The entries from the last successful registry read, sorted by handle."""
    mail: Mapping[str, InboxSummary] = MappingProxyType({})
    registry: RegistryReadResult = RegistryReadResult()
    lock: RegistryLockState = RegistryLockState()
    service_failures: tuple[ServiceFailure, ...] = ()
    live_secs: float = LIVE_SECS
    doubt_secs: float = DOUBT_SECS
    snoozes: Mapping[str, AgentStateWhenSnoozed] = MappingProxyType({})
    """The snoozes, by handle. Each applies only while the agent's state and mail are unchanged."""
    role: EngineRole = EngineRole.HOST
    read_only_reason: str = ""
    """Why this engine does not write, in one sentence; empty for the host."""
    waiting_for: str = ""
    """Set by a window while its engine does not answer, so all else may be old. It says what the window waits for."""
    event_count: int = 0
    rows: Mapping[str, RowSnapshot] = MappingProxyType({})
    """The local daemon's terminals by id, sorted by slug. The protocol calls a terminal a row."""
    mail_notice_failures: Mapping[str, MailNoticeFailure] = MappingProxyType({})
    """Why an agent has not been told of its unread mail, by handle."""
    stalled_mail: Mapping[str, MailNoticeFailure] = MappingProxyType({})
    """Why an idle agent will not learn of its unread mail unless the user acts, by handle."""
    sessions: Mapping[str, Session] = MappingProxyType({})
    """The sessions discovered on this machine, by the id of the agent that each belongs to."""
    session_links: Mapping[str, HandleSessionLink] = MappingProxyType({})
    """The session and process linked to each handle."""
    requests: Mapping[str, PendingAgentRequest] = MappingProxyType({})
    """Pending requests by id, oldest first."""
    is_away: bool = False
    """Away mode is on, so hooks that hide their dialog wait for an answer from the dashboard."""
    last_lock_removal: RegistryLockRemoval | None = None
    """Who cleared the last dead lock that this engine saw."""
    queues: Mapping[str, PromptQueue] = MappingProxyType({})
    """The non-empty prompt queues, by `AgentView.queue_key`."""
    merges: Mapping[str, MergeQueueEntry] = MappingProxyType({})
    """The waiting, running and recently finished merges by id, in queue order."""
    git: Mapping[str, GitStatus] = MappingProxyType({})
    """The git status of the folders of this machine's agents. Empty while no dashboard is open."""
    pull_requests: Mapping[str, PullRequestStatus] = MappingProxyType({})
    """The pull requests of this machine's agents, by the agent's folder."""
    user_home: str = ""
    """The user's home folder on this machine, which `~` stands for; empty if unknown."""
    address_host: str = ""
    """The host name that ends this machine's generated addresses. Unlike `host`, it ignores `SOT_SELF_HOST`."""
    planned_tasks: Mapping[str, PlannedTask] = MappingProxyType({})
    """The tasks that wait to start, by id."""
    checks: Mapping[str, WorkCheck] = MappingProxyType({})
    """The checks by `AgentView.id`. One may be from an earlier turn, so read it with `get_current_check`."""
    hand_overs: Mapping[str, str] = MappingProxyType({})
    """The successor's key for each terminal whose agent is being replaced."""
    reviews: Mapping[str, AgentReview] = MappingProxyType({})
    """The reviews that were requested from agents, by work folder."""
    absence: Absence = Absence()
    merged_tasks: Mapping[str, MergedTask] = MappingProxyType({})
    """The tasks that were merged and removed, by the id that their agent had."""
    allowed_request_ids: tuple[str, ...] = ()
    """The ids of the requests that the user has allowed, and whose agents wait for a place."""
    started_tasks: Mapping[str, StartedTask] = MappingProxyType({})
    """The planned tasks that have an agent, by that agent's id."""
    decisions: Mapping[str, Decision] = MappingProxyType({})
    """What the user has accepted or rejected, by `AgentView.task_id`."""
    keeps_decisions: bool = False
    """The engine stores acceptances. With an earlier release, each dashboard keeps them among its marks."""
    shell_landings: tuple[str, ...] = ()
    """The work folders that `sot-tui merge` is landing now. They are not in the merge queue."""
    turns: Mapping[str, AgentTurn] = MappingProxyType({})
    """The agents' last turns as the engine has recorded them, by `AgentView.id`. Read one with `get_turn`."""
    last_turn_number: int = 0
    reviewed_stops: tuple[str, ...] | None = None
    """The temporary stops for which the engine has decided whether to queue a "continue". None if nothing decides."""
    format_warnings: Mapping[str, FormatWarning] = MappingProxyType({})
    """By `AgentView.id`."""
    missing_folders: Mapping[str, MissingFolder] = MappingProxyType({})
    """The recorded tasks whose worktrees are gone, by `AgentView.work_folder`."""
    hidden_rows: tuple[str, ...] = ()
    """The ids of stored terminals that are not loaded, as under another host name. Nothing about them is forgotten."""
    offers: Mapping[str, Offer] = MappingProxyType({})
    """On a server, the landings that wait for their projects' own machines, by the copy's main folder."""
    proposals: Mapping[str, Proposal] = MappingProxyType({})
    """The lists that agents have proposed and that wait for the user, by address. Read one with `find_proposal`."""
    idle_exchanges: tuple[tuple[str, ...], ...] | None = None
    """The sorted pairs of addresses that have long written to each other without any work. None if nothing counts."""

    @property
    def has_task_records(self) -> bool:
        """False if no agent can have a phase, so that a command need not load the code that decides it."""
        records = (self.started_tasks, self.checks, self.decisions, self.shell_landings, self.missing_folders)
        return any((*records, self.git, self.pull_requests, self.offers))

    @property
    def are_terminals_unknown(self) -> bool:
        """Whether `rows` may lack terminals that run, as for a command in a sandbox that cannot reach the engine."""
        return any(fault.service == "rows" for fault in self.service_failures)

    @property
    def is_host(self) -> bool:
        """Whether this engine runs the services and may write."""
        return self.role is EngineRole.HOST

    def get_mail(self, handle: str) -> InboxSummary:
        """Return the mail counts of an address, or an empty summary if its inbox has not been counted."""
        return self.mail.get(handle, _NO_MAIL)

    def has_allowed(self, requests: Iterable[PendingAgentRequest]) -> bool:
        return any(request.id in self.allowed_request_ids for request in requests)

    def is_local(self, entry: RegistryEntry) -> bool:
        """Return whether a registry entry was made on this machine."""
        return entry.host.lower() == self.host.lower()

    def is_live(self, entry: RegistryEntry, now: float) -> bool:
        """Return whether a registry entry's last heartbeat is recent enough for it to receive mail."""
        return is_last_seen_recent(entry.last_seen, now, self.live_secs)


_NO_MAIL = InboxSummary()
