"""Defines `Fleet`: an immutable snapshot of the agent registry, inboxes, terminals and sessions."""

from collections.abc import Iterable, Mapping

from msgspec import field

from sot_tui.agents.sessions.handle_links import HandleSessionLink
from sot_tui.agents.sessions.session import Session
from sot_tui.base.clock import is_last_seen_recent
from sot_tui.base.records import Record
from sot_tui.comm.registry import LIVE_SECS
from sot_tui.fleet.lifecycle.records import MissingFolder, StartedTask
from sot_tui.fleet.merges import MergedTask, MergeQueueEntry
from sot_tui.fleet.planned.proposals import Proposal
from sot_tui.fleet.planned.values import PlannedTask
from sot_tui.fleet.status.reviews import AgentReview
from sot_tui.fleet.turns.values import AgentTurn
from sot_tui.fleet.values.attention import Absence, AgentStateWhenSnoozed
from sot_tui.fleet.values.engine import EngineRole, ServiceFailure
from sot_tui.fleet.values.mail import InboxSummary, MailNoticeFailure
from sot_tui.fleet.values.prompts import PromptQueue, SentPrompt
from sot_tui.fleet.values.registry import RegistryEntry, RegistryReadResult
from sot_tui.fleet.values.registry_lock import RegistryLockRemoval, RegistryLockState
from sot_tui.fleet.values.requests import PendingAgentRequest
from sot_tui.fleet.values.states import DOUBT_SECS
from sot_tui.fleet.values.terminals import FormatWarning, RowSnapshot
from sot_tui.git.checks.results import WorkCheck
from sot_tui.git.decisions.values import Decision
from sot_tui.git.merges.pending.offers import Offer
from sot_tui.git.pulls.values import PullRequestStatus
from sot_tui.git.status import GitStatus


class Fleet(Record):
    """An immutable snapshot of everything the dashboard shows. `engine.fleet_events` builds each new revision."""

    home: str = ""
    """Path of the comm home."""
    host: str = ""
    """The declared host name of this machine."""
    operator: str = ""
    """The user's own handle; empty if they have none."""
    revision: int = 0
    registry_entries: Mapping[str, RegistryEntry] = field(default=frozendict(), name="agents")
    """The entries from the last successful registry read, sorted by handle."""
    mail: Mapping[str, InboxSummary] = frozendict()
    registry: RegistryReadResult = RegistryReadResult()
    lock: RegistryLockState = RegistryLockState()
    service_failures: tuple[ServiceFailure, ...] = field(default=(), name="faults")
    live_secs: float = LIVE_SECS
    doubt_secs: float = DOUBT_SECS
    snoozes: Mapping[str, AgentStateWhenSnoozed] = field(default=frozendict(), name="aside")
    """The snoozes, by handle. Each applies only while the agent's state and mail are unchanged."""
    role: EngineRole = field(default=EngineRole.HOST, name="stance")
    read_only_reason: str = field(default="", name="stance_why")
    """Why this engine does not write, in one sentence; empty for the host."""
    waiting_for: str = ""
    """Set by a window while its engine does not answer, so all else may be old. It says what the window waits for."""
    event_count: int = field(default=0, name="events")
    rows: Mapping[str, RowSnapshot] = frozendict()
    """The local daemon's terminals by id, sorted by slug. The protocol calls a terminal a row."""
    mail_notice_failures: Mapping[str, MailNoticeFailure] = field(default=frozendict(), name="unwoken")
    """Why an agent has not been told of its unread mail, by handle."""
    stalled_mail: Mapping[str, MailNoticeFailure] = frozendict()
    """Why an idle agent will not get its unread mail unless the user acts, by handle."""
    sessions: Mapping[str, Session] = frozendict()
    """The sessions discovered on this machine, by the id of the agent that each belongs to."""
    session_links: Mapping[str, HandleSessionLink] = field(default=frozendict(), name="links")
    """The session and process linked to each handle."""
    requests: Mapping[str, PendingAgentRequest] = frozendict()
    """Pending requests by id, oldest first."""
    is_away: bool = field(default=False, name="away")
    """Away mode is on, so hooks that hide their dialog wait for an answer from the dashboard."""
    last_lock_removal: RegistryLockRemoval | None = field(default=None, name="lock_cleared")
    """Who cleared the last dead lock that this engine saw."""
    queues: Mapping[str, PromptQueue] = frozendict()
    """The non-empty prompt queues, by `AgentView.queue_key`."""
    merges: Mapping[str, MergeQueueEntry] = frozendict()
    """The waiting, running and recently finished merges by id, in queue order."""
    git: Mapping[str, GitStatus] = frozendict()
    """The git status of the folders of this machine's agents. Empty while no dashboard is open."""
    pull_requests: Mapping[str, PullRequestStatus] = frozendict()
    """The pull requests of this machine's agents, by the agent's folder."""
    user_home: str = ""
    """The user's home folder on this machine, which `~` stands for; empty if unknown."""
    address_host: str = ""
    """The host name that ends this machine's generated addresses. Unlike `host`, it ignores `SOT_SELF_HOST`."""
    planned_tasks: Mapping[str, PlannedTask] = field(default=frozendict(), name="planned")
    """The tasks that wait to start, by id."""
    checks: Mapping[str, WorkCheck] = frozendict()
    """The checks by `AgentView.id`. One may be from an earlier turn, so read it with `get_current_check`."""
    hand_overs: Mapping[str, str] = frozendict()
    """The successor's key for each terminal whose agent is being replaced."""
    reviews: Mapping[str, AgentReview] = frozendict()
    """The reviews that were requested from agents, by work folder."""
    absence: Absence = Absence()
    merged_tasks: Mapping[str, MergedTask] = frozendict()
    """The tasks that were merged and removed, by the id that their agent had."""
    allowed_request_ids: tuple[str, ...] = field(default=(), name="allowed")
    """The ids of the requests that the user has allowed, and whose agents wait for a place."""
    started_tasks: Mapping[str, StartedTask] = frozendict()
    """The planned tasks that have an agent, by that agent's id."""
    decisions: Mapping[str, Decision] = frozendict()
    """What the user has accepted or rejected, by `AgentView.task_id`."""
    shell_landings: tuple[str, ...] = ()
    """The work folders that `sot-tui merge` is landing now. They are not in the merge queue."""
    turns: Mapping[str, AgentTurn] = frozendict()
    """The agents' last turns as the engine has recorded them, by `AgentView.id`. Read one with `get_turn`."""
    last_turn_number: int = 0
    reviewed_stops: tuple[str, ...] | None = None
    """The temporary stops for which the engine has decided whether to queue a "continue". None if nothing decides."""
    format_warnings: Mapping[str, FormatWarning] = frozendict()
    """By `AgentView.id`."""
    missing_folders: Mapping[str, MissingFolder] = frozendict()
    """The recorded tasks whose worktrees are gone, by `AgentView.work_folder`."""
    hidden_rows: tuple[str, ...] = ()
    """The ids of stored terminals that are not loaded, as under another host name. Nothing about them is forgotten."""
    offers: Mapping[str, Offer] = frozendict()
    """On a server, the landings that wait for their projects' own machines, by the copy's main folder."""
    proposals: Mapping[str, Proposal] = frozendict()
    """The lists that agents have proposed and that wait for the user, by address. Read one with `find_proposal`."""
    idle_exchanges: tuple[tuple[str, ...], ...] | None = None
    """The sorted pairs of addresses that have long written to each other without any work. None if nothing counts."""
    sent_prompts: Mapping[str, SentPrompt] = frozendict()
    """By `AgentView.queue_key`."""
    proposed_reviews: Mapping[str, Proposal] = frozendict()
    """The reviews that agents have asked for, by address, until each agent has been told the outcome."""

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
