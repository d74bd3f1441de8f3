"""At home: holds a server's work to the rules of any landing. Raises SotError or OSError.

The user's commit hooks run on its files with the user's rights, so they run only once the user has confirmed. The
project's set-up does not run on them at all.
"""

from sot_tui.base.errors import RefusedError
from sot_tui.git import checkout, project as projects, repos, runner, worktrees
from sot_tui.git.checks.output import pick_failure_line
from sot_tui.git.merges import dry_run, hooks, inspection, plan as plans, wording, workbench
from sot_tui.git.merges.commits import CommitsToMerge
from sot_tui.git.merges.context import MergeContext, MergeStoppedError
from sot_tui.git.merges.vetting import private_files
from sot_tui.git.merges.vetting.hook_verdict import WholeChange
from sot_tui.git.untrusted import checkout_guard
lazy from sot_tui.git.merges.pending.offers import Offer

_BRANCH = f"{worktrees.BRANCH_PREFIX}from-server"
"""The branch on which the hooks find the work. The server's own names are not trusted."""


class ArrivedWork:
    """A fetched offer that is to land on `branch`."""

    def __init__(self, project: str, branch: str, offer: Offer) -> None:
        self._project = project
        self._branch = branch
        self._offer = offer
        self._common = repos.find_common_git_folder(project)
        self._config_entries = projects.read_git_config(project)
        self._hooks = hooks.find_hooks(
            project, self._common, dict(self._config_entries), offer.old, hooks.JUDGING_HOOKS
        )

    def _list_commits(self, *options: str) -> list[str]:
        return runner.read_git(self._project, "rev-list", *options, f"{self._offer.old}..{self._offer.new}").split()

    def find_blocker(self) -> str | None:
        """Return why the work must never land. The server has looked too, but it is not trusted."""
        project = self._project
        commits = self._list_commits()
        if files := private_files.find_private_files_in_commits(project, project, self._offer.old, commits):
            return f"This work adds {wording.describe_private_files(files)}. That never lands"
        return None

    def list_hooks(self) -> list[str]:
        """Return the names of the user's hooks that apply to this landing."""
        names = dict.fromkeys(hook.name for hook in self._hooks)
        if hooks.PRE_MERGE_COMMIT in names and not self._list_commits("--first-parent", "--merges"):
            del names[hooks.PRE_MERGE_COMMIT]
        return list(names)

    def can_be_checked_out(self) -> bool:
        """Work that would make git itself run the server's code can only go to a new branch, and no hook sees it."""
        return checkout_guard.find_hazard(self._project, self._offer.old, self._offer.new) is None

    def run_hooks(self, context: MergeContext) -> None:
        """Raise RefusedError if the hooks refuse the work. The caller holds the repository's lock."""
        offer = self._offer
        change = WholeChange(offer.old, offer.new, _BRANCH, self.list_hooks())
        try:
            workbench.judge_finished_commits(context, self._build_plan(), change)
        except MergeStoppedError as stopped:
            result = stopped.result
            cause = pick_failure_line(result.output)
            raise RefusedError(f"{result.message}: {cause}" if cause else result.message) from stopped

    def _build_plan(self) -> plans.MergePlan:
        """Return the plan of a fast-forward to the offer, with all that the scratch worktree needs."""
        project = self._project
        offer = self._offer
        return plans.MergePlan(
            repo=plans.find_repository(project),
            common=self._common,
            source=worktrees.Worktree(project, _BRANCH, offer.new),
            target=self._branch,
            onto=offer.old,
            checkout=project,
            config=dict(self._config_entries),
            settings=projects.parse_project_settings(self._config_entries).replace(setup="", teardown=""),
            hooks=self._hooks,
            target_tip=offer.old,
            commits=CommitsToMerge(offer.old, offer.old, (), (), behind=0, reverted=0, needs_pull=False),
            result=dry_run.TrialMergeResult(""),
            changes=tuple(inspection.list_changed_paths(project, offer.old, offer.new)),
            defects=inspection.MergeResultDefects(),
            shortstat="",
            target_folder="",
            target_blocker="",
            interrupted=False,
            work_tree=checkout.find_checkout(project),
        )
