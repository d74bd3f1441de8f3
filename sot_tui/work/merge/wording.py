"""Describes a merge plan for the dialog and the shell, and writes the follow-up prompts for the agent. No I/O."""

from __future__ import annotations

import re
import shlex

from sot_tui.base.light_typing import TYPE_CHECKING
from sot_tui.base.text import sanitize
from sot_tui.work.merge.plan import PULL_REQUEST, SQUASH
from sot_tui.work.remove_worktree import SQUASHED_REFS
from sot_tui.work.worktrees import join_truncated

if TYPE_CHECKING:
    from collections.abc import Sequence

    from sot_tui.work.merge.plan import MergeOptions, MergePlan

_MAX_PROMPT_FILES = 50


def format_title(plan: MergePlan, options: MergeOptions) -> str:
    """Return a merge plan's heading, such as `Merge wt/fix into main`."""
    if not plan.subjects:
        return f"{plan.source.branch} has no commits to merge into {plan.target}"
    verb = "Squash" if options.method == SQUASH else "Merge"
    return f"{verb} {plan.source.branch} into {plan.target}"


def merge_blocked_reason(plan: MergePlan, options: MergeOptions) -> str:
    """Return why the merge cannot go ahead with these options and what to do about it, or "" if it can."""
    if options.method == PULL_REQUEST:
        return "A pull request is not a local merge. Use sot-tui merge --pr"
    if not plan.subjects:
        if _count_uncommitted_files(plan):
            return f"There is nothing to merge until the work in {plan.source.branch} is committed"
        return ""
    if not plan.result.tree:
        return f"{plan.source.branch} conflicts with {plan.target}"
    if plan.target_blocker:
        return plan.target_blocker
    if options.check and plan.settings.check and plan.uncommitted.changed:
        return "The check would test changes that are not committed. Commit or stash them first"
    return ""


def will_remove_worktree(plan: MergePlan, options: MergeOptions) -> bool:
    """Return whether the worktree will be removed after the merge."""
    return options.clean and not plan.keep_reason


def describe_plan(plan: MergePlan, options: MergeOptions) -> list[tuple[str, str]]:
    """Return everything that the merge will do, as (label, text) pairs."""
    source, details = plan.source, _describe_merge(plan, options) if plan.subjects else []
    if count := _count_uncommitted_files(plan):
        details.append(("Left out", f"{_pluralize(count, 'file')} not committed"))
    branch_and_folder = f"Branch {source.branch} and {source.path}"
    if will_remove_worktree(plan, options):
        details += [("Ends", ", ".join(occupant.name for occupant in plan.rows)), ("Removes", branch_and_folder)]
    else:
        details += [
            ("Keeps", branch_and_folder),
            ("Reason", plan.keep_reason if options.clean else ""),
        ]
    if plan.was_squashed or (options.method == SQUASH and plan.subjects):
        details.append(("Saves", f"Its commits, under {SQUASHED_REFS}/{source.branch}"))
    return [(label, text) for label, text in details if text]


def _describe_merge(plan: MergePlan, options: MergeOptions) -> list[tuple[str, str]]:
    counts = {word: int(count) for count, word in re.findall(r"(\d+) (file|ins|del)", plan.shortstat)}
    size = f"{_pluralize(counts.get('file', 0), 'file')}, +{counts.get('ins', 0)} -{counts.get('del', 0)}"
    check = plan.settings.check if options.check else ""
    behind_note = f" (runs without {_pluralize(plan.behind, 'newer commit')} of {plan.target})" if plan.behind else ""
    details = [
        ("Check", check and check + behind_note),  # first, so that it is always visible
        ("Adds", f"{_pluralize(len(plan.subjects), 'commit')}, {size}"),
        ("", join_truncated([subject.removesuffix(".") for subject in plan.subjects], 3, "; ")),
        ("Conflicts", "None" if plan.result.tree else join_truncated(plan.result.conflicts) or "In renamed folders"),
    ]
    return [*details, ("Updates", plan.target_folder + ", after undoing an interrupted merge" * plan.interrupted)]


def prompt_to_unblock_merge(plan: MergePlan) -> str:
    """Return a prompt that asks the agent to resolve conflicts or commit its work, or "" if neither would help."""
    if not plan.result.tree:
        files = join_truncated([f"- {sanitize(name)}" for name in plan.result.conflicts], _MAX_PROMPT_FILES, "\n")
        return (
            f"Your branch {plan.source.branch} conflicts with {plan.target}:\n{files}\n\n"
            f"Please run `git merge {shlex.quote(plan.target)}` in your folder, resolve the conflicts so that both "
            f"changes keep working, and commit. Do not change {plan.target} itself."
        )
    if _count_uncommitted_files(plan) and not (plan.subjects and plan.target_blocker):
        return f"Please commit your work on {plan.source.branch}, so that it can be merged into {plan.target}."
    return ""


def prompt_to_fix_check(plan: MergePlan, output: Sequence[str]) -> str:
    """Return a prompt that asks the agent to fix the failing check command."""
    request = f"The check `{plan.settings.check}` fails on {plan.source.branch}. Please fix that and commit."
    return "\n> ".join((f"{request} Its output ends with:\n", *map(sanitize, output))) if output else request


def _count_uncommitted_files(plan: MergePlan) -> int:
    return plan.uncommitted.changed + plan.uncommitted.untracked


def _pluralize(count: int, noun: str) -> str:
    return f"{count:,} {noun}{'s' * (count != 1)}"
