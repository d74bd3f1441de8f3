"""Works out an agent's state, such as working or done. `derive_agent_state` is the only place that decides it.

These cases are tried in order: the process has ended; a dialog is open; the turn failed; the agent is working; the turn
was interrupted; the turn has ended (the registry entry or the answer's report line may add detail); only the registry
entry has a state; the program is a shell; nothing is known. A failure or dialog caused by a usage limit gives the state
`limited`. An open question gives `blocked`, even if the agent works on. One to another agent gives `waiting` once the
turn has ended. A registered agent with no recent heartbeat is `stale`, unless it was just started, or its session or
terminal provides evidence. No state defaults to idle.

When sources disagree, status reports that the agent sends to its terminal win, then its session files, then the text on
its screen. No I/O: the current time is an argument.
"""

from sot_tui.agents import catalog, limit_messages
from sot_tui.agents.report import (
    BLOCKED,
    DONE,
    ERROR,
    FILE,
    IDLE,
    NO_NETWORK,
    NO_REPORT,
    PASSING,
    REPORT,
    RETRYING,
    SERVER,
    SETTING_UP,
    WORKING,
    BackgroundTask,
    StatusReport,
)
from sot_tui.agents.sessions.handle_links import QUESTION_CHARS, HandleSessionLink
from sot_tui.agents.sessions.session import BY_SERVER, Session
from sot_tui.agents.sessions.usage import NO_USAGE, SessionUsage
from sot_tui.agents.talk.poll_command import may_need_no_question
from sot_tui.agents.transcripts.summaries import endings
from sot_tui.base.clock import CLOCK_SLACK_SECS, is_last_seen_recent, parse_timestamp
from sot_tui.base.records import Record
from sot_tui.comm.report_line import find_report
from sot_tui.fleet.planned.conditions import DAY_SECS
from sot_tui.fleet.values.registry import RegistryEntry
from sot_tui.fleet.values.requests import MAIL, PendingAgentRequest
from sot_tui.fleet.values.states import DOUBT_SECS, State
lazy from sot_tui.fleet.planned.values import PlannedTask

COMMAND_SECS = 600.0
"""How long a background command counts as work. An older one is assumed to be a server or to hang."""

SETTLE_SECS = 6.0
"""How long an agent is given to record the details of a new state, such as a failure's reason or a limit's reset."""

APPROVAL_SECS = 3.0
"""How long one of our own commands may wait for our approval before it counts as a question to the user."""

RETRY_NEED_SECS = 300.0
"""How long an agent may repeat a request before it needs the user. Claude Code gives up sooner, and Codex never."""

UNPROVED_NEED_SECS = 86400.0
"""How long a session in a container counts as a need. It cannot be proved alive, and its file may be left over."""

STARTING = "starting"
"""The summary of an agent that was just started and has not reported a status yet."""
START_SECS = 30.0
"""How long a new agent that reports nothing is shown as starting."""
FIRST_HEARTBEAT_SECS = 90.0
"""The same for one that has never been seen. The daemon's first heartbeat for it can take a minute."""

PROCESS = "process"
REGISTRY = "registry"
NONE = "none"
"""Sources of evidence, in addition to those in `agents.report`."""

NO_STATUS = "no status reported yet"
NO_REASON = "its turn failed; its terminal says why"
SESSION_ENDED = "its session has ended"
CUT_OFF = "its turn was cut off when its terminal ended"
NO_ENTRY = RegistryEntry("")
NO_LINK = HandleSessionLink()
NO_SESSION = Session("", "")

_NEVER = float("inf")
_DIALOG_SUMMARIES = {"permission": "asks for a permission", "question": "asks a question"}
_RETRY_SUMMARIES = {NO_NETWORK: "Waiting for the network", RETRYING: "Retrying a failed request"}


class AwaitedAnswer(Record):
    """An answer from another agent that will give this one its next turn."""

    summary: str
    since: float
    until: float
    """When it stops counting, for example because the other agent's last heartbeat expires."""


class AgentStateInputs(Record):
    """All inputs from which one agent's state is derived."""

    entry: RegistryEntry = NO_ENTRY
    """The registry entry. It has no facts if its state is None."""
    link: HandleSessionLink = NO_LINK
    session_report: StatusReport = NO_REPORT
    """The status from the agent's session file or server."""
    report: StatusReport = NO_REPORT
    """The status that the agent sent to its terminal."""
    screen: StatusReport = NO_REPORT
    """The status that was read from the text on its screen."""
    ended: str = ""
    """How the row's run ended; empty while it runs."""
    running: str | None = None
    """The row's foreground program, if that is no agent: its name, or "" for a shell at its prompt."""
    since: float | None = None
    """When the run ended, or when the `running` program started; None if unknown."""
    in_row: bool = False
    """Whether the agent runs in one of sot-tui's terminals."""
    usage: SessionUsage = NO_USAGE
    interrupted: float | None = None
    """The time of a turn that the end of the run cut off, or that sot-tui stopped; None if there is none."""
    session: Session = NO_SESSION
    """Provides the transcript's text, and whether the user has seen the last answer."""
    is_user: bool = False
    is_out_of_reach: bool = False
    """All that is known of the agent is the file of a session in a container or on another machine."""
    open_questions: tuple[PendingAgentRequest, ...] = ()
    """The questions that do not block the agent."""
    live_secs: float | None = None
    """How long a heartbeat lasts; None if the agent sends none."""
    doubt_secs: float = DOUBT_SECS
    """How old a registry entry that says "working" may be before it is doubted."""
    agent_phase: str = ""
    """The row's phase, if it was started as an agent."""
    started: float | None = None
    """When the row's program was last started; None if unknown."""
    stop_reason: str = ""
    """Why sot-tui stopped the agent's turn; empty if it did not."""
    report_line: str = ""
    """As in `Session`. For an agent without a log, the end of the answer on its screen."""
    awaited_answers: tuple[AwaitedAnswer, ...] = ()

    @property
    def is_entry_outdated(self) -> bool:
        """Whether a report line is newer than the status in the registry. Only hooks would have recorded it there."""
        written = parse_timestamp(self.entry.status_at)
        return written is not None and written < int(self.session.reported_at)  # timestamps have whole seconds

    @property
    def status_note(self) -> str:
        """The status note in the agent's registry entry, or "" if the agent has a transcript.

        The transcript is preferred because a note can be left over from an earlier turn.
        """
        return "" if self.session.transcript else self.entry.note

    @property
    def is_retrying(self) -> bool:
        """Whether its turn gets no further, because it repeats a request to its provider."""
        return self.screen.kind in _RETRY_SUMMARIES and self.best_status_report.state == WORKING

    @property
    def best_status_report(self) -> StatusReport:
        """The agent's status from the most reliable source that has one.

        In order of preference: what the agent reported to its terminal, its session file, what its screen shows.
        """
        if self.report.state or self.report.parts:
            return _with_background_commands(self.report, self.session_report)
        return self.session_report if self.session_report.state else self.screen


class DerivedAgentState(Record):
    """An agent's state (such as working or done), with a summary and the source that it was derived from."""

    state: State
    summary: str
    source: str
    since: float | None
    agent_text: str = ""
    """The part of the summary that is the agent's own text."""
    fact: str = ""
    """The registry fact that determined the state, or that hooks would have made of the report line."""
    unsure: bool = False
    """The source cannot distinguish working from waiting for a permission."""
    until: float = 0.0
    """When the usage limit resets; 0 if unknown."""
    masked: State | None = None
    """The state that the sources give, if `state` is another: the agent is offline, malformed or the user."""
    is_starting: bool = False
    """The agent was started so recently that its first heartbeat or status may still be to come."""
    is_offline: bool = False
    """The agent is registered, has no recent heartbeat, and is not starting."""
    is_doubted: bool = False
    """The agent is said to be working, but only by an old registry entry or an unsure guess."""
    is_passing: bool = False
    """The agent's own definition says that its error is worth another try."""
    is_from_answer: bool = False
    """The question or the wait was read from the answer's report line, and no hook has recorded it."""
    stalled_at: float | None = None
    """When its retries had lasted for `RETRY_NEED_SECS`. It is still working, and goes on once a request succeeds."""

    @property
    def reported(self) -> State:
        """The state that the sources last gave. For example, a question stays open while its agent is offline."""
        return self.masked or self.state

    @property
    def is_at_dialog(self) -> bool:
        """Whether the agent waits for the user at a dialog, and not with a question that has ended its turn."""
        return self.state is State.BLOCKED and self.fact != "question"

    @property
    def is_mid_turn(self) -> bool:
        """Whether the agent works or waits at a dialog. A question in its final answer has ended the turn."""
        return self.state is State.WORKING or self.is_at_dialog

    @property
    def is_temporary_stop(self) -> bool:
        """Whether a usage limit, an overload or a lost connection ended its turn, so that trying later may work."""
        if self.state is State.ERROR:
            return self.is_passing or limit_messages.is_passing_error_message(self.summary)
        return self.state is State.LIMITED

    @property
    def is_logged_out(self) -> bool:
        """Whether its turn failed because its login or API key was refused."""
        return self.state is State.ERROR and limit_messages.is_login_message(self.summary)

    @property
    def statement(self) -> tuple[object, ...]:
        """What the sources last said. Unlike the whole value, it stays equal when the agent goes offline."""
        return self.reported, self.summary, self.source, self.since, self.fact

    def has_usage_limit_reset(self, now: float) -> bool:
        """Return whether the usage limit that stopped the agent is known to have reset."""
        return 0 < self.until <= now


class Moment:
    """The current time, which notes every deadline that it is compared with.

    A state can change by the mere passing of time, as when a heartbeat expires. The nearest deadlines on both sides
    tell the caller for how long it may cache a result.
    """

    __slots__ = ("now", "since", "until")

    def __init__(self, now: float) -> None:
        self.now = now
        self.since = -_NEVER
        self.until = _NEVER
        """Every comparison so far gives the same answer from `since` to just before `until`."""

    def note_deadline(self, deadline: float) -> None:
        if self.since < deadline <= self.now:
            self.since = deadline
        elif self.now < deadline < self.until:
            self.until = deadline

    def has_reached(self, deadline: float) -> bool:
        self.note_deadline(deadline)
        return self.now >= deadline

    def is_between(self, start: float, end: float) -> bool:
        return self.has_reached(start) and not self.has_reached(end)


def derive_agent_state(evidence: AgentStateInputs, moment: Moment) -> DerivedAgentState:
    """Work out an agent's state (working, done, stopped by a usage limit, ...) from all that is known about it."""
    verdict = _derive_reported_state(evidence, moment)
    if _is_starting(evidence, moment):
        verdict = verdict.replace(is_starting=True)
        if verdict.source == NONE:
            verdict = verdict.replace(summary=STARTING, since=None)
    elif _lacks_heartbeat(evidence, moment):
        verdict = verdict.replace(is_offline=True)
    if verdict.state is State.WORKING:
        # An entry without a readable time counts as infinitely old.
        written_at = verdict.since or -_NEVER
        is_old = verdict.source == REGISTRY and moment.has_reached(written_at + evidence.doubt_secs)
        if is_old or verdict.unsure:
            verdict = verdict.replace(is_doubted=True)
    mask = _find_masking_state(evidence, verdict)
    return verdict if mask is None else verdict.replace(state=mask, masked=verdict.state)


def derive_task_state(task: PlannedTask, moment: Moment) -> DerivedAgentState:
    """Return the state of a task that has not started."""
    # The summary shows the start time with a date until it is less than a day away, so the text changes then.
    moment.note_deadline(task.when.at - DAY_SECS + 1)
    state = State.ERROR if task.held_since else State.WAITING
    return DerivedAgentState(state, task.describe_wait(moment.now), FILE, task.held_since)


def derive_lasting_state(evidence: AgentStateInputs) -> DerivedAgentState:
    """Return what the sources will report once all deadlines have passed, such as those of background commands."""
    return _derive_reported_state(evidence, Moment(_NEVER))


def _is_starting(evidence: AgentStateInputs, moment: Moment) -> bool:
    """Return whether an agent is being started or set up, or began so recently that its silence is normal."""
    if evidence.in_row and evidence.agent_phase != "ready":
        return evidence.agent_phase == "starting"
    if evidence.report.kind == SETTING_UP:
        return True
    if evidence.in_row and evidence.started and moment.is_between(evidence.started, evidence.started + START_SECS):
        return True
    return is_newly_registered(evidence.entry, moment)


def is_newly_registered(entry: RegistryEntry, moment: Moment) -> bool:
    """Return whether `spawn` added an agent to the registry so recently that it may not have reported yet."""
    registered = parse_timestamp(entry.joined) if entry.status == "spawning" else None
    limit = START_SECS if entry.last_seen else FIRST_HEARTBEAT_SECS
    return registered is not None and moment.is_between(registered - CLOCK_SLACK_SECS, registered + limit)


def _lacks_heartbeat(evidence: AgentStateInputs, moment: Moment) -> bool:
    """Return whether an agent that should send heartbeats has no recent one, and note when that will change."""
    last_seen = evidence.entry.last_seen
    live_secs = evidence.live_secs
    if live_secs is None:
        return False
    seen = parse_timestamp(last_seen)
    if seen is not None:
        moment.note_deadline(seen + live_secs)
    elif last_seen:
        # An impossible date still counts as a heartbeat. When it expires is unknown, so nothing may be cached.
        moment.since = moment.now
        moment.until = moment.now
    return not is_last_seen_recent(last_seen, moment.now, live_secs)


def _find_masking_state(evidence: AgentStateInputs, verdict: DerivedAgentState) -> State | None:
    """Return the state to show in place of the reported one (you, silent or offline), or None if there is none."""
    if evidence.is_user:
        return State.YOU
    if evidence.entry.is_malformed:
        return State.SILENT
    if not verdict.is_offline:
        return None
    # Only a state that may be left over gives way to "offline". A terminal or a session is evidence of the present.
    has_no_live_source = verdict.source in {REGISTRY, NONE, MAIL}
    has_ended_outside_row = verdict.state is State.ENDED and not evidence.in_row
    return State.STALE if has_no_live_source or has_ended_outside_row else None


def _derive_reported_state(evidence: AgentStateInputs, moment: Moment) -> DerivedAgentState:
    """Return the state of the agent's turn, unless something outside the turn overrides it.

    Those are: a session that is out of reach, a running set-up, a stop with a recorded reason, and a question that
    does not block. A session out of reach still shows its dialog or error for `UNPROVED_NEED_SECS`.
    """
    if evidence.is_out_of_reach:
        report = evidence.session.report
        needs_user = report.is_blocked or report.state == ERROR
        if not needs_user or moment.has_reached(report.since + UNPROVED_NEED_SECS):
            summary = f"last {report.state or 'seen'}, in a container or on another machine"
            return DerivedAgentState(State.ELSEWHERE, summary, FILE, report.since or None)
    if evidence.report.kind == SETTING_UP:
        return DerivedAgentState(State.SILENT, "setting up", evidence.report.source, evidence.report.since)
    verdict = _derive_state_of_turn(evidence, moment)
    is_stopped_by_us = bool(evidence.stop_reason) and not evidence.ended
    if is_stopped_by_us and not evidence.report.is_blocked:
        verdict = DerivedAgentState(State.INTERRUPTED, evidence.stop_reason, PROCESS, evidence.interrupted)
    if verdict.state in {State.DONE, State.IDLE}:
        verdict = _derive_wait_for_answer(evidence, verdict, moment) or verdict
    can_wait_for_answer = not evidence.ended and not evidence.is_user
    if not evidence.open_questions or not can_wait_for_answer:
        return verdict
    if verdict.is_at_dialog:  # an open dialog is shown before a question that does not block
        return verdict
    question = evidence.open_questions[0]
    return DerivedAgentState(State.BLOCKED, question.title, question.channel, question.since or None)


def _derive_wait_for_answer(
    evidence: AgentStateInputs, verdict: DerivedAgentState, moment: Moment
) -> DerivedAgentState | None:
    for answer in evidence.awaited_answers:
        if not moment.has_reached(answer.until):
            return DerivedAgentState(State.WAITING, answer.summary, verdict.source, answer.since)
    return None


def _derive_state_of_turn(evidence: AgentStateInputs, moment: Moment) -> DerivedAgentState:
    """Return the turn's state, with any retry. It is `LIMITED` if a usage limit caused its error or dialog."""
    verdict = _derive_state_ignoring_usage_limit(evidence, moment)
    if verdict.state is State.WORKING and evidence.is_retrying:
        return _with_retry(verdict, evidence.screen, moment)
    session_report = evidence.session_report
    is_at_unnamed_dialog = verdict.state is State.BLOCKED and evidence.best_status_report.vague
    was_refused_by_limit = session_report.state == ERROR and bool(evidence.usage.refused_until)
    if is_at_unnamed_dialog and was_refused_by_limit:
        # The agent opened this dialog because a usage limit refused its turn, so the failure is what counts.
        verdict = DerivedAgentState(State.ERROR, session_report.summary, session_report.source, session_report.since)
    if not _is_caused_by_usage_limit(evidence, verdict):
        return verdict
    return verdict.replace(state=State.LIMITED, until=_find_usage_limit_reset(evidence, verdict), fact="")


def _is_caused_by_usage_limit(evidence: AgentStateInputs, verdict: DerivedAgentState) -> bool:
    # The registry has no fact for a failed turn, so a hook records the failure's message as a question.
    if verdict.state is State.ERROR or verdict.fact == "question":
        return limit_messages.is_usage_limit_message(verdict.summary)
    if verdict.state is not State.BLOCKED:
        return False
    # The screen is believed only if the best source does not name a kind of dialog itself.
    return evidence.screen.kind == limit_messages.DIALOG and not evidence.best_status_report.kind


def _find_usage_limit_reset(evidence: AgentStateInputs, verdict: DerivedAgentState) -> float:
    """Return when the usage limit that stopped an agent resets; 0 if unknown.

    The agent's own figures come first. The time in its message is the last resort.
    """
    if evidence.usage.refused_until:
        return evidence.usage.refused_until
    stopped_at = verdict.since or 0.0
    spent_windows = [window for window in evidence.usage.windows if window.used >= 100]  # in percent
    last_reset = max((window.resets for window in spent_windows if window.resets > stopped_at), default=0.0)
    return last_reset or limit_messages.parse_usage_limit_reset_time(verdict.summary, stopped_at)


def _derive_state_ignoring_usage_limit(evidence: AgentStateInputs, moment: Moment) -> DerivedAgentState:
    """Return the state from the first case that applies, in the order that the module's docstring gives."""
    entry = evidence.entry
    report = evidence.best_status_report
    if evidence.ended:
        summary = f"{evidence.ended}, in the middle of a turn" if evidence.interrupted else evidence.ended
        return DerivedAgentState(State.ENDED, evidence.stop_reason or summary, PROCESS, evidence.since)
    if report.is_blocked or evidence.screen.is_blocked:
        return _derive_state_at_dialog(evidence, report, moment)
    if report.state == IDLE and evidence.session_report.state == ERROR and not _tells_outcome(report):
        report = evidence.session_report
    if report.state == ERROR:
        reason = report.summary or _get_turn_failure_reason(evidence.session_report)
        return DerivedAgentState(
            State.ERROR,
            reason,
            report.source,
            report.since or None,
            agent_text=report.summary,
            is_passing=report.kind == PASSING,
        )
    busy = active_background_tasks(report, moment) if report.parts else []
    # If the session file cannot distinguish work from a permission prompt, the hook's `dialog` fact decides.
    has_hook_seen_dialog = report.unsure and entry.fact == "dialog"
    is_turn_running = report.state == WORKING and not has_hook_seen_dialog
    if is_turn_running or busy:
        return _derive_working_state(evidence, report, busy)
    if evidence.interrupted:
        return DerivedAgentState(State.INTERRUPTED, CUT_OFF, PROCESS, evidence.interrupted)
    if report.state and report.state != WORKING:
        return _derive_state_after_turn_end(evidence, report)
    if evidence.link.gone:
        return _derive_state_after_exit(evidence)
    if entry.state is not None:
        return DerivedAgentState(
            entry.state, entry.summary, REGISTRY, parse_timestamp(entry.status_at), fact=entry.fact
        )
    return _derive_state_if_none_reported(evidence)


def _derive_state_at_dialog(evidence: AgentStateInputs, report: StatusReport, moment: Moment) -> DerivedAgentState:
    if _is_being_approved(evidence, report, moment):
        return DerivedAgentState(State.WORKING, evidence.session.activity, report.source, report.since or None)
    return _derive_blocked_state(report, evidence.screen, evidence.entry)


def _is_being_approved(evidence: AgentStateInputs, report: StatusReport, moment: Moment) -> bool:
    """Return whether a dialog has just opened for a command that we may be about to approve."""
    if not (evidence.in_row and report.state == BLOCKED and report.kind == "permission"):
        return False
    description = report.summary or evidence.session_report.summary
    # Codex reports its dialog a moment before its log or its server names the command.
    is_unnamed = not description and evidence.session.channel == BY_SERVER
    return (is_unnamed or may_need_no_question(description)) and not moment.has_reached(report.since + APPROVAL_SECS)


def _tells_outcome(report: StatusReport) -> bool:
    """A window title, a progress bar and some agents' reports show that a turn has ended, but not how."""
    sender = catalog.find_agent_by_app_name(report.app)
    return report.source == REPORT and (sender is None or sender.reports_done)


def derive_state_ignoring_background_tasks(report: StatusReport) -> State:
    """Return the state of the agent's own turn, ignoring any background tasks that it has started.

    This decides when to notify the agent of mail, which need not wait for those tasks.
    """
    evidence = AgentStateInputs(report=report.replace(parts=()))
    return _derive_state_ignoring_usage_limit(evidence, Moment(report.since)).state


def active_background_tasks(report: StatusReport, moment: Moment) -> list[BackgroundTask]:
    """Return the background tasks that count as work: sub-agents, and recent commands that are not servers."""
    return [part for part in report.parts if _counts_as_work(part, moment)]


def _counts_as_work(task: BackgroundTask, moment: Moment) -> bool:
    if not task.command:
        return True
    if task.port:  # a server
        return False
    return not moment.has_reached(task.since + COMMAND_SECS)


def _with_background_commands(report: StatusReport, session_report: StatusReport) -> StatusReport:
    """Return `report` with the ports that the agent's background commands listen on, copied from `session_report`.

    The ports are assigned to the longest-running commands. This is a guess, because `report` has no process ids to
    match them by. Codex reports no background tasks to its terminal, so those of its session are copied whole.
    """
    has_subagents = any(not part.command for part in session_report.parts)
    if (session_report.source == SERVER or has_subagents) and not report.parts:
        return report.replace(parts=session_report.parts)
    ports = [part.port for part in session_report.parts if part.port]
    if not ports:
        return report
    commands = sorted((part for part in report.parts if part.command), key=lambda part: part.since)
    port_by_id = {part.id: port for part, port in zip(commands, ports, strict=False)}
    return report.replace(parts=tuple(part.replace(port=port_by_id.get(part.id, 0)) for part in report.parts))


def _derive_blocked_state(report: StatusReport, screen: StatusReport, entry: RegistryEntry) -> DerivedAgentState:
    """Return `BLOCKED` with the best text for the dialog: the agent's own, the screen's, a hook's, or a generic one."""
    if not report.is_blocked:
        report = screen
    # The dialog belongs to the agent itself, or else to one of its background tasks.
    asker = report if report.state == BLOCKED else next(part for part in report.parts if part.state == BLOCKED)
    if screen.is_blocked:
        fallback = screen.summary
    elif entry.state is State.BLOCKED:
        fallback = entry.summary
    else:
        fallback = ""
    summary = asker.summary or fallback
    is_own_text_vague = asker is report and report.vague
    if is_own_text_vague and fallback:
        summary = fallback  # the report does not say what is asked, but the screen or a hook does
    summary = summary or _DIALOG_SUMMARIES.get(report.kind, "waits for your answer")
    return DerivedAgentState(State.BLOCKED, summary, report.source, asker.since or None, asker.summary)


def _get_turn_failure_reason(session_report: StatusReport) -> str:
    if session_report.state == ERROR and session_report.summary:
        return session_report.summary
    return NO_REASON


def _derive_working_state(
    evidence: AgentStateInputs, report: StatusReport, busy: list[BackgroundTask]
) -> DerivedAgentState:
    """Return `WORKING` for a running turn, or for the background tasks in `busy` if only they still run."""
    if report.unsure:
        summary = f"running, or asking to run: {report.summary or 'a command'}"
    elif report.state == WORKING:
        summary = (
            report.summary or evidence.session.activity or _describe_background_tasks(busy) or evidence.status_note
        )
    else:
        summary = ": ".join(filter(None, (report.summary, _describe_background_tasks(busy))))
    since = report.since if report.state == WORKING else min(part.since for part in busy)
    return DerivedAgentState(State.WORKING, summary, report.source, since or None, report.summary, unsure=report.unsure)


def _with_retry(working: DerivedAgentState, screen: StatusReport, moment: Moment) -> DerivedAgentState:
    """The state stays, however long it retries. A failure would pause its prompts or queue a needless "continue"."""
    deadline = screen.since + RETRY_NEED_SECS
    stalled_at = deadline if moment.has_reached(deadline) else None
    return working.replace(summary=_RETRY_SUMMARIES[screen.kind], agent_text="", stalled_at=stalled_at)


def _derive_state_after_turn_end(evidence: AgentStateInputs, report: StatusReport) -> DerivedAgentState:
    """Derive an agent's state after its turn has ended.

    A question or a wait takes precedence, whether its registry entry or only its report line has that. Otherwise the
    state is IDLE, with one exception: a turn that no hook recorded is DONE if the agent reports so, or if the user has
    not seen its answer.
    """
    if evidence.is_entry_outdated:
        evidence = evidence.replace(entry=NO_ENTRY)
    session = evidence.session
    has_result = report.state == DONE or session.unseen
    state = State.DONE if has_result and not _have_hooks_recorded_latest_turn(evidence) else State.IDLE
    reported_text = "" if report.parts else report.summary
    summary = _summarize_answer(session) or reported_text or evidence.status_note
    since = session.finished if session.unseen else report.since
    verdict = _derive_state_from_registry(evidence, report.source) or _derive_state_from_report_line(evidence, report)
    if verdict is None:
        verdict = DerivedAgentState(state, summary, report.source, since or None, report.summary)
    servers = [f"serving on port {part.port}" for part in report.parts if part.port]
    others = [part for part in report.parts if not part.port]
    still_running = f"still running: {_describe_background_tasks(others)}" if others else ""
    phrases = (verdict.summary, *servers, still_running)
    return verdict.replace(summary=" · ".join(filter(None, phrases)))


def _summarize_answer(session: Session) -> str:
    # A task keeps its question as its ending, but a later report has taken that off the agent's line.
    ending = session.report_line if endings.is_reported_question(session.answer_end) else ""
    return endings.get_headline(ending or session.answer_end) or session.answer


def _derive_state_from_report_line(evidence: AgentStateInputs, report: StatusReport) -> DerivedAgentState | None:
    """Return the state that hooks would have recorded for a report line which asks or waits, or None."""
    line = find_report(evidence.report_line)
    if line is None or not (line.asks or line.waits):
        return None
    since = evidence.session.reported_at or report.since
    entry = evidence.entry
    # A status that was set later has replaced the line. Joining again, as after a restart, only renews the timestamp.
    if entry.status_at != entry.joined and (parse_timestamp(entry.status_at) or 0.0) > since:
        return None
    state, fact = (State.BLOCKED, "question") if line.asks else (State.WAITING, "waiting")
    summary = line.headline or evidence.session.answer
    return DerivedAgentState(state, summary, report.source, since or None, fact=fact, is_from_answer=True)


def _have_hooks_recorded_latest_turn(evidence: AgentStateInputs) -> bool:
    """Return whether the agent's registry entry is up to date, that is, its hooks have recorded its latest turn."""
    entry = evidence.entry
    if entry.state is None:
        return False
    if entry.state is not State.IDLE:
        return True
    # An idle entry may date from before the turn.
    written = parse_timestamp(entry.status_at)
    return written is None or written >= int(evidence.session.turn_started)  # timestamps have whole seconds


def _derive_state_from_registry(evidence: AgentStateInputs, source: str) -> DerivedAgentState | None:
    """Return the state given by the `question`, `waiting` or `done` field of an agent's registry entry, or None.

    A question that was asked in a dialog is ignored once the dialog has closed, whether or not it was answered.
    """
    entry = evidence.entry
    since = parse_timestamp(entry.status_at)
    if entry.question is not None and not _was_asked_in_dialog(entry.question, evidence.link):
        return DerivedAgentState(State.BLOCKED, entry.question, source, since, fact="question")
    if entry.waiting is not None:
        return DerivedAgentState(State.WAITING, entry.waiting, source, since, fact="waiting")
    if entry.is_done:
        summary = _summarize_answer(evidence.session) or evidence.status_note
        return DerivedAgentState(State.DONE, summary, source, since, fact="done")
    return None


def _was_asked_in_dialog(question: str, link: HandleSessionLink) -> bool:
    """Return whether the registry's question is the one whose start a hook stored when a dialog opened."""
    return bool(link.asked) and question[:QUESTION_CHARS] == link.asked


def _derive_state_after_exit(evidence: AgentStateInputs) -> DerivedAgentState:
    """Derive the state of a registered agent whose process has exited.

    A state in its registry entry, such as an open question, takes precedence. Otherwise, if the agent ran in a sot-tui
    terminal that is still open, that terminal's state is used. Otherwise the state is ENDED.
    """
    recorded = _derive_state_from_registry(evidence, REGISTRY)
    if recorded:
        return recorded
    if evidence.in_row:
        return _derive_state_if_none_reported(evidence)
    return DerivedAgentState(State.ENDED, SESSION_ENDED, PROCESS, parse_timestamp(evidence.entry.last_seen))


def _derive_state_if_none_reported(evidence: AgentStateInputs) -> DerivedAgentState:
    if evidence.running is None:
        return DerivedAgentState(State.SILENT, NO_STATUS, NONE, parse_timestamp(evidence.entry.joined))
    summary = f"running {evidence.running}" if evidence.running else "at its prompt"
    return DerivedAgentState(State.SHELL, summary, PROCESS, evidence.since)


def _describe_background_tasks(parts: list[BackgroundTask] | tuple[BackgroundTask, ...]) -> str:
    return ", ".join(part.summary or "work in the background" for part in parts)
