"""Prints the plans of `sot-tui merge`: one task's in full, and several tasks' as a summary with the exceptions."""

from collections import Counter
from collections.abc import Mapping, Sequence

from sot_tui.base.records import Record
from sot_tui.base.text import sanitize_line
from sot_tui.cli.commands.worktree.confirming import list_landing_commands
from sot_tui.cli.shared.console import write_stdout
from sot_tui.fleet.queries.branch_titles import add_titles_to_branches, collect_task_titles_by_folder, get_title
from sot_tui.git.merges import messages, order, passed_trees, wording
from sot_tui.git.merges.pending.expectation import (
    LandingForecast,
    describe_check,
    format_landing_title,
    summarize_landing,
)
from sot_tui.git.merges.plan import PULL_REQUEST, MergeOptions, MergePlan
from sot_tui.git.merges.wording import WHY_KEPT, FactRole
from sot_tui.git.working_copy import approval
from sot_tui.git.worktrees import join_names_with_limit
lazy from sot_tui.fleet.agent_view import AgentView
lazy from sot_tui.fleet.values.fleet import Fleet


class PlannedMerge(Record):
    """One agent's merge as it is shown for confirmation: the plan, the chosen options and any warning."""

    agent: AgentView
    plan: MergePlan
    options: MergeOptions
    warning: str = ""
    headline: str | None = None
    edits: tuple[str, ...] = ()
    """In a main checkout, a line for each agent with the files that it is known to have edited."""

    @property
    def can_start(self) -> bool:
        """Whether the plan has work to merge or a worktree to remove, and nothing in it blocks the merge."""
        has_work = wording.has_work_to_merge(self.plan, self.options)
        has_effect = has_work or wording.will_remove_worktree(self.plan, self.options)
        return has_effect and not wording.find_merge_blocker(self.plan, self.options)

    def list_commands(self) -> list[approval.ProjectCommand]:
        """Return the project's commands that this merge may run."""
        plan = self.plan
        if wording.has_work_to_merge(plan, self.options):
            return list_landing_commands(plan, is_checked=self.options.check)
        if wording.will_remove_worktree(plan, self.options):
            return approval.list_commands(plan.common, teardown=plan.settings.teardown)
        return []

    def list_added_words(self) -> list[tuple[str, str]]:
        """Return, as facts of a plan, all that is written into commits beyond the messages that the branch has."""
        facts = []
        if self.plan.will_commit_uncommitted_files(self.options):
            facts += _label_lines("Commit as", self.options.commit_message)
        if self.options.message:
            facts += _label_lines("Message", self.options.message)
        subject = messages.describe_added_subject(self.plan, self.options)
        if subject and subject != self.options.commit_message:
            facts.append(("Subject", subject))
        return facts

    def commit_despite_conflict(self) -> PlannedMerge:
        """Return a merge that commits the files before it meets their conflict, which a script can then resolve."""
        committed = self.plan.if_committed
        if committed is None or committed.result.tree:
            return self
        return self.replace(plan=self.plan.replace(if_committed=None))


def _label_lines(label: str, text: str) -> list[tuple[str, str]]:
    first, *others = text.split("\n")
    return [(label, first), *(("", line) for line in others)]


def collect_titles_by_branch(fleet: Fleet, merges: Sequence[PlannedMerge]) -> dict[str, str]:
    """Return the titles of these tasks and of those that they are merged into."""
    tasks = collect_task_titles_by_folder(fleet)
    titled = {(merge.plan.source.branch, get_title(merge.agent)) for merge in merges if not merge.plan.is_in_place}
    for merge in merges:
        titled |= {
            (merge.plan.target, title) for folder, title in tasks.items() if order.is_target_in(merge.plan, folder)
        }
    # Two projects may have a branch of the same name.
    counts = Counter(branch for branch, _ in titled)
    return {branch: title for branch, title in titled if counts[branch] == 1}


def print_plan(title: str, facts: Sequence[tuple[str, str]]) -> None:
    lines = (title, *(f"  {label:<10} {text}" for label, text in facts))
    write_stdout("".join(f"{sanitize_line(line, len(line) + 1)}\n" for line in lines))


def print_merge_plans(
    merges: Sequence[PlannedMerge],
    request_facts: Sequence[tuple[str, str]],
    titles: Mapping[str, str],
    *,
    in_full: bool,
) -> None:
    """Print what a landing will do. `in_full` prints every task's own plan before the summary."""
    if in_full or len(merges) == 1:
        for merge in merges:
            facts = _list_own_facts(merge)
            if len(merges) == 1:
                facts += request_facts
            print_plan(add_titles_to_branches(wording.format_merge_title(merge.plan, merge.options), titles), facts)
    if len(merges) > 1:
        targets = ", ".join(dict.fromkeys(merge.plan.target for merge in merges))
        method = PULL_REQUEST if merges[0].plan.for_request else merges[0].options.method
        by_folder = {merge.plan.source.path: merge.plan for merge in merges}
        options_by_folder = {merge.plan.source.path: merge.options for merge in merges}
        forecasts = order.LandingForecaster(by_folder).forecast(options_by_folder)
        title = format_landing_title(method, forecasts.values(), targets)
        print_plan(
            add_titles_to_branches(title, titles),
            [*_summarize(merges, forecasts, titles, in_full=in_full), *request_facts, *_list_added_words(merges)],
        )


def _list_own_facts(merge: PlannedMerge) -> list[tuple[str, str]]:
    facts = [("Report", merge.headline)] if merge.headline else []
    facts += wording.list_merge_plan_details(merge.plan, merge.options)
    facts += (("Edited by", line) for line in merge.edits)
    facts += merge.list_added_words()
    if merge.warning:
        facts.append(("Warning", merge.warning))
    return facts


def _list_added_words(merges: Sequence[PlannedMerge]) -> list[tuple[str, str]]:
    """List them also for the tasks that are expected to stay, since those are still tried."""
    facts = []
    for merge in merges:
        for label, text in merge.list_added_words():
            facts.append((label, f"{merge.plan.source.branch}: {text}" if label else text))
    return facts


def _summarize(
    merges: Sequence[PlannedMerge],
    forecasts: Mapping[str, LandingForecast],
    titles: Mapping[str, str],
    *,
    in_full: bool,
) -> list[tuple[str, str]]:
    first = merges[0]
    is_checked = first.options.check and any(merge.plan.settings.check for merge in merges)
    check = describe_check(is_checked=is_checked, secs=passed_trees.read_duration(first.plan))
    names = {merge.plan.source.path: merge.plan.source.branch for merge in merges}
    summary = summarize_landing(forecasts, names, check, for_request=first.plan.for_request)
    lines = [(f"{count:>10}", add_titles_to_branches(text, titles)) for count, text in summary]
    if in_full:
        return lines
    landing = [merge for merge in merges if not forecasts[merge.plan.source.path].stays]
    # A task that is expected to stay is still tried, so its commands are shown too.
    commands = _list_facts(merges, FactRole.COMMAND)
    lines += commands
    for merge in landing:
        if merge.headline:
            lines.append(("Report", f"{add_titles_to_branches(merge.plan.source.branch, titles)}: {merge.headline}"))
    lines += [("Edited by", line) for merge in landing for line in merge.edits]
    lines += [(label, add_titles_to_branches(text, titles)) for label, text in _list_exceptions(landing)]
    removed = sum(wording.will_remove_worktree(merge.plan, merge.options) for merge in landing)
    if removed:
        noun = "worktrees and branches" if removed > 1 else "worktree and branch"
        when = " once it is merged" if first.plan.for_request else ""
        lines.append(("Removes", f"{removed} {noun}{when}, and ends the agents there"))
    return lines


def _list_facts(merges: Sequence[PlannedMerge], role: FactRole) -> dict[tuple[str, str], list[str]]:
    """Return each distinct label and text that has this role, with the branches that it is true of."""
    branches: dict[tuple[str, str], list[str]] = {}
    for merge in merges:
        for fact in wording.list_plan_facts(merge.plan, merge.options):
            if fact.role is role:
                branches.setdefault((fact.label, fact.text), []).append(merge.plan.source.branch)
    return branches


def _list_exceptions(merges: Sequence[PlannedMerge]) -> list[tuple[str, str]]:
    warnings = {merge.warning for merge in merges}
    lines = [("Warning", f"{merge.plan.source.branch}: {merge.warning}") for merge in merges if merge.warning]
    if lines[1:] and len(warnings) == 1:
        lines = [("Warning", f"Each task: {merges[0].warning}")]
    facts = _list_facts(merges, FactRole.WARNING) | _list_facts(merges, FactRole.NOTABLE)
    labels = [label for label, _ in facts]
    for label, text in sorted(facts, key=lambda fact: labels.index(fact[0])):
        branches = facts[label, text]
        is_true_of_all = len(branches) == len(merges) > 1
        subject = "" if is_true_of_all else f"{join_names_with_limit(branches, 3)}: "
        # In a task's own plan, the reason stands below the line that says what is kept.
        lines.append(("Keeps" if label == WHY_KEPT else label, subject + text))
    return lines
