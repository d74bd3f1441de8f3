"""An immutable conversation summary, with methods that return it updated for each kind of record. No I/O."""

from collections.abc import Callable
from typing import Any

from sot_tui.agents.report import BLOCKED, DONE, ERROR, FILE, IDLE, WORKING, StatusReport
from sot_tui.agents.sessions.session import INTERRUPTED, Session, get_nested_value, parse_timestamp
from sot_tui.agents.sessions.usage import NO_USAGE, SessionUsage
from sot_tui.agents.transcripts import events, senders, tags
from sot_tui.agents.transcripts.summaries import endings, wording
from sot_tui.base.records import Record
from sot_tui.base.task_text import BRANCH_UPKEEP_PROMPT
from sot_tui.comm.report_line import find_report

_MAX_CALLS = 32


class PendingToolCall(Record):
    """A tool call that has no result yet."""

    id: str
    activity: str
    subject: str
    """The shell command, or else a description of the call. Empty if the log does not tell."""
    since: float
    question: str = ""
    needs_approval: bool = False
    """The log shows that the call awaits the user's permission."""
    is_pause: bool = False
    """The agent only waits in this call, which never needs a permission."""


class WakeUp(Record):
    """A timer with which an agent starts a later turn of its own. It ends with the agent's process."""

    id: str
    set_at: float
    due_at: float


class ConversationSummary(Record):
    """A conversation's title, last turn, open tool calls and usage, from the part of its transcript that was read."""

    name: str = ""
    """The title set by the user or the agent."""
    first_prompt: str = ""
    turn: str = ""
    """The last turn is `WORKING`, `DONE`, `ERROR` or `INTERRUPTED`; empty before the first."""
    since: float = 0.0
    """When `turn` took its current value."""
    calls: tuple[PendingToolCall, ...] = ()
    last_step: str = ""
    """The running turn's latest message or action."""
    answer: str = ""
    """The start of the last turn's latest message."""
    error: str = ""
    limit_resets: float = 0.0
    """When the usage limit that ended the turn is reset; 0 if unknown."""
    usage: SessionUsage = NO_USAGE
    turn_started: float = 0.0
    continues_at_reset: bool = False
    answer_end: str = ""
    wake_ups: tuple[WakeUp, ...] = ()
    is_mail_turn: bool = False
    """Whether a notice of new mail or another agent's message, and not a prompt, started the last turn."""
    earlier_prompt_at: float = 0.0
    """`prompted_at` as it was before the last turn."""
    earlier_ending: str = ""
    """`ending` as it was before the last turn."""
    command: str | None = None
    """The slash command or `!` command that was typed last. It is the first prompt if the model replies to it."""
    is_notified_turn: bool = False
    """Whether news of the agent's own background work started the last turn. Its answer is a result, unlike mail's."""
    is_upkeep_turn: bool = False
    """Whether one of our prompts about the branch, such as to resolve a conflict, started the last turn."""
    is_under_way: bool = False
    """The last turn has had a prompt or a step of the agent's, so mail that comes now has not started it."""
    report_line: str = ""
    reported_at: float = 0.0
    """These two are as in `Session`."""

    @property
    def ending(self) -> str:
        if self.is_upkeep_turn:
            return endings.keep_headline(self.earlier_ending, self.answer_end)
        is_still_asking = self.is_notified_turn and endings.is_reported_question(self.earlier_ending)
        if self.is_mail_turn or is_still_asking:
            return endings.keep_question(self.earlier_ending, self.answer_end)
        return self.answer_end

    @property
    def prompted_at(self) -> float:
        # A log records that a turn has begun a moment before it records who began it.
        is_origin_unknown = self.turn == WORKING and not self.is_under_way
        return self.earlier_prompt_at if self.is_mail_turn or is_origin_unknown else self.turn_started

    @property
    def name_or_first_prompt(self) -> str:
        """The conversation's name, or else the start of its first prompt."""
        return self.name or self.first_prompt

    @property
    def current_activity_text(self) -> str:
        """A description of the running turn's current step; empty between turns."""
        if self.turn != WORKING:
            return ""
        return self.calls[-1].activity if self.calls else self.last_step

    @property
    def is_last_turn_outcome_known(self) -> bool:
        """Whether the last turn is known to have failed, been interrupted, or finished with an answer."""
        return self.turn in {ERROR, INTERRUPTED} or (self.turn == DONE and bool(self.answer))

    def fill_session_from_summary(self, session: Session, started_at: float) -> Session:
        """Return `session` with the conversation's title, current activity and last answer filled in.

        A turn from before the agent's process started (`started_at`) is not shown as running or as just finished.
        """
        is_current = self.since >= int(started_at) or not self.since
        title = "" if wording.is_about_mail_notice(session.title) else session.title
        is_active = is_current and session.report.state != IDLE
        is_done = self.turn == DONE
        answer = self.answer if is_done else ""
        live_timers = (timer for timer in self.wake_ups if timer.set_at >= int(started_at))
        return session.replace(
            title=wording.unwrap_hand_over_title(title or self.name_or_first_prompt),
            is_mail_turn=self.is_mail_turn,
            is_upkeep_turn=self.is_upkeep_turn,
            prompted_at=self.prompted_at,
            activity=self.current_activity_text if is_active else "",
            answer=answer,
            answer_end=self.ending if answer else "",
            report_line=self.report_line if is_done or endings.is_reported_question(self.report_line) else "",
            reported_at=self.reported_at,
            finished=self.since if is_done and is_current else 0.0,
            answered_at=self.since if is_done else None,
            turn_started=self.turn_started if is_current else 0.0,
            wakes_at=max((timer.due_at for timer in live_timers), default=0.0),
        )

    def with_wake_up(self, timer: WakeUp) -> ConversationSummary:
        """Set or replace a timer. One that is due at 0 is cancelled."""
        others = tuple(other for other in self.wake_ups if other.id != timer.id)
        return self.replace(wake_ups=(*others, timer)[-_MAX_CALLS:] if timer.due_at else others)

    def with_conversation_name(self, name: str) -> ConversationSummary:
        if wording.is_about_mail_notice(name):
            return self
        return self.replace(name=wording.to_one_line(name, wording.TITLE_CHARS) or self.name)

    def with_turn_started(self, now: float) -> ConversationSummary:
        """Start a new turn, clearing the previous turn's calls, answer and error."""
        is_still_asking = endings.is_reported_question(self.report_line)
        return self.replace(
            turn=WORKING,
            since=now,
            turn_started=now,
            calls=(),
            last_step="",
            answer="",
            answer_end="",
            error="",
            limit_resets=0.0,
            is_mail_turn=False,
            is_notified_turn=False,
            is_upkeep_turn=False,
            is_under_way=False,
            report_line=self.report_line if is_still_asking else "",
            earlier_prompt_at=self.prompted_at,
            earlier_ending=self.ending,
        )

    def with_turn_started_if_idle(self, now: float) -> ConversationSummary:
        """Return the summary marked as being in a turn. It is unchanged if a turn is already running.

        This is needed because only part of a log is read, so the record that started the turn may have been missed.
        """
        summary = self._with_title(self.command) if self.command else self
        return summary if self.turn == WORKING else summary.with_turn_started(now)

    def with_turn_held_for_mail(self, now: float) -> ConversationSummary:
        """Go on after an answer, because our Stop hook has found mail. A report in that answer still counts."""
        held = self.with_turn_started(now)
        return held.replace(is_mail_turn=True, answer_end=self.answer_end, report_line=self.report_line)

    def with_user_message(self, parts: list[str]) -> ConversationSummary:
        """Record what has started the running turn: mail, a notification or a prompt."""
        summary = self.replace(command=None)
        if events.is_mail(parts):
            # A notice that is steered into a running turn leaves that turn to whoever began it.
            return summary if self.is_under_way else summary.replace(is_mail_turn=True)
        typed = events.event_from_prompt(parts)[1]
        if typed:
            summary = summary.replace(is_under_way=True, answer_end="", report_line="")
        if BRANCH_UPKEEP_PROMPT.match(typed):
            return summary.replace(is_mail_turn=False, is_upkeep_turn=True)
        if typed:
            # The user has replied, so a notification later in this turn has no question to keep.
            summary = summary.replace(is_mail_turn=False, is_upkeep_turn=False, earlier_ending="")
            return summary.with_first_prompt(typed)
        return summary.replace(is_notified_turn=True) if any(map(senders.is_notification, parts)) else summary

    def with_first_prompt(self, prompt: str) -> ConversationSummary:
        """Store a prompt as the fallback title if it is the conversation's first."""
        if self.first_prompt or not prompt or prompt.startswith("<"):
            return self
        if prompt.startswith(("/", "!")):  # a command such as /model says nothing about the conversation
            return self.replace(command=prompt[: wording.LINE_CHARS])
        return self._with_title(prompt)

    def _with_title(self, prompt: str) -> ConversationSummary:
        return self.replace(first_prompt=wording.markdown_to_one_line(prompt, wording.TITLE_CHARS), command=None)

    def with_assistant_message(self, markdown: str, now: float) -> ConversationSummary:
        """Record a message from the agent as its latest answer."""
        markdown = tags.strip_tags(markdown)
        message = wording.markdown_to_one_line(markdown)
        if not message:
            return self
        summary = self.with_turn_started_if_idle(now)
        ending = endings.quote_ending(markdown, summary.answer_end)
        if find_report(markdown):
            summary = summary.replace(report_line=ending, reported_at=now)
        return summary.replace(answer=message, last_step=message, answer_end=ending, is_under_way=True)

    def with_tool_call(self, call_id: str, tool: str, arguments: object, now: float) -> ConversationSummary:
        """Return the summary with a new tool call added to the calls that have no result yet."""
        activity = wording.describe_tool_call(tool, arguments)
        command = wording.spell_talk_call(tool, arguments) or wording.extract_shell_command(arguments)
        subject = wording.to_one_line(command or wording.describe_tool_call(tool, arguments, default_verb=""))
        return self.with_pending_tool_call(
            PendingToolCall(call_id, activity, subject, now, wording.extract_question(arguments))
        )

    def with_pending_tool_call(self, call: PendingToolCall) -> ConversationSummary:
        """Add a tool call that has no result yet, replacing any call with the same id."""
        summary = self.with_turn_started_if_idle(call.since).with_tool_result(call.id, call.since)
        return summary.replace(calls=(*summary.calls, call)[-_MAX_CALLS:], last_step="", is_under_way=True)

    def with_tool_result(self, call_id: str, now: float) -> ConversationSummary:
        """Return the summary with a finished tool call removed from the calls that await a result.

        A result that arrives after its turn has ended does not start a new turn.
        """
        summary = self if self.turn else self.with_turn_started(now)
        return summary.replace(calls=tuple(call for call in summary.calls if call.id != call_id))

    def to_status_report(self, *, hides_approvals: bool) -> StatusReport:
        """Derive the agent's status from the transcript alone.

        Set `hides_approvals` for an agent whose log does not record permission requests. For such an agent, a tool call
        without a result may be awaiting approval instead of running.
        """
        asking = next((call for call in self.calls if call.question or call.needs_approval), None)
        if asking:
            kind = "question" if asking.question else "permission"
            return StatusReport(BLOCKED, asking.question or f"approve: {asking.subject}", FILE, asking.since, kind)
        if self.calls and hides_approvals and not self.calls[-1].is_pause:
            return StatusReport(WORKING, self.calls[-1].subject, FILE, self.calls[-1].since, unsure=True)
        state = self.turn if self.turn in {WORKING, ERROR} else IDLE
        return StatusReport(state, self.error, FILE, self.since, INTERRUPTED if self.turn == INTERRUPTED else "")

    def with_turn_finished(self, now: float) -> ConversationSummary:
        """End the turn normally. Has no effect if the turn has already ended."""
        return self.replace(turn=DONE, since=now, calls=()) if self.turn in {"", WORKING} else self

    def with_turn_interrupted(self, now: float) -> ConversationSummary:
        return self.replace(turn=INTERRUPTED, since=now, calls=(), answer="", error="")

    def with_turn_failed(self, error: str, now: float) -> ConversationSummary:
        return self.replace(turn=ERROR, since=now, calls=(), answer="", error=error, continues_at_reset=False)


EMPTY = ConversationSummary()


class TranscriptSummaryRules(Record):
    """The rules for summarising one agent's transcript."""

    step: Callable[[ConversationSummary, dict[str, Any]], ConversationSummary]
    """Returns the summary after one more record; an unknown record changes nothing."""
    noise: bytes = rb"(?!)"
    """A pattern for the start of lines that need not be parsed."""
    is_complete: Callable[[ConversationSummary], bool] = lambda _: False
    """Returns whether a summary built from a short tail is complete, so that no more needs to be read."""
    lasting: tuple[bytes, ...] = ()
    """Substrings of the records that still matter after later ones, so that a short tail must not skip them."""


def parse_record_timestamp(record: object) -> float:
    """Return a record's timestamp including milliseconds, which are needed to distinguish two quick turns."""
    timestamp = get_nested_value(record, "timestamp")
    if not isinstance(timestamp, str):
        return parse_timestamp(timestamp, 1000)
    seconds = parse_timestamp(timestamp)
    fraction = timestamp[20:23]
    has_fraction = timestamp[19:20] == "." and fraction.isdecimal()
    return seconds + int(fraction) / 1000 if seconds and has_fraction else seconds
