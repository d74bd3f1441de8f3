"""Describes a pull request plan for the dashboard and the command line. No I/O."""

from collections.abc import Sequence

from sot_tui.base.plurals import pluralize
from sot_tui.git.branches.landed import SQUASHED_REFS
from sot_tui.git.merges.wording import WHY_KEPT
from sot_tui.git.pulls import status_text
from sot_tui.git.pulls.plan import PUSH_JUDGING_HOOKS, PUSHING_STEPS, PullRequestPlan, PullRequestStep
from sot_tui.git.pulls.push import CommitSummary, PushPlan, hide_credentials

_TITLES = {
    PullRequestStep.OPEN: "Pull request from {branch} into {base}",
    PullRequestStep.UPDATE: "Update pull request #{number} from {branch}",
    PullRequestStep.FORCE_UPDATE: "Replace the commits of pull request #{number}",
    PullRequestStep.MARK_READY: "Mark pull request #{number} as ready for review",
    PullRequestStep.MERGE: "Merge pull request #{number} into {base} on GitHub",
    PullRequestStep.AUTO_MERGE: "Enable auto-merge for pull request #{number}",
    PullRequestStep.CLEAN_UP: "Pull request #{number} has been merged into {base}",
}
_BUTTONS = {
    PullRequestStep.OPEN: "Push and open",
    PullRequestStep.UPDATE: "Push",
    PullRequestStep.FORCE_UPDATE: "Force push",
    PullRequestStep.MARK_READY: "Mark ready",
    PullRequestStep.MERGE: "Merge on GitHub",
    PullRequestStep.AUTO_MERGE: "Auto-merge",
    PullRequestStep.CLEAN_UP: "Clean up",
}


def format_plan_title(plan: PullRequestPlan) -> str:
    """Return a plan's heading, such as `Pull request from wt/fix into main`."""
    number = plan.pull.number if plan.pull else None
    return _TITLES[plan.step].format(branch=plan.checkout.branch, base=plan.base, number=number)


def format_pull_request_button_label(plan: PullRequestPlan) -> str:
    """Return the label of the button that carries out a pull request plan."""
    return (
        "Force push and open" if plan.step is PullRequestStep.OPEN and needs_force_push(plan) else _BUTTONS[plan.step]
    )


def needs_force_push(plan: PullRequestPlan) -> bool:
    """Return whether carrying a plan out would replace commits on the remote, other than the forge's own update."""
    if plan.step not in PUSHING_STEPS or plan.push is None:
        return False
    return bool(plan.push.replaced) and not plan.push.only_adds


def build_unblock_pull_request_prompt(plan: PullRequestPlan) -> str:
    """Return a prompt that asks the agent to fix what blocks its pull request, or to commit its work.

    Returns "" if there is nothing to ask for.
    """
    has_leftovers = plan.uncommitted.changed or plan.uncommitted.untracked
    request = f"Please commit your work on {plan.checkout.branch}, so that it can be pushed."
    return plan.fix_prompt or (request if has_leftovers else "")


def list_commit_hooks(plan: PullRequestPlan) -> list[str]:
    """Return the user's hooks that judge the branch before it is pushed."""
    return [name for name in PUSH_JUDGING_HOOKS if plan.checking and plan.checking.has_hook(name)]


def list_pull_request_plan_details(
    plan: PullRequestPlan, *, check: bool = True, clean: bool = True, hooks: bool = True
) -> list[tuple[str, str]]:
    """Describe a pull request plan for the user, as (label, text) pairs. Every commit to be pushed is listed."""
    pull = plan.pull
    details: list[tuple[str, str]] = []
    if plan.checking:
        settings = plan.checking.settings
        check_command = settings.check if check else ""
        hook_names = ", ".join(list_commit_hooks(plan) if hooks else ())
        setup = settings.setup if check_command or hook_names else ""
        details += [("Set-up", setup), ("Check", check_command), ("Hooks", hook_names)]
    if pull:
        label = "Earlier" if plan.step is PullRequestStep.OPEN else "Status"
        details += [(label, status_text.describe_pull_request(pull)), ("", pull.url), ("", pull.omitted)]
    if plan.push and plan.step in PUSHING_STEPS:
        details += _describe_push(plan, plan.push)
    elif plan.push and plan.push.replaced:
        details += _format_commit_list("Also has", f"{{}} that {plan.checkout.branch} lacks", plan.push.replaced)
    count = plan.uncommitted.changed + plan.uncommitted.untracked
    if count:
        details.append(("Left out", f"{pluralize(count, 'file')} not committed"))
    details.append(("Left out", "; ".join(plan.stray_work)))
    return [(label, text) for label, text in (*details, *_list_cleanup_summary_fields(plan, clean=clean)) if text]


def _describe_push(plan: PullRequestPlan, push: PushPlan) -> list[tuple[str, str]]:
    details = [("Pushes", f"{push.branch} to {push.remote} ({hide_credentials(push.url)})")]
    if plan.step is PullRequestStep.OPEN:
        details.append(("Opens in", f"{plan.project.full_name}, with {pluralize(len(plan.commits), 'commit')}"))
    inherited = sum(commit.id in plan.inherited for commit in push.new_commits)
    note = f", including {inherited} unpushed from {plan.checkout.base}" if inherited else ""
    details += _format_commit_list("Publishes", "{}", push.new_commits, note)
    if push.catch_up:
        details.append(
            ("Copies", f"{pluralize(len(push.catch_up), 'commit')} that {plan.project.full_name} already has")
        )
    if push.only_adds:
        details.append(("Replaces", f"The update from {plan.base} that was made on {push.remote}"))
    elif push.replaced:
        details += _format_commit_list("Replaces", "{}", push.replaced, f" on {push.remote}, with --force-with-lease")
    return details


def _format_commit_list(
    label: str, heading: str, commits: Sequence[CommitSummary], note: str = ""
) -> list[tuple[str, str]]:
    """Return a labelled summary, then one unlabelled line for each commit. `{}` in `heading` becomes their count."""
    summary = heading.replace("{}", pluralize(len(commits), "commit"), 1) + note
    return [(label, summary), *(("", f"{commit.id[:10]} {commit.subject}") for commit in commits)]


def _list_cleanup_summary_fields(plan: PullRequestPlan, *, clean: bool) -> list[tuple[str, str]]:
    removal = plan.removal
    if removal is None:
        return []
    branch_and_folder = f"Branch {removal.source.branch} and {removal.source.path}"
    if removal.keep_reason or not clean:
        return [("Keeps", branch_and_folder), (WHY_KEPT, removal.keep_reason if clean else "")]
    return [
        ("Teardown", removal.settings.teardown),
        ("Ends", ", ".join(occupant.name for occupant in removal.rows)),
        ("Removes", branch_and_folder),
        ("Saves", f"Its commits, under {SQUASHED_REFS}/{removal.source.branch}"),
    ]
