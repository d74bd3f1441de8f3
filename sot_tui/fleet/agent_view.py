"""Defines `AgentView`: all that is known about one agent. `fleet/roster.py` builds them. No I/O."""

import os
from functools import cached_property

from sot_tui.agents import catalog
from sot_tui.agents.report import ASKED, BLOCKED, DONE, IDLE, NO_REPORT, REPORT, SETTING_UP, StatusReport
from sot_tui.agents.sessions.seen_turns import has_only_read_mail
from sot_tui.agents.sessions.session import BY_SERVER, Session
from sot_tui.base.clock import is_last_seen_recent
from sot_tui.base.records import Record
from sot_tui.fleet import agent_keys, async_questions
from sot_tui.fleet.evidence import (
    NO_ENTRY,
    NO_SESSION,
    AgentStateInputs,
    AwaitedAnswer,
    DerivedAgentState,
    Moment,
    derive_agent_state,
    derive_task_state,
)
from sot_tui.fleet.terminals import agent_kind_in_terminal, describe_how_program_ended
from sot_tui.fleet.turns.values import NO_TURN, AgentTurn
from sot_tui.fleet.values.mail import MAIL_SECS, InboxSummary, PeerQuestion
from sot_tui.fleet.values.requests import KEYS, NON_BLOCKING, PendingAgentRequest
from sot_tui.fleet.values.states import State
from sot_tui.fleet.values.terminals import RowSnapshot
lazy from sot_tui.agents.sessions.handle_links import HandleSessionLink
lazy from sot_tui.fleet.lifecycle.records import StartedTask
lazy from sot_tui.fleet.planned.proposals import Proposal
lazy from sot_tui.fleet.planned.values import PlannedTask
lazy from sot_tui.fleet.values.attention import AgentStateWhenSnoozed
lazy from sot_tui.fleet.values.prompts import PromptQueue
lazy from sot_tui.fleet.values.registry import RegistryEntry
lazy from sot_tui.git.checks.results import WorkCheck
lazy from sot_tui.git.decisions.values import Decision
lazy from sot_tui.git.pulls.values import PullRequestStatus

OWN_TIMER_SECS = 240.0
"""How long after a limit's reset we rely on the agent's own timer. Claude Code's takes about 90 s."""

type _CachedStatus = tuple[float, float, DerivedAgentState]
"""Valid from, valid until, and the state."""

_NO_ROW = RowSnapshot(id="", slug="", label="", root="", agent="", phase="")


class AgentView(Record, dict=True):
    """An agent's registry entry, terminal and session, any of which may be missing, and what belongs to them.

    It is an immutable snapshot. After an `await`, get the current one from the roster.
    """

    id: str
    """Unique on its machine. It stays the same when the agent gains or loses an address in one of our terminals."""
    wire_key: str
    """The key in commands, snoozes and fields of the fleet: the address, or else the id."""
    entry: RegistryEntry
    """The registry entry, or `NO_ENTRY`."""
    row: RowSnapshot | None
    """The agent's terminal, if this machine's engine runs it."""
    session: Session | None
    link: HandleSessionLink
    host: str
    is_local: bool
    is_user: bool
    """This is the user's own inbox, which is listed like an agent."""
    mail: InboxSummary
    mailed_questions: tuple[PendingAgentRequest, ...]
    """The agent's open questions to the user. The user's own view has those of senders that are not listed."""
    all_requests: tuple[PendingAgentRequest, ...]
    """What the agent has asked through a hook or a server, oldest first."""
    snooze: AgentStateWhenSnoozed | None
    """The stored snooze, which may have lapsed."""
    live_secs: float
    doubt_secs: float
    stuck_queue: PromptQueue | None
    """The agent's prompt queue, if a prompt could not be delivered and the user must act."""
    queue: PromptQueue
    pull_request: PullRequestStatus
    check: WorkCheck | None = None
    """The stored check. It may be from an earlier turn, so read it with `get_current_check`."""
    planned_task: PlannedTask | None = None
    """Set if the view stands for a planned task that has not started. The other parts are then empty."""
    task: StartedTask | None = None
    """The planned task that the agent was started for."""
    decision: Decision | None = None
    """The user's acceptance or rejection. It may be about an earlier version, so use `get_task_status`."""
    rejection_below: Decision | None = None
    """The rejection of a task whose work this one still builds on."""
    recorded_turn: AgentTurn = NO_TURN
    """The agent may have gone on since, so use `get_turn`."""
    proposed_review: Proposal | None = None
    """The review that the agent has asked for, until it has been told the outcome."""
    asked_peers: tuple[tuple[PeerQuestion, float], ...] = ()
    """Its open questions to agents that have not ended, each with the time at which that one's heartbeat expires."""

    def __hash__(self) -> int:
        return hash(self.id)

    # -- who it is -----------------------------------------------------------------------------------------------------

    @property
    def is_registered(self) -> bool:
        return self.entry is not NO_ENTRY

    @property
    def address(self) -> str:
        """The agent's mail address; empty if it is not registered."""
        return self.entry.handle

    @property
    def task_id(self) -> str:
        """The task's id. Unlike the agent's `id`, it lasts from the plan to the landing, and through an undo."""
        task = self.planned_task or self.task
        return task.id if task else agent_keys.make_unplanned_task_id(self.work_folder)

    @property
    def kind(self) -> str:
        """The key of its program, such as `codex`; empty for a shell, or if unknown."""
        return self.session.agent if self.session else agent_kind_in_terminal(self.row)

    @property
    def is_bare_session(self) -> bool:
        """Whether the agent is known only by its session: it has no address, and runs outside our terminals."""
        return self.session is not None and self.row is None and not self.is_registered

    @property
    def label(self) -> str:
        """The name of its terminal or session; empty if it is registered."""
        if self.is_registered:
            return ""
        if self.planned_task:
            return self.planned_task.listed_as
        if self.row:
            return self.row.label or self.row.slug
        session = self.session or NO_SESSION
        project = self.repo
        # A session name that already begins with the project's name would only repeat it.
        if session.name.casefold().startswith(project.casefold()):
            return session.name or session.agent
        return "/".join(filter(None, (project, session.name)))

    @property
    def mention(self) -> str:
        """How a message refers to the agent: `@address`, `agent 'label'` or `session 'label'`."""
        if self.is_registered:
            return f"@{self.address}"
        return f"{'agent' if self.row else 'session'} '{self.label}'"

    @property
    def conversation_key(self) -> str:
        """A key that still finds the agent after a resume.

        It is empty without a session, and in our terminals, where `id` already lasts through a resume.
        """
        return agent_keys.make_conversation_key(self.session) if self.session and not self.row else ""

    @property
    def queue_key(self) -> str:
        """The key under which its prompt queue is stored; empty if it accepts no prompts."""
        return agent_keys.make_queue_key(self.row, self.session)

    # -- where it runs -------------------------------------------------------------------------------------------------

    @property
    def workspace_id(self) -> str:
        """The id of its terminal, on whichever machine; empty if its registry entry names none."""
        return self.row.id if self.row and not self.is_registered else self.entry.workspace_id

    @property
    def has_remote_terminal(self) -> bool:
        """Whether it runs in a sot-tui terminal on another machine, from which its screen can be requested."""
        return bool(self.workspace_id) and not self.is_local

    @property
    def root(self) -> str:
        if self.is_registered:
            return self.entry.root
        return self.row.root if self.row else (self.session or NO_SESSION).folder

    @property
    def repo(self) -> str:
        return os.path.basename(self.root) if self.is_bare_session else self.entry.repo

    @cached_property
    def work_folder(self) -> str:
        """The worktree or project that it switched to, or else its root.

        For an agent that has ended, the worktree is the last one that its hooks reported.
        """
        session = self.session
        root = self.root
        entered = session.worktree if session and session.worktree != root else ""
        return entered or self.stray_folder or self.link.worktree or root

    @property
    def stray_folder(self) -> str:
        """The folder of a Codex conversation that is outside the folder where sot-tui started the agent, or "".

        Codex's own list of conversations can open one in any project, for example after a No to its question of trust.
        """
        row = self.row
        session = self.session
        if not (row and row.is_agent and session and session.channel == BY_SERVER and session.folder):
            return ""
        # The terminal's root is as the user gave it, and the registered one has its links resolved. macOS ignores case.
        roots = tuple(f"{root.rstrip('/')}/".casefold() for root in (row.root, self.root) if root)
        return "" if f"{session.folder}/".casefold().startswith(roots) else session.folder

    @property
    def end_reason(self) -> str:
        """How the program in its terminal ended; empty if it is not known to have ended, or if it is resting."""
        return "" if self.is_resting else describe_how_program_ended(self.row)

    @property
    def is_resting(self) -> bool:
        """Whether we have stopped the agent because its task is finished.

        It is shown as before, and a prompt resumes it.
        """
        return self.row is not None and self.row.last_session is not None

    @property
    def is_setting_up(self) -> bool:
        return self.row is not None and self.row.report.kind == SETTING_UP

    # -- prompts and requests ------------------------------------------------------------------------------------------

    @property
    def accepts_prompts(self) -> bool:
        """False for shells, the user, and agents that can only be reached by mail."""
        return bool(self.queue_key)

    @property
    def lacks_our_hooks(self) -> bool:
        """Whether the agent can only be prompted through our plugin, and shows no sign of that or of our hooks."""
        session = self.session
        return session is not None and not session.channel and agent_keys.is_queue_tied_to_process(self.queue_key)

    @property
    def takes_answer_as_prompt(self) -> bool:
        """If not, the user's answer to its question goes to its inbox."""
        return self.accepts_prompts and not (self.lacks_our_hooks or self.end_reason)

    @property
    def requests(self) -> list[PendingAgentRequest]:
        """`all_requests` without the permissions that sot-tui answers by pressing keys in its terminal."""
        return [
            request for request in self.all_requests if request.channel or request.kind != "permission" or not self.row
        ]

    @property
    def async_questions(self) -> list[PendingAgentRequest]:
        """What the agent has asked with its own tool, without waiting for the answer."""
        session = self.session or NO_SESSION
        questions = [async_questions.convert_to_request(session, question) for question in session.questions]
        review = self.proposed_review
        if review and review.is_open and not self.task:
            questions.append(async_questions.convert_review_to_request(review))
        return questions

    @property
    def open_questions(self) -> tuple[PendingAgentRequest, ...]:
        """The questions that do not block the agent, by mail or by its own tool."""
        return (*self.mailed_questions, *self.async_questions)

    def answerable_requests(self, now: float) -> list[PendingAgentRequest]:
        """Return the requests that the user can answer with a number key, next one first."""
        return list(self.open_questions) if self.status(now).source in NON_BLOCKING else self.requests

    def has_open_dialog(self, now: float) -> bool:
        """Return whether a dialog must be answered before it can be prompted. A question in plain text is no dialog."""
        status = self.status(now)
        requests = self.requests
        if status.reported is not State.BLOCKED or status.fact == "question" or status.source in NON_BLOCKING:
            return False
        # Outside our terminals, rejecting Codex's plan leaves no trace. Only the next prompt clears the request.
        return not requests or any(request.channel != KEYS or request.options for request in requests)

    # -- state ---------------------------------------------------------------------------------------------------------

    def status(self, now: float) -> DerivedAgentState:
        """Return its state, with a summary and the source. It is derived again only after a deadline."""
        cached: _CachedStatus | None = vars(self).get("cached_status")
        if cached and cached[0] <= now < cached[1]:
            return cached[2]
        moment = Moment(now)
        status = (
            derive_task_state(self.planned_task, moment)
            if self.planned_task
            else derive_agent_state(self.evidence, moment)
        )
        vars(self)["cached_status"] = (moment.since, moment.until, status)  # one assignment, since both threads fill it
        return status

    def status_expires_at(self, now: float) -> float:
        """Return the next time at which its state may change without any news."""
        cached: _CachedStatus | None = vars(self).get("cached_status")
        return cached[1] if cached and cached[0] <= now else now

    def continues_by_itself(self, now: float) -> bool:
        """Return whether a usage limit has stopped it, and its own timer is still to fire."""
        usage = self.evidence.usage
        return usage.continues_at_reset and now < usage.refused_until + OWN_TIMER_SECS

    def will_continue(self, now: float) -> bool:
        """Return whether its stopped turn will go on without the user, by a queued "continue" or by its own timer."""
        return self.queue.continuation is not None or self.continues_by_itself(now)

    def is_live(self, now: float) -> bool:
        """Return whether its last heartbeat is recent enough for it to receive mail."""
        return is_last_seen_recent(self.entry.last_seen, now, self.live_secs)

    def has_unseen_result(self, now: float) -> bool:
        """Return whether it has finished work that the user has not viewed, whether or not a hook has recorded that."""
        is_unrecorded = self.entry.state in {None, State.IDLE} or self.evidence.is_entry_outdated
        return self.entry.is_done or (is_unrecorded and self.status(now).reported is State.DONE)

    @cached_property
    def evidence(self) -> AgentStateInputs:
        """What each source says about its state."""
        return _collect_evidence(self)


def _collect_evidence(agent: AgentView) -> AgentStateInputs:
    """Gather the inputs for `derive_agent_state`. A pending request counts as the session's report of a dialog."""
    row = agent.row or _NO_ROW
    session = agent.session or NO_SESSION
    report = row.report
    session_report = session.report
    if agent.all_requests and agent.requests:
        request = agent.requests[0]  # it has the text, and is the only evidence if a hook hides the dialog
        session_report = StatusReport(BLOCKED, request.title, ASKED, request.since, request.kind)
        if session.report.is_blocked:
            session_report = session_report.replace(source=session.report.source, since=session.report.since)
        is_hidden = request.asker or catalog.get_agent_definition(session.agent).hook_hides_dialog
        if is_hidden and not report.is_blocked:
            report = NO_REPORT  # the terminal cannot know of this request, so its report must not win
    if report.state == DONE and not session.unseen and has_only_read_mail(session):
        report = report.replace(state=IDLE)
    if agent.row and session.unseen and _can_report_finished_turns(row, session):
        session = session.replace(unseen=False)  # the terminal knows whether it was viewed
    return AgentStateInputs(  # by position, which is several times faster
        agent.entry,
        agent.link,
        session_report,
        report,
        row.screen_report,
        agent.end_reason,
        row.foreground_program,
        row.since,
        agent.row is not None,
        session.usage,
        row.interrupted_at,
        session,
        agent.is_user,
        session.elsewhere and agent.is_bare_session,
        agent.open_questions,
        agent.live_secs if agent.is_registered and not row.last_session else None,
        agent.doubt_secs,
        row.phase if row.is_agent else "",
        row.started_at,
        row.stop_reason,
        session.report_line if agent.session else row.answer_end,
        _list_awaited_answers(agent, session),
    )


def _list_awaited_answers(agent: AgentView, session: Session) -> tuple[AwaitedAnswer, ...]:
    if agent.task:  # a planned task waits by its phase
        return ()
    answers = [
        AwaitedAnswer(f"for @{question.to}: {question.title}", question.since, until)
        for question, until in agent.asked_peers
        if question.is_awaited_after(session.prompted_at)
    ]
    review = agent.proposed_review
    if review:
        answers.append(AwaitedAnswer(f"for {review.review_title}", review.proposed_at, until=float("inf")))
    replied_at = agent.mail.replied_at
    if replied_at:  # or it would be announced as finished just before the reply wakes it
        answers.append(AwaitedAnswer("to read a reply", replied_at, replied_at + MAIL_SECS))
    return tuple(answers)


def _can_report_finished_turns(row: RowSnapshot, session: Session) -> bool:
    """Return whether the agent in a terminal can be relied on to report the end of a turn.

    Some agent programs only do so in newer versions. Such an agent is trusted once it has sent its terminal a status
    report.
    """
    table = catalog.get_agent_definition(session.agent)
    return table.reports_done and (row.report.source == REPORT or not table.screen)
