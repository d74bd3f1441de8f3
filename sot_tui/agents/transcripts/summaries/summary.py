"""The summary of a conversation, and the steps by which its records change it. Pure."""

from __future__ import annotations

from sot_tui.agents.report import BLOCKED, DONE, ERROR, FILE, IDLE, WORKING, Report
from sot_tui.agents.sessions.session import INTERRUPTED, at, moment
from sot_tui.agents.sessions.usage import NO_USAGE, Usage
from sot_tui.agents.transcripts.summaries import wording
from sot_tui.base.light_typing import TYPE_CHECKING, NamedTuple

if TYPE_CHECKING:
    from collections.abc import Callable
    from typing import Any

    from sot_tui.agents.sessions.session import Session

_MOST_CALLS = 32


class Call(NamedTuple):
    """A tool call that has no result yet."""

    id: str
    activity: str
    subject: str
    """Its command, else what it does."""
    since: float
    question: str = ""
    needs_approval: bool = False
    """The log says that it waits for the user's permission."""


class Summary(NamedTuple):
    """What is known of a conversation from the part of its log that was read."""

    name: str = ""
    """The title that the user or the agent gave it."""
    first_prompt: str = ""
    turn: str = ""
    """The last turn is `WORKING`, `DONE`, `ERROR` or `INTERRUPTED`; empty before the first."""
    since: float = 0.0
    calls: tuple[Call, ...] = ()
    last_step: str = ""
    """What the running turn did or said last."""
    answer: str = ""
    """The start of the last turn's latest message."""
    error: str = ""
    limit_resets: float = 0.0
    usage: Usage = NO_USAGE

    @property
    def title(self) -> str:
        """Return its name, else the start of its first prompt."""
        return self.name or self.first_prompt

    @property
    def activity(self) -> str:
        """Return what the running turn does."""
        return "" if self.turn != WORKING else self.calls[-1].activity if self.calls else self.last_step

    @property
    def has_outcome(self) -> bool:
        """Tell whether it says how its last turn has ended."""
        return self.turn in {ERROR, INTERRUPTED} or (self.turn == DONE and bool(self.answer))

    def describe(self, session: Session, began: float) -> Session:
        """Return a session with these words. A turn from before its process `began` is neither running nor news."""
        is_current = self.since >= int(began) or not self.since
        return session._replace(
            title=session.title or self.title,
            activity=self.activity if is_current and session.report.state != IDLE else "",
            answer=self.answer if self.turn == DONE else "",
            finished=self.since if self.turn == DONE and is_current else 0.0,
        )

    def named(self, name: str) -> Summary:
        """Return it with a title."""
        return self._replace(name=wording.one_line(name, wording.TITLE_CHARS) or self.name)

    def begin_turn(self, now: float) -> Summary:
        """Return it at the start of a turn."""
        return self._replace(turn=WORKING, since=now, calls=(), last_step="", answer="", error="", limit_resets=0.0)

    def in_turn(self, now: float) -> Summary:
        """Return it with a running turn, whose start may not have been read."""
        return self if self.turn == WORKING else self.begin_turn(now)

    def with_prompt(self, prompt: str) -> Summary:
        """Return it after the user has written something. A slash command makes no title."""
        if self.first_prompt or prompt.startswith(("/", "<")):
            return self
        return self._replace(first_prompt=wording.plain_start(prompt, wording.TITLE_CHARS))

    def with_message(self, markdown: str, now: float) -> Summary:
        """Return it after the agent has written something."""
        words = wording.plain_start(markdown)
        return self.in_turn(now)._replace(answer=words, last_step=words) if words else self

    def with_call(self, call_id: str, tool: str, arguments: object, now: float) -> Summary:
        """Return it after the agent has called a tool."""
        activity = wording.activity(tool, arguments)
        subject = wording.one_line(wording.command_in(arguments) or activity.removeprefix("Using "))
        return self.with_open_call(Call(call_id, activity, subject, now, wording.question_in(arguments)))

    def with_open_call(self, call: Call) -> Summary:
        """Return it with one more call that has no result."""
        summary = self.in_turn(call.since).with_result(call.id, call.since)
        return summary._replace(calls=(*summary.calls, call)[-_MOST_CALLS:], last_step="")

    def with_result(self, call_id: str, now: float) -> Summary:
        """Return it after a tool call has ended. One that ends after its turn begins no new one."""
        summary = self if self.turn else self.begin_turn(now)
        return summary._replace(calls=tuple(call for call in summary.calls if call.id != call_id))

    def report(self, *, hides_approvals: bool) -> Report:
        """Return the state by the log alone. If that `hides_approvals`, an open call may be waiting for one."""
        if asking := next((call for call in self.calls if call.question or call.needs_approval), None):
            kind = "question" if asking.question else "permission"
            return Report(BLOCKED, asking.question or f"approve: {asking.subject}", FILE, asking.since, kind)
        if self.calls and hides_approvals:
            return Report(WORKING, self.calls[-1].subject, FILE, self.calls[-1].since, unsure=True)
        state = self.turn if self.turn in {WORKING, ERROR} else IDLE
        return Report(state, self.error, FILE, self.since, INTERRUPTED if self.turn == INTERRUPTED else "")

    def finished(self, now: float) -> Summary:
        """Return it after its turn has ended normally. Further records of the same end change nothing."""
        return self._replace(turn=DONE, since=now, calls=()) if self.turn in {"", WORKING} else self

    def interrupted(self, now: float) -> Summary:
        """Return it after the user has stopped its turn."""
        return self._replace(turn=INTERRUPTED, since=now, calls=(), answer="", error="")

    def failed(self, error: str, now: float) -> Summary:
        """Return it after an error has ended its turn."""
        return self._replace(turn=ERROR, since=now, calls=(), answer="", error=error)


EMPTY = Summary()


class LogFormat(NamedTuple):
    """How one agent's log is summarised."""

    step: Callable[[Summary, dict[str, Any]], Summary]
    """Returns the summary after one more record; an unknown record changes nothing."""
    noise: bytes = rb"(?!)"
    """A pattern for the start of lines that need not be parsed."""
    is_complete: Callable[[Summary], bool] = lambda _: False
    """Tells whether the summary of a short tail lacks nothing that a longer one could add."""


def time_of(record: object) -> float:
    """Return a record's timestamp with its milliseconds, which tell two quick turns apart."""
    stamp = at(record, "timestamp")
    if not isinstance(stamp, str):
        return moment(stamp, 1000)
    seconds, fraction = moment(stamp), stamp[20:23]
    return seconds + int(fraction) / 1000 if seconds and stamp[19:20] == "." and fraction.isdecimal() else seconds
