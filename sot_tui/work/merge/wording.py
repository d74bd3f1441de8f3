"""A plan in words, the same in the dialog and in a shell, and the tasks that an agent can be given about it. Pure."""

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


def title(plan: Plan, wish: Wish) -> str:
    """Return what goes where."""
    if not plan.subjects:
        return f"{plan.target} already has every commit of {plan.source.branch}"
    verb = {SQUASH: "Squash", PULL_REQUEST: "Pull request from"}.get(wish.method, "Merge")
    return f"{verb} {plan.source.branch} into {plan.target}"


def obstacle(plan: Plan, wish: Wish) -> str:
    """Return why a wish cannot be carried out, and what to do; empty when it can."""
    if not plan.subjects:
        if _loose(plan):
            return f"There is nothing to merge until the work in {plan.source.branch} is committed"
        return "There is nothing to open a pull request for" if wish.method == PULL_REQUEST else ""
    if wish.method == PULL_REQUEST:
        if not plan.remote:
            return "A pull request needs GitHub's gh and a remote to push to"
    elif not plan.result.tree:
        return f"{plan.source.branch} conflicts with {plan.target}"
    elif plan.held:
        return plan.held
    if wish.check and plan.settings.check and plan.loose.changed:
        return "The check would test changes that are not committed. Commit or stash them first"
    return ""


def removes(plan: Plan, wish: Wish) -> bool:
    """Tell whether the worktree goes afterwards."""
    return wish.clean and wish.method != PULL_REQUEST and not plan.stays


def lines(plan: Plan, wish: Wish) -> list[tuple[str, str]]:
    """Return all that will happen, each with a label."""
    source, found = plan.source, _merge_lines(plan, wish) if plan.subjects else []
    if count := _loose(plan):
        found.append(("Left out", f"{_counted(count, 'file')} not committed"))
    both = f"Branch {source.branch} and {source.path}"
    if removes(plan, wish):
        found += [("Ends", ", ".join(one.name for one in plan.rows)), ("Removes", both)]
    else:
        found += [("Keeps", both), ("Reason", plan.stays if wish.clean and wish.method != PULL_REQUEST else "")]
    if plan.was_squashed or (wish.method == SQUASH and plan.subjects):
        found.append(("Saves", f"Its commits, under {MERGED}/{source.branch}"))
    return [(label, text) for label, text in found if text]


def _merge_lines(plan: Plan, wish: Wish) -> list[tuple[str, str]]:
    counts = {word: int(count) for count, word in re.findall(r"(\d+) (file|ins|del)", plan.size)}
    size = f"{_counted(counts.get('file', 0), 'file')}, +{counts.get('ins', 0)} -{counts.get('del', 0)}"
    check = plan.settings.check if wish.check else ""
    without = f" (runs without {_counted(plan.behind, 'newer commit')} of {plan.target})" if plan.behind else ""
    found = [
        ("Check", check and check + without),  # first, so that nothing can push it out of sight
        ("Adds", f"{_counted(len(plan.subjects), 'commit')}, {size}"),
        ("", some([subject.removesuffix(".") for subject in plan.subjects], 3, "; ")),
        ("Conflicts", "None" if plan.result.tree else some(plan.result.conflicts) or "In renamed folders"),
    ]
    if wish.method == PULL_REQUEST:
        more = f", with {_counted(plan.unpushed, 'unpushed commit')} of {plan.target}" if plan.unpushed else ""
        return [*found, ("Pushes", plan.remote and f"{plan.source.branch} to {plan.remote}{more}")]
    return [*found, ("Updates", plan.holder + ", after undoing an interrupted merge" * plan.interrupted)]


def task(plan: Plan) -> str:
    """Return the message that asks the agent to remove what is in the way; empty if it can do nothing."""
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
    """Return the message that asks the agent to make the check pass."""
    ask = f"The check `{plan.settings.check}` fails on {plan.source.branch}. Please fix that and commit."
    return "\n> ".join((f"{ask} Its output ends with:\n", *map(visible, output))) if output else ask


def _loose(plan: Plan) -> int:
    return plan.loose.changed + plan.loose.untracked


def _counted(count: int, thing: str) -> str:
    return f"{count:,} {thing}{'s' * (count != 1)}"
