"""The lines above the page: the task's title and state, the round's progress, and notes about the diff."""

from collections.abc import Collection

from textual.content import Content

from sot_tui.base.paths import WORKTREE_BRANCH_PREFIX
from sot_tui.base.plurals import pluralize
from sot_tui.git import summary
from sot_tui.git.reviews.values import DiffRange
from sot_tui.git.status import GitStatus, sum_changed_files_and_lines
from sot_tui.screens import show
from sot_tui.screens.list.accepted import is_accepted
from sot_tui.screens.list.entry_text import format_notes, format_word, join_word_and_notes
from sot_tui.screens.list.titles import name_projects
lazy from sot_tui.fleet.overview import AgentListEntry
lazy from sot_tui.screens.reviews.loading import DiffLoader, LoadedDiff
lazy from sot_tui.screens.window_state import MachineState

_STATE_STYLES = {"warn": "b $error", "removed": "$state-error", "blocked": "b $state-blocked", "done": "$state-done"}


def format_line_counts(loaded: LoadedDiff, cells: int) -> Content:
    """Return the numbers of files, and of lines added and removed, in this diff."""
    totals = sum_changed_files_and_lines(tuple(entry.file for entry in loaded.diff.files))
    plus, minus = summary.format_line_counts(totals.added, totals.removed)
    size = Content.assemble((f" {plus}", "$state-done"), (f" {minus:>3}", "$state-error"))
    return Content.styled(show.fit_to_width(pluralize(totals.files, "file"), cells - len(size)), "$faint") + size


def _get_base_branch_name(status: GitStatus) -> str:
    return status.base if status.ahead is not None else ""


def format_diff_range_tabs(status: GitStatus, loader: DiffLoader, cells: int) -> list[tuple[Content, str]]:
    """Return the label and the click action of each of the three diff tabs."""
    base = _get_base_branch_name(status)
    names = [
        "Since I accepted" if loader.accepted else "Since I last looked",
        f"All since {base}" if base and not base.startswith(WORKTREE_BRANCH_PREFIX) else "All",
        "Not committed",
    ]
    if len("   ".join(names)) > cells:
        names[1] = "All"
    return [
        (
            show.make_sanitized_content(name, "b u" if shown is loader.range else "$faint"),
            f"act('next_view', '{at + 1}')",
        )
        for at, (shown, name) in enumerate(zip(DiffRange, names, strict=False))
    ]


def format_branch_status_line(loaded: LoadedDiff, viewed_marks: Collection[str], now: float) -> Content:
    """Return the branch and its distance from the base branch, the number of viewed files, and the diff's age."""
    status = loaded.status
    files = loaded.diff.files
    viewed = sum(entry.fingerprint in viewed_marks for entry in files)
    parts = (
        status.branch,
        f"{viewed} of {len(files)} viewed" if viewed else "",
        *summary.list_git_status_notes_for_display(status),
        *summary.describe_branch_status(status),
        f"updated {summary.format_age(status.at, now)}",
    )
    return show.make_sanitized_content(" · ".join(filter(None, parts)) if loaded.version.tree else "", "$faint")


def list_notices_above_diff(loaded: LoadedDiff, loader: DiffLoader, now: float) -> list[str]:
    """Return the sentence above the diff: what the diff leaves out or why it is empty."""
    status = loaded.status
    note = loaded.diff.note
    if loaded.version.tree and not loaded.diff.files:
        base = _get_base_branch_name(status) if loader.range is not DiffRange.UNCOMMITTED else ""
        note = f"Nothing has changed since {base}" if base else "Everything is committed"
        if loaded.diff.is_since_seen and not loader.accepted:
            seen_at = loader.seen.at
            age = f", {summary.format_age(seen_at, now)}" if seen_at else ""
            note = f"Nothing has changed since you last looked{age}"
    return [note] if note else []


def format_title(machine: MachineState, line: AgentListEntry, progress: str, width: int) -> Content:
    """Return a task's title with its state, so that a warning is in sight wherever the page is scrolled to."""
    project = name_projects(machine.dashboard.all_agents.entries.values()).get(line.project, "")
    right = show.make_sanitized_content("  " + " · ".join(filter(None, (project, progress))), "$second")
    word = format_word(machine.fleet, line, machine.now())
    notes = format_notes(machine.fleet, line, machine.now(), narrow=True)
    spans = join_word_and_notes(word, notes) if line.has_result else ()
    state = Content.assemble(" ", *((text, _STATE_STYLES.get(part, "$second")) for text, part in spans))
    title = show.sanitize(line.label.title or line.caption)
    if is_accepted(line):
        title = f"Accepted: {title}"
    room = max(1, width - right.cell_length)
    left = Content.styled(show.fit_to_width(title, max(1, room - state.cell_length)).rstrip(), "b") + state
    return left.truncate(room, pad=True) + right
