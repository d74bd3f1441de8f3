"""Collects the changing text of an agent's list entry: its word, summary, notes, size and age."""

from collections.abc import Sequence

from sot_tui.base.records import Record
from sot_tui.fleet import usage
from sot_tui.fleet.lifecycle.phases import Cause
from sot_tui.fleet.status import signs
from sot_tui.fleet.status.display import build_display_status
from sot_tui.fleet.status.peer_mail import format_mail_notes
from sot_tui.fleet.values.mail import MailCountStatus
from sot_tui.fleet.values.states import State
from sot_tui.screens import show
from sot_tui.screens.checks.line_text import format_check_badge, format_check_summary, format_headline, is_told_by_check
from sot_tui.screens.list import wording
from sot_tui.screens.merges import obstacle_text, progress_text
from sot_tui.screens.prompts.bar import format_queued_prompt_count
from sot_tui.screens.reviews import status_text
from sot_tui.screens.widgets.lines import StyledTextSpan
lazy from sot_tui.fleet.overview import AgentListEntry
lazy from sot_tui.fleet.values.fleet import Fleet
lazy from sot_tui.git.status import GitStatus
lazy from sot_tui.screens.window_state import MachineState

_WORD_STYLES = {State.BLOCKED: "blocked", State.ERROR: "warn", State.INTERRUPTED: "warn"}
_WARNING_STYLES = frozenset({"warn", "removed", "strong"})
_WITHOUT_CONFLICT_NOTE = frozenset({Cause.DID_NOT_LAND, Cause.RETURNED, Cause.REJECTED})
_REFINED_BY_CHECK = frozenset({signs.FINISHED, signs.CHECKING, signs.WAITING})
"""The signs whose word gives way to the check's, which says the same more exactly."""


class EntryText(Record):
    """The sanitised text that follows an agent's title in the list. Each span begins with its gap."""

    word: tuple[StyledTextSpan, ...]
    """Empty for a line that neither needs the user nor has a result. Its summary says what it does."""
    summary: str
    notes: tuple[tuple[StyledTextSpan, ...], ...]
    """The agent's review, queue, messages and the like, in three widths: full, short, and as one sign."""
    size: tuple[StyledTextSpan, ...] = ()
    age: tuple[StyledTextSpan, ...] = ()

    @property
    def has_warning(self) -> bool:
        """Whether the word or a note says something that the line's sign does not, and that must not be missed."""
        return bool(self.notes[-1]) or any(span.part in _WARNING_STYLES for span in self.word)


class EntryTextCache:
    """Caches the text of each agent's list entry, until the list is filled again in a later second.

    A key press, or a change to one agent, then does not recompute the text of all the others. Time alone must not
    expire it: on an overloaded machine each key comes in a new second, and would make the next one wait even longer.
    """

    def __init__(self) -> None:
        self._second = 0
        self._texts: dict[str, tuple[object, EntryText]] = {}

    def advance_to(self, now: float) -> None:
        """Forget the texts of another second, whose ages may be out of date."""
        if int(now) != self._second:
            self._second = int(now)
            self._texts = {}

    def get(self, machine: MachineState, line: AgentListEntry) -> EntryText:
        """Return the text of an agent's list entry, computing it only if what it shows has changed."""
        inputs = (
            line,
            machine.get_agent_inputs_token(line.agent.id),
            status_text.find_git_status(machine.fleet, line),
            machine.answered.get(line.agent.id),
            machine.outage,
        )
        cached = self._texts.get(line.identity)
        if cached is None or cached[0] != inputs:
            cached = (inputs, collect_entry_text(machine, line))
            self._texts[line.identity] = cached
        return cached[1]


def collect_entry_text(machine: MachineState, line: AgentListEntry) -> EntryText:
    """Return the current text of an agent that runs on `machine`."""
    fleet = machine.fleet
    now = machine.now()
    word = format_word(fleet, line, now)
    summary = _choose_summary(machine, line)
    if word and summary == signs.name_state(line):
        summary = ""
    if machine.outage:
        outage_age = show.format_age(machine.outage.since, machine.dashboard.now())
        return EntryText(word, summary, ((StyledTextSpan(f" as of {outage_age} ago", "dim"),),) * 3)
    long = format_notes(fleet, line, now, narrow=False)
    short = format_notes(fleet, line, now, narrow=True)
    since = build_display_status(fleet, line.agent, now).since
    if line.has_result and line.check and line.check.turn_ended_at:
        since = line.check.turn_ended_at  # otherwise seeing the result would reset its age
    age = () if since is None else (StyledTextSpan(f" {show.format_age(since, now):>3}", "dim"),)
    size = _format_size(status_text.find_git_status(fleet, line)) if has_size(line) else ()
    return EntryText(word, summary, (long, short, _reduce_to_sign(short)), size, age)


def has_size(line: AgentListEntry) -> bool:
    """Return whether a line shows how much its agent has changed. During a turn, the activity gets that room."""
    return line.has_result or line.state in {State.DONE, State.IDLE, State.ENDED}


def _choose_summary(machine: MachineState, line: AgentListEntry) -> str:
    fleet = machine.fleet
    now = machine.now()
    answered = machine.get_time_user_answered_agent(line.agent) is not None
    merge = progress_text.format_merge_summary_for_agent_list(fleet, line, now)
    obstacle = obstacle_text.describe_obstacle(fleet, line)
    summary = obstacle or merge
    if not summary and is_told_by_check(line, now):
        summary = format_headline(line, now)
    elif not summary:
        summary = format_check_summary(line, now) or wording.format_agent_summary(fleet, line, now, answered=answered)
    summary = show.sanitize(summary)
    git = status_text.find_git_status(fleet, line)
    if (
        git
        and git.is_merged
        and not (merge or obstacle)
        and line.state in {State.DONE, State.IDLE, State.ENDED, State.STALE}
    ):
        return f"Merged · {summary}" if line.why else f"Merged into {show.sanitize(git.base)}"
    return summary


def _reduce_to_sign(notes: Sequence[StyledTextSpan]) -> tuple[StyledTextSpan, ...]:
    """Return what is left of a line's notes where they do not fit."""
    has_warning = any(note.part in _WARNING_STYLES for note in notes)
    return (StyledTextSpan(" !", "warn"),) if has_warning else ()


def _format_size(git: GitStatus | None) -> tuple[StyledTextSpan, ...]:
    totals = git.totals if git else None
    if totals is None or not (totals.added or totals.removed):
        return ()
    counts = (("+", totals.added, "added"), ("−", totals.removed, "removed"))
    return tuple(StyledTextSpan(f" {_abbreviate(sign, count):>4}", style) for sign, count, style in counts)


def _abbreviate(sign: str, count: int) -> str:
    if count >= 1000:
        return f"{sign}{min(count // 1000, 99)}k"
    return f"{sign}{count}" if count else ""


def _has_word(line: AgentListEntry) -> bool:
    return line.why is not None or (line.has_result and line.task_status is not None)


def format_word(fleet: Fleet, line: AgentListEntry, now: float) -> tuple[StyledTextSpan, ...]:
    """Return the word that says why a line needs the user, or what its result is."""
    if not _has_word(line):
        return ()
    sign = signs.choose_sign(line)
    merge = progress_text.format_merge_badge_for_agent_list(fleet, line)
    if merge and sign.state is not State.BLOCKED and not line.is_blocked:
        return (StyledTextSpan(*merge),)
    check = format_check_badge(line, now) if sign in _REFINED_BY_CHECK else None
    return (check or StyledTextSpan(f" {sign.word}", _WORD_STYLES.get(sign.state, "second")),)


def format_notes(fleet: Fleet, line: AgentListEntry, now: float, *, narrow: bool) -> tuple[StyledTextSpan, ...]:
    """Return what a line says besides its word: context use, conflicts, review, queue, messages and pull request."""
    mail = line.agent.mail
    context = usage.format_context_usage_if_high(line.agent.session, short=narrow)
    tail = [StyledTextSpan(context, "strong")] if context else []
    merge = progress_text.format_merge_badge_for_agent_list(fleet, line)
    is_explained = line.is_blocked or (
        line.task_status is not None and line.task_status.cause in _WITHOUT_CONFLICT_NOTE
    )
    # A shell beside an agent shares its folder, and the agent's line warns already.
    if not (merge or is_explained or line.is_side_shell):
        tail += status_text.format_conflict_warning(fleet, line)
    if not _has_word(line):
        badge = StyledTextSpan(*merge) if merge else format_check_badge(line, now)
        if badge:
            tail.append(badge)
    if fleet.hand_overs and line.agent.workspace_id in fleet.hand_overs:
        tail.append(StyledTextSpan(" handing over", "second"))
    tail += status_text.format_review_badge(fleet, line, is_crowded=narrow)
    queue = line.agent.queue
    if queue.prompts:
        tail.append(
            StyledTextSpan(
                f" {format_queued_prompt_count(queue, narrow=narrow)}", "strong" if queue.pause_reason else "second"
            )
        )
    if mail.count_status is MailCountStatus.FAULT:
        tail.append(StyledTextSpan(" !" if narrow else " inbox unreadable", "warn"))
    elif (
        line.task_status and line.state is not State.WORKING and (notes := format_mail_notes(line.agent, narrow=narrow))
    ):
        tail.append(StyledTextSpan(f" {notes}", "warn"))
    elif mail.unread and not narrow and line.state not in {State.YOU, State.STALE}:
        doubt = "?" if mail.count_status is MailCountStatus.BUSY else ""
        tail.append(StyledTextSpan(f" {mail.unread:,}{doubt} unread", "dim"))
    return (*tail, *status_text.format_pull_request_number(line))


def join_word_and_notes(word: Sequence[StyledTextSpan], notes: Sequence[StyledTextSpan]) -> tuple[StyledTextSpan, ...]:
    is_phrase = bool(notes) and notes[0].text.lstrip()[:1].isalnum()
    comma = [StyledTextSpan(",", "second")] if word and is_phrase else []
    return (*word, *comma, *notes)
