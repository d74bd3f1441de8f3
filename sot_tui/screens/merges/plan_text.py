"""Renders a `MergeDialogModel` as the text of the merge dialog. No I/O.

A plan consists of "facts": (label, text) pairs such as `("Check", "make test")`. Its digest says, by their positions,
which facts are commands, which are conflicts, and which are routine and shown only with the details.
"""

import os
from collections.abc import Iterable
from typing import NamedTuple

from textual.content import Content

from sot_tui.base.plurals import pluralize
from sot_tui.fleet.overview import quote_title
from sot_tui.git.merges.pending.expectation import describe_check, list_conflicts_between_requests, summarize_landing
from sot_tui.git.merges.plan import PULL_REQUEST
from sot_tui.screens import show
from sot_tui.screens.actions import KeyContext, key_label_for
lazy from sot_tui.screens.merges.model import MergeDialogModel, PlannedMerge

LABEL_CELLS = 12
_COUNT_CELLS = 4
"""The width of the summary's first column: a count of up to three digits, and a space."""
_DIVIDER_CELLS = 4
"""The cells that a divider needs beside its title."""
_MAX_FACT_LINES = 12
_MAX_OUTCOME_LINES = 5
_MAX_NOTE_LINES = 3
_UNLIMITED_LINES = 1000

_NEWLINE = Content("\n")


class RenderedPlan(NamedTuple):
    text: Content
    rows_to_read: int = 0
    """How many of its first rows the user must have seen, because they end with words that go into commits."""


def format_edit_hint() -> str:
    return f" {key_label_for('up', KeyContext.MERGE)} to edit"


def render_outcome(model: MergeDialogModel, width: int) -> Content:
    """Render the sentences that lead the dialog. Several merges have a summary in the plan instead."""
    if not model.is_for_single_agent or model.method == PULL_REQUEST:
        return Content("")
    merges = model.planned_merges
    return _render_outcome_of(model, merges[0], width) if merges else Content("")


def render_plan(model: MergeDialogModel, width: int) -> RenderedPlan:
    """Render the merge plan for the dialog.

    For several agents, it shows the commands that the user has not approved, a summary, and on request the details.
    """
    if model.opens_pull_requests:
        return RenderedPlan(_render_pull_request_note(model, width))
    lines = _render_leading_facts(model, width)
    reports = []
    if model.is_planned_for_request or not model.is_for_single_agent:
        lines += _render_summary(model, width)
        reports = _render_reports(model, width)
    # The words for commits follow the summary or the facts, so that they push no warning out of sight.
    details = [] if model.is_summary else _render_details(model, width)
    if model.is_for_single_agent:
        words = _render_own_words(model, width)
        to_read = [*lines, *details, *words]
        rest = reports
    else:
        words = _render_subjects(model, width)
        to_read = [*lines, *words]
        rest = [*reports, *details]
    rows_to_read = len(_NEWLINE.join(to_read).split()) if words else 0
    return RenderedPlan(_NEWLINE.join([*to_read, *rest]), rows_to_read)


def _render_details(model: MergeDialogModel, width: int) -> list[Content]:
    """Render each task's own facts, without the commands that lead the plan."""
    commands = _list_command_facts(model)
    lines = []
    for merge in model.planned_merges:
        if not model.is_for_single_agent:
            lines += _render_task_heading(model, merge, width)
        facts = [fact for fact in _list_visible_facts(model, merge) if fact not in commands]
        lines += _render_facts(facts, width)
    return lines


def do_commands_fit(model: MergeDialogModel, width: int, rows: int) -> bool:
    """Return whether the set-up and check commands are fully visible in the merge plan's first `rows` lines."""
    # Wrapping to one line more than the plan allows reveals a command that the plan would cut short.
    heights = [
        len(show.format_with_hanging_indent(label, text, width, LABEL_CELLS, _MAX_FACT_LINES + 1).split())
        for label, text in _list_command_facts(model)
    ]
    return sum(heights) <= rows and max(heights, default=0) <= _MAX_FACT_LINES


def _render_leading_facts(model: MergeDialogModel, width: int) -> list[Content]:
    request_facts = dict.fromkeys(fact for preview in model.previews for fact in preview.request_facts)
    return _render_facts([*_list_command_facts(model), *request_facts], width)


def _list_command_facts(model: MergeDialogModel) -> list[tuple[str, str]]:
    """Return the set-up and check commands to show, each once. A summary omits those that the user has approved."""
    facts: list[tuple[str, str]] = []
    for merge in model.planned_merges:
        if model.is_summary and merge.preview.are_commands_approved:
            continue
        positions = merge.description.digest.commands
        facts += [fact for position, fact in enumerate(merge.description.facts) if position in positions]
    return list(dict.fromkeys(facts))


def _list_visible_facts(model: MergeDialogModel, merge: PlannedMerge) -> list[tuple[str, str]]:
    """Return the facts of one planned merge, without those that are hidden or that the summary already has."""
    digest = merge.description.digest
    hidden: set[int] = set()
    if not model.shows_details:
        hidden.update(digest.routine)
    if not model.is_for_single_agent:  # the summary has the conflicts
        hidden.update(digest.conflicts)
    facts = [fact for position, fact in enumerate(merge.description.facts) if position not in hidden]
    if model.is_planned_for_request and model.is_for_single_agent:  # the summary has its warning and upstream
        return [(label, text) for label, text in facts if label != "Upstream"]
    if merge.preview.headline:
        facts.insert(0, ("Report", merge.preview.headline))
    if merge.preview.doubts:
        return [("Warning", merge.preview.doubts), *facts]
    return facts


def _render_facts(facts: Iterable[tuple[str, str]], width: int) -> list[Content]:
    return [show.format_with_hanging_indent(label, text, width, LABEL_CELLS, _MAX_FACT_LINES) for label, text in facts]


def _render_task_heading(model: MergeDialogModel, merge: PlannedMerge, width: int) -> list[Content]:
    """Render the lines that begin the details of one of several tasks: a gap, a divider and the outcome."""
    heading = model.format_heading(merge)
    if merge.preview.agent not in model.titled:
        heading = f"{model.get_name(merge.preview)}: {heading}"
    title = show.fit_to_width(show.sanitize(heading), width - _DIVIDER_CELLS).rstrip()
    lines = [Content(""), show.render_titled_divider(title, width)]
    outcome = _render_outcome_of(model, merge, width)
    if outcome:
        lines.append(outcome)
    return lines


def _render_outcome_of(model: MergeDialogModel, merge: PlannedMerge, width: int) -> Content:
    if model.shows_details:
        return Content("")
    text = model.name_tasks_in(_describe_outcome(merge, is_titled=merge.preview.agent in model.titled))
    return _render_paragraph(text, width, _MAX_OUTCOME_LINES) if text else Content("")


def _describe_outcome(merge: PlannedMerge, *, is_titled: bool) -> str:
    """Return what the target gains and what becomes of the worktree. Empty if it is blocked or only commits."""
    description = merge.description
    target = merge.shown.target
    digest = description.digest
    if description.blocker or digest.is_in_place:
        return ""
    sentences = []
    if digest.added:
        commits, size = digest.added
        sentences.append(f"Adds {commits} to {target} ({size}).")
    elif description.commits_leftovers:
        sentences.append(f"Adds the uncommitted work to {target}.")
    if not description.removes_worktree:
        sentences.append("Keeps the branch and its folder.")
    elif digest.ends:
        names = digest.ends.split(", ")
        if is_titled:  # the heading calls the task by its title, so the agent's name would mean nothing here
            names = ["its agent" if name == merge.preview.name else name for name in names]
        sentences.append(f"Removes the branch and its worktree, and ends {', '.join(names)}.")
    else:
        sentences.append("Removes the branch and its worktree.")
    return " ".join(sentences)


def _render_pull_request_note(model: MergeDialogModel, width: int) -> Content:
    """Render the text that replaces the plan if confirming only opens the pull request dialogs."""
    if model.is_for_single_agent:
        text = "The next step shows what will be pushed, and lets you edit the text."
        return show.make_sanitized_content(text, "$second")
    warnings = list_conflicts_between_requests(model.forecasts, _quote_names(model))
    lines = [show.format_with_hanging_indent("Warning", text, width, LABEL_CELLS, _MAX_NOTE_LINES) for text in warnings]
    text = "The next steps show what each one pushes, one after the other."
    lines.append(show.make_sanitized_content(text, "$second"))
    return _NEWLINE.join(lines)


def _render_summary(model: MergeDialogModel, width: int) -> list[Content]:
    """Render how many tasks will land and how, followed by the notes on those tasks."""
    forecasts = model.forecasts
    merges = model.planned_merges
    summary = summarize_landing(
        forecasts, _quote_names(model), _describe_manner(merges), for_request=model.is_planned_for_request
    )
    lines = [
        show.format_with_hanging_indent(f"{count:>3}", text, width, _COUNT_CELLS, _MAX_FACT_LINES, "b")
        for count, text in summary
    ]
    notes = _list_notes(model, _list_landing(model))
    if model.rivals:
        name = _quote_names(model)[next(iter(model.rivals))]
        key = key_label_for("reply", KeyContext.MERGE)
        notes.insert(0, f"To land {name} too, press {key}: its agent resolves the conflict, and nothing is merged yet")
    return lines + [_render_note(note, width) for note in notes]


def _list_landing(model: MergeDialogModel) -> list[PlannedMerge]:
    forecasts = model.forecasts
    return [merge for merge in model.planned_merges if not forecasts[merge.preview.agent].stays]


def _render_own_words(model: MergeDialogModel, width: int) -> list[Content]:
    """Render what a single merge writes into commits, apart from a message that its field shows whole."""
    facts = []
    for merge in model.planned_merges:
        message = model.get_commit_message(merge)
        if LABEL_CELLS + show.cell_width(message + format_edit_hint()) > width:
            facts.append(("In full", message))
        facts.append(("Subject", model.get_added_subject(merge)))
    return [
        show.format_with_hanging_indent(label, text, width, LABEL_CELLS, _UNLIMITED_LINES)
        for label, text in facts
        if text
    ]


def _render_subjects(model: MergeDialogModel, width: int) -> list[Content]:
    """Render what a landing writes into commits, also for the tasks that are expected to stay: those are tried too."""
    merges = model.planned_merges
    subjects = [text for merge in merges for text in _list_subjects(model, merge)]
    if not subjects:
        return []
    file_count = sum(merge.preview.uncommitted_count for merge in merges if merge.description.commits_leftovers)
    heading = f"Commits {pluralize(file_count, 'file')}, and writes" if file_count else "Writes"
    lines = [show.format_with_hanging_indent("  -", text, width, _COUNT_CELLS, _UNLIMITED_LINES) for text in subjects]
    return [_render_note(f"{heading} these subjects:", width), *lines]


def _list_subjects(model: MergeDialogModel, merge: PlannedMerge) -> list[str]:
    return list(filter(None, (model.get_commit_message(merge), model.get_added_subject(merge))))


def _render_reports(model: MergeDialogModel, width: int) -> list[Content]:
    """Render the report of each task that lands, unless its commit's subject has said all of that."""
    names = _quote_names(model)
    lines = []
    for merge in _list_landing(model):
        headline = merge.preview.headline
        if headline and _simplify_wording(headline) != _simplify_wording(model.get_commit_message(merge)):
            lines.append(_render_note(f"{names[merge.preview.agent]} reports: {headline}", width))
    return lines


def _simplify_wording(text: str) -> str:
    return " ".join(text.replace("`", "").split()).rstrip(".!?").lower()


def _render_note(note: str, width: int) -> Content:
    return _render_paragraph(note, width, _MAX_NOTE_LINES).stylize_before("$second")


def _describe_manner(merges: list[PlannedMerge]) -> str:
    """Return the words that say how several tasks land, such as "after one check"."""
    is_checked = any(merge.shown.check for merge in merges)
    secs = max((merge.preview.check_secs for merge in merges), default=0)
    return describe_check(is_checked=is_checked, secs=secs)


def _list_notes(model: MergeDialogModel, landing: list[PlannedMerge]) -> list[str]:
    """Return notes on the tasks that will land: doubts about them, left-out files, removed worktrees."""
    names = _quote_names(model)
    notes = [f"{names[merge.preview.agent]}: {merge.preview.doubts}" for merge in landing if merge.preview.doubts]
    for merge in landing:
        warnings = (merge.description.facts[position] for position in merge.description.digest.warnings)
        notes += (f"{names[merge.preview.agent]} {label.lower()} {text}" for label, text in warnings)
    notes += [
        f"{names[merge.preview.agent]} leaves out {work}" for merge in landing for work in merge.preview.stray_work
    ]
    projects = dict.fromkeys(merge.shown.repository for merge in landing)
    if len(projects) > 1:  # a filter of the list may hide some of them
        methods = model.methods_by_project
        is_mixed = len({methods[project] for project in projects}) > 1
        listed = (os.path.basename(project) + (f" ({methods[project]})" if is_mixed else "") for project in projects)
        notes.append(f"They are in {len(projects)} projects: {', '.join(listed)}")
    with_leftovers = [merge for merge in landing if model.can_commit(merge.preview)]
    if with_leftovers and not model.commits_leftovers:
        tasks = pluralize(len(with_leftovers), "task")
        key = key_label_for("commit", KeyContext.MERGE)
        notes.append(f"The uncommitted files of {tasks} are left out; {key} includes them")
    removed = [merge for merge in landing if merge.description.removes_worktree]
    if removed:
        when = "Once it is merged," if model.is_planned_for_request else "Then"
        notes.append(f"{when} removes {pluralize(len(removed), 'worktree')}, and ends the agents there")
    return notes


def _render_paragraph(text: str, width: int, max_lines: int) -> Content:
    return show.format_with_hanging_indent("", text, width, label_cells=0, lines=max_lines)


def _quote_names(model: MergeDialogModel) -> dict[str, str]:
    return {preview.agent: quote_title(model.get_name(preview)) for preview in model.previews}
