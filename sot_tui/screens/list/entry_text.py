"""Collects the changing text of an agent's list entry: its summary, line counts, message counts and age."""

from __future__ import annotations

from typing import TYPE_CHECKING

from sot_tui.base.light_typing import NamedTuple
from sot_tui.fleet import usage
from sot_tui.fleet.overview import AgentListEntry, AgentListSection
from sot_tui.fleet.status.display import build_display_status
from sot_tui.fleet.status.peer_mail import format_mail_notes
from sot_tui.fleet.values import Fleet, MailCountStatus, State
from sot_tui.screens import show
from sot_tui.screens.changes import status_text
from sot_tui.screens.checks.line_text import format_check_badge, format_check_summary, format_headline, is_told_by_check
from sot_tui.screens.list import wording
from sot_tui.screens.merging import obstacle_text, progress_text
from sot_tui.screens.prompts.bar import format_queued_prompt_count
from sot_tui.screens.widgets.lines import StyledTextSpan

if TYPE_CHECKING:
    from collections.abc import Sequence

    from sot_tui.base.git.status import GitStatus
    from sot_tui.screens.window_state import WindowState

_LONG_SECS = 3600
"""From this age on, even a narrow list shows how long an agent has been working."""


class EntryText(NamedTuple):
    """The sanitised text that follows an agent's title in the list."""

    summary: str
    diff_stat: tuple[StyledTextSpan, ...]
    """The pull request's number, and the numbers of added and removed lines."""
    states: tuple[tuple[StyledTextSpan, ...], ...]
    """The agent's check, merge, review, queue and messages, in three widths: full, short, and as one sign."""
    age: tuple[StyledTextSpan, ...]
    is_age_notable: bool
    size: tuple[StyledTextSpan, ...] = ()
    """For a finished task, the numbers of added and removed lines in columns of a fixed width."""


class EntryTextCache:
    """Caches the text of each agent's list entry for up to a second.

    A key press, or a change to one agent, then does not recompute the text of all the others.
    """

    def __init__(self) -> None:
        self._second = 0
        self._texts: dict[str, tuple[object, EntryText]] = {}

    def get(self, machine: WindowState, line: AgentListEntry) -> EntryText:
        """Return the text of an agent's list entry, computing it only if the cached text is out of date."""
        second = int(machine.local_machine_time())
        if second != self._second:
            self._second = second
            self._texts = {}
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


def collect_entry_text(machine: WindowState, line: AgentListEntry) -> EntryText:
    """Return the current text of an agent that runs on `machine`."""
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
        summary = f"Merged · {summary}" if line.why else f"Merged into {show.sanitize(git.base)}"
    diff_stat = [] if line.state is State.BLOCKED else status_text.format_pr_number_and_line_counts(fleet, line)
    if machine.outage:
        stale = StyledTextSpan(
            f" as of {show.format_age(machine.outage.since, machine.local_machine_time())} ago", "dim"
        )
        return EntryText(summary, tuple(diff_stat), ((stale,),) * 3, (), is_age_notable=False)
    long = tuple(format_states(fleet, line, now, narrow=False))
    short = tuple(format_states(fleet, line, now, narrow=True))
    since = build_display_status(fleet, line.agent, now).since
    if line.has_result and line.check and line.check.finished_at:
        since = line.check.finished_at  # otherwise seeing the result would reset its age
    age = () if since is None else (StyledTextSpan(f" {show.format_age(since, now):>3}", "dim"),)
    is_long = since is not None and line.sort_key.section is AgentListSection.WORKING and now - since >= _LONG_SECS
    is_notable = is_long or (line.why is not None and not line.has_result)
    size = _format_size(git) if line.has_result else ()
    return EntryText(summary, tuple(diff_stat), (long, short, _reduce_to_sign(short)), age, is_notable, size)


def _reduce_to_sign(states: Sequence[StyledTextSpan]) -> tuple[StyledTextSpan, ...]:
    """Return what is left of the states of an agent that has no result, where they do not fit."""
    has_warning = any(state.part in {"warn", "removed", "strong"} for state in states)
    return (StyledTextSpan(" !", "warn"),) if has_warning else ()


def _format_size(git: GitStatus | None) -> tuple[StyledTextSpan, ...]:
    totals = git.totals if git else None
    counts = (("+", totals.added if totals else 0, "added"), ("−", totals.removed if totals else 0, "removed"))
    return tuple(StyledTextSpan(f" {_abbreviate(sign, count):>4}", style) for sign, count, style in counts)


def _abbreviate(sign: str, count: int) -> str:
    if count >= 1000:
        return f"{sign}{min(count // 1000, 99)}k"
    return f"{sign}{count}" if count else ""


def format_states(fleet: Fleet, line: AgentListEntry, now: float, *, narrow: bool) -> list[StyledTextSpan]:
    """Return the badges after an agent's summary: context use, merge, check, review, queue and messages."""
    mail = line.agent.mail
    context = usage.format_context_usage_if_high(line.agent.session, short=narrow)
    tail = [StyledTextSpan(context, "strong")] if context else []
    badge = obstacle_text.format_badge(line) or progress_text.format_merge_badge_for_agent_list(fleet, line)
    tail += [StyledTextSpan(*badge)] if badge else status_text.format_conflict_warning(fleet, line)
    check = [] if badge else format_check_badge(line, now, narrow=narrow)
    if narrow and tail and check == [StyledTextSpan(" passed", "done")]:
        check = []  # the column has room for one word, and the warning says more
    if check and tail:
        tail.append(StyledTextSpan(",", "second"))
    tail += check
    if fleet.hand_overs and line.agent.workspace_id in fleet.hand_overs:
        tail.append(StyledTextSpan(" handing over", "second"))
    tail += status_text.format_review_badge(fleet, line, is_crowded=narrow and bool(tail))
    queue = line.agent.queue
    if queue.prompts:
        tail.append(
            StyledTextSpan(
                f" {format_queued_prompt_count(queue, narrow=narrow)}", "strong" if queue.paused else "second"
            )
        )
    if mail.trust is MailCountStatus.FAULT:
        tail.append(StyledTextSpan(" !" if narrow else " inbox unreadable", "warn"))
    elif line.task and line.state is not State.WORKING and (notes := format_mail_notes(line.agent, narrow=narrow)):
        tail.append(StyledTextSpan(f" {notes}", "warn"))
    elif mail.unread and not narrow and line.state not in {State.YOU, State.STALE}:
        doubt = "?" if mail.trust is MailCountStatus.BUSY else ""
        tail.append(StyledTextSpan(f" {mail.unread:,}{doubt} unread", "dim"))
    return tail
