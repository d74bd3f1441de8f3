"""Formats an agent's git status and predicted conflicts for the list, the pane and the details dialog. No I/O."""

from collections.abc import Callable, Sequence

from textual.content import Content

from sot_tui.fleet.queries.branch_titles import name_tasks_in
from sot_tui.fleet.status.display import describe_pull_request_updates
from sot_tui.fleet.values.states import State
from sot_tui.git import summary
from sot_tui.git.pulls import status_text as pull_request_text
from sot_tui.screens import show
from sot_tui.screens.widgets.lines import StyledTextSpan
lazy from sot_tui.fleet.overview import AgentListEntry
lazy from sot_tui.fleet.values.fleet import Fleet
lazy from sot_tui.git.status import ChangedFile, GitStatus, PredictedConflict
lazy from sot_tui.screens.window_state import DashboardState

_PANEL_FILES = 4


def find_agent_folder(line: AgentListEntry | None) -> str:
    """Return the folder that an agent works in, or "" if the agent runs on another machine than its engine."""
    if line is None or line.state is State.YOU or not line.agent.is_local:
        return ""
    return line.agent.work_folder


def find_git_status(fleet: Fleet, line: AgentListEntry | None) -> GitStatus | None:
    """Return the git status of an agent's folder, or None if it has not been read yet."""
    return fleet.git.get(find_agent_folder(line)) if fleet.git else None


def would_merge_only_commit(git: GitStatus | None) -> bool:
    """Return whether work is in the main checkout with no branch to merge into, so that the merge key commits it."""
    return git is not None and git.common == f"{git.top}/.git" and (not git.base or git.base.endswith(f"/{git.branch}"))


def does_merge_key_commit(git: GitStatus | None, line: AgentListEntry) -> bool:
    """Return whether the merge key opens the commit dialog for this agent alone. A planned task's branch is merged."""
    if git is None:
        return False
    return would_merge_only_commit(git) or (git.has_files_to_commit and line.agent.task is None)


def label_merge_key(dashboard: DashboardState, chosen: Sequence[AgentListEntry], current: AgentListEntry | None) -> str:
    """Return the merge key's hint. It acts on the `chosen` tasks, which are accepted, or else on `current`."""
    line = chosen[0] if chosen else current
    if line and line.is_offered:
        return "fetch"
    if line and len(chosen) <= 1:
        git = find_git_status(dashboard.get_machine(line).fleet, line)
        if does_merge_key_commit(git, line):
            return "commit"
    return f"merge {len(chosen)}" if chosen else "merge"


def format_line_counts(added: int | None, removed: int | None) -> list[StyledTextSpan]:
    """Format the counts of added and removed lines as two columns."""
    plus, minus = summary.format_line_counts(added, removed)
    return [StyledTextSpan(f" {plus:>4}", "added"), StyledTextSpan(f" {minus:>3}", "removed")] if plus or minus else []


def format_line_counts_or_git_status(file: ChangedFile) -> list[StyledTextSpan]:
    """Return the styled text after a file's name: its added and removed line counts, or else its git status."""
    sized = format_line_counts(file.added, file.removed) if file.note != "submodule" else []
    return sized or [StyledTextSpan(f" {show.sanitize(file.note or file.status)}", "dim")]


def get_conflicts_unless_agent_is_busy(status: GitStatus | None, line: AgentListEntry) -> tuple[PredictedConflict, ...]:
    """Return an agent's predicted conflicts, except during its turn, when they may be out of date."""
    return status.conflicts if status and line.state not in {State.WORKING, State.BLOCKED} else ()


def _describe_conflicts(fleet: Fleet, line: AgentListEntry) -> list[str]:
    conflicts = get_conflicts_unless_agent_is_busy(find_git_status(fleet, line), line)
    return [name_tasks_in(fleet, line.agent, summary.describe_conflict(conflict)) for conflict in conflicts]


def format_conflict_warning(fleet: Fleet, line: AgentListEntry) -> list[StyledTextSpan]:
    """Return the word in an agent's list entry that warns of a merge conflict. The pane says with what.

    Beside a check's result, the word reads as a conflict with the base, so it is used for nothing else there.
    """
    conflicts = get_conflicts_unless_agent_is_busy(find_git_status(fleet, line), line)
    if line.check:
        conflicts = tuple(conflict for conflict in conflicts if conflict.is_base)
    return [StyledTextSpan(" conflicts", "removed")] if conflicts else []


def format_review_badge(fleet: Fleet, line: AgentListEntry, *, is_crowded: bool) -> list[StyledTextSpan]:
    review = fleet.reviews.get(find_agent_folder(line)) if fleet.reviews else None
    if review is None:
        return []
    badge = review.format_badge(find_git_status(fleet, line), line.agent.session)
    if not badge:
        return []
    if is_crowded and not review.open_findings:
        return []  # the title needs the room
    return [StyledTextSpan(f" {badge}", "strong" if review.open_findings else "dim")]


def format_pull_request_number(line: AgentListEntry) -> list[StyledTextSpan]:
    if line.state is State.SHELL or describe_pull_request_updates(line.agent, line.state):
        return []  # the summary names the pull request already
    badge = pull_request_text.format_pull_request_badge(line.agent.pull_request)
    style = "removed" if pull_request_text.has_current_failed_checks(line.agent.pull_request) else "dim"
    return [StyledTextSpan(f" {show.sanitize(badge)}", style)] if badge else []


def describe_pull_request(line: AgentListEntry, now: float, *, detailed: bool = False) -> str:
    """Describe an agent's pull request. `detailed` adds its failed checks, its link and any error from GitHub."""
    return pull_request_text.describe_pull_request_status(line.agent.pull_request, now, detailed=detailed)


def format_git_summary_for_pane(fleet: Fleet, line: AgentListEntry, now: float) -> list[str]:
    """Return the phrases of the git summary that is shown above an agent's terminal, with any conflicts first."""
    status = find_git_status(fleet, line)
    conflicts = _describe_conflicts(fleet, line)
    pull_request = line.agent.pull_request.error or describe_pull_request(line, now)
    return [*conflicts, *summary.build_git_summary_parts(status, now, pull_request)] if status else []


def format_git_details(fleet: Fleet, line: AgentListEntry, now: float) -> list[tuple[str, str]]:
    """Return the (label, text) lines about an agent's git status, checks and conflicts, for the details dialog."""
    status = find_git_status(fleet, line)
    if status is None:
        return []
    conflicts = _describe_conflicts(fleet, line)
    if status.conflicts_error:
        conflicts.append(f"conflicts not known: {status.conflicts_error}")
    checks = ("checks", describe_pull_request(line, now, detailed=True))
    return [
        ("git", " · ".join(summary.build_git_summary_parts(status, now))),
        checks,
        *(("merging", text) for text in conflicts),
    ]


def render_changes_panel(fleet: Fleet, line: AgentListEntry, width: int, messages: Callable[[int], Content]) -> Content:
    """Render a two-column panel: an agent's changed files on the left, its last exchange on the right.

    Conflicting files come first, then those with the most changes. `messages` renders the right column at a given
    width.
    """
    status = find_git_status(fleet, line)
    cells = width * 2 // 5
    if status is None or not (status.totals and status.totals.files):
        return messages(width)
    rows = [Content.styled(show.fit_to_width(summary.format_change_totals(status.totals), cells), "$faint")]
    styles = {"added": "$state-done", "removed": "$state-error", "dim": "$faint"}
    conflicts = get_conflicts_unless_agent_is_busy(status, line)
    stats_by_path = {
        path: [StyledTextSpan(" conflict", "removed")] for conflict in conflicts for path in conflict.paths
    }
    for file in status.largest_files:
        stats_by_path.setdefault(file.path, format_line_counts_or_git_status(file))
    for path, stats in list(stats_by_path.items())[:_PANEL_FILES]:
        tail = Content.assemble(*((text, styles[part]) for text, part in stats), "    ")
        rows.append(Content(show.fit_to_width(show.sanitize(path), cells - len(tail))) + tail)
    rows += [Content(" " * cells)] * (_PANEL_FILES + 1 - len(rows))
    beside = [*messages(width - cells).split("\n"), *[Content("")] * len(rows)]
    return Content("\n").join(left + right for left, right in zip(rows, beside, strict=False))
