"""Describes a merge plan for the dialog and the shell, and writes the follow-up prompts for the agent. No I/O."""

from __future__ import annotations

import re
import shlex

from sot_tui.base.light_typing import TYPE_CHECKING
from sot_tui.base.text import visible
from sot_tui.work.merge.plan import PULL_REQUEST, SQUASH
from sot_tui.work.remove_worktree import MERGED
from sot_tui.work.worktrees import some

if TYPE_CHECKING:
    from collections.abc import Sequence

    from sot_tui.work.merge.plan import Plan, Wish

_TASK_FILES = 50


def title(plan: Plan, options: Wish) -> str:
    """Return a merge plan's heading, such as `Merge wt/fix into main`."""
    if not plan.subjects:
        return f"{plan.target} already has every commit of {plan.source.branch}"
    verb = {SQUASH: "Squash", PULL_REQUEST: "Pull request from"}.get(options.method, "Merge")
    return f"{verb} {plan.source.branch} into {plan.target}"


def obstacle(plan: Plan, options: Wish) -> str:
    """Return why the merge cannot go ahead with these options and what to do about it, or "" if it can."""
    if not plan.subjects:
        if _loose(plan):
            return f"There is nothing to merge until the work in {plan.source.branch} is committed"
        return "There is nothing to open a pull request for" if options.method == PULL_REQUEST else ""
    if options.method == PULL_REQUEST:
        if not plan.remote:
            return "A pull request needs GitHub's gh and a remote to push to"
    elif not plan.result.tree:
        return f"{plan.source.branch} conflicts with {plan.target}"
    elif plan.held:
        return plan.held
    if options.check and plan.settings.check and plan.loose.changed:
        return "The check would test changes that are not committed. Commit or stash them first"
    return ""


def removes(plan: Plan, options: Wish) -> bool:
    """Return whether the worktree will be removed after the merge."""
    return options.clean and options.method != PULL_REQUEST and not plan.stays


def lines(plan: Plan, options: Wish) -> list[tuple[str, str]]:
    """Return everything that the merge will do, as (label, text) pairs."""
    source, details = plan.source, _merge_lines(plan, options) if plan.subjects else []
    if count := _loose(plan):
        details.append(("Left out", f"{_counted(count, 'file')} not committed"))
    branch_and_folder = f"Branch {source.branch} and {source.path}"
    if removes(plan, options):
        details += [("Ends", ", ".join(occupant.name for occupant in plan.rows)), ("Removes", branch_and_folder)]
    else:
        details += [
            ("Keeps", branch_and_folder),
            ("Reason", plan.stays if options.clean and options.method != PULL_REQUEST else ""),
        ]
    if plan.was_squashed or (options.method == SQUASH and plan.subjects):
        details.append(("Saves", f"Its commits, under {MERGED}/{source.branch}"))
    return [(label, text) for label, text in details if text]


def _merge_lines(plan: Plan, options: Wish) -> list[tuple[str, str]]:
    counts = {word: int(count) for count, word in re.findall(r"(\d+) (file|ins|del)", plan.size)}
    size = f"{_counted(counts.get('file', 0), 'file')}, +{counts.get('ins', 0)} -{counts.get('del', 0)}"
    check = plan.settings.check if options.check else ""
    behind_note = f" (runs without {_counted(plan.behind, 'newer commit')} of {plan.target})" if plan.behind else ""
    details = [
        ("Check", check and check + behind_note),  # first, so that it is always visible
        ("Adds", f"{_counted(len(plan.subjects), 'commit')}, {size}"),
        ("", some([subject.removesuffix(".") for subject in plan.subjects], 3, "; ")),
        ("Conflicts", "None" if plan.result.tree else some(plan.result.conflicts) or "In renamed folders"),
    ]
    if options.method == PULL_REQUEST:
        unpushed_note = f", with {_counted(plan.unpushed, 'unpushed commit')} of {plan.target}" if plan.unpushed else ""
        return [*details, ("Pushes", plan.remote and f"{plan.source.branch} to {plan.remote}{unpushed_note}")]
    return [*details, ("Updates", plan.holder + ", after undoing an interrupted merge" * plan.interrupted)]


def task(plan: Plan) -> str:
    """Return a prompt that asks the agent to resolve conflicts or commit its work, or "" if neither would help."""
    if not plan.result.tree:
        files = some([f"- {visible(name)}" for name in plan.result.conflicts], _TASK_FILES, "\n")
        return (
            f"Your branch {plan.source.branch} conflicts with {plan.target}:\n{files}\n\n"
            f"Please run `git merge {shlex.quote(plan.target)}` in your folder, resolve the conflicts so that both "
            f"changes keep working, and commit. Do not change {plan.target} itself."
        )
    if _loose(plan) and not (plan.subjects and plan.held):
        return f"Please commit your work on {plan.source.branch}, so that it can be merged into {plan.target}."
    return ""


def check_task(plan: Plan, output: Sequence[str]) -> str:
    """Return a prompt that asks the agent to fix the failing check command."""
    request = f"The check `{plan.settings.check}` fails on {plan.source.branch}. Please fix that and commit."
    return "\n> ".join((f"{request} Its output ends with:\n", *map(visible, output))) if output else request


def _loose(plan: Plan) -> int:
    return plan.loose.changed + plan.loose.untracked


def _counted(count: int, noun: str) -> str:
    return f"{count:,} {noun}{'s' * (count != 1)}"
