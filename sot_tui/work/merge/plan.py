"""Works out what a merge would do: the commits, the conflicts, what blocks it, and what is removed afterwards.

Planning changes no file, index or ref, and runs no hook. The plan is brought up to date just before the merge.
"""

from __future__ import annotations

import os
import time
from functools import partial

from sot_tui.base import processes
from sot_tui.base.errors import RefusedError, SotError, describe_error
from sot_tui.base.light_typing import TYPE_CHECKING, NamedTuple
from sot_tui.github.status_text import describe_pull_request_status
from sot_tui.work import checkout, git, project, worktree_journal, worktree_state, worktrees
from sot_tui.work.branches import stacked
from sot_tui.work.earlier_changes import EarlierChanges, find_earlier_changes
from sot_tui.work.merge import cleanup, dry_run, fast_forward, hooks, inspection, target as targets, uncommitted
from sot_tui.work.merge.commits import CommitsToMerge, select_commits_to_merge
from sot_tui.work.pulls.tracking import PullRequestTracker
from sot_tui.work.remove_worktree import NO_CONSENT, RemovalConsent

if TYPE_CHECKING:
    from collections.abc import Collection, Mapping, Sequence

    from sot_tui.agents.occupant import AgentOrShellInFolder
    from sot_tui.comm.home import CommHome
    from sot_tui.work.git import Repository
    from sot_tui.work.worktrees import Worktree

MERGE, SQUASH, REBASE, PULL_REQUEST = "merge", "squash", "rebase", "pr"
METHODS = (MERGE, SQUASH, REBASE, PULL_REQUEST)
PLANNING_THREADS = 4
_MAX_TARGETS = 200
_FALSE_WORDS = frozenset({"false", "no", "off", "0"})


class MergeOptions(NamedTuple):
    """The options that the user chose for a merge."""

    method: str
    clean: bool = True
    check: bool = True
    message: str = ""
    """The message of the merge or squash commit. Empty for the default."""
    commit_message: str = ""
    """If not empty, the agent's uncommitted files are committed first, with this message."""
    hooks: bool = True
    """False skips the hooks that git's `--no-verify` skips."""
    merge_id: str = ""
    """The caller's own id, by which `records.find_record_of_completed_merge` finds this merge after a crash."""
    subject: str = ""
    """This and `task` say what the agent was asked, for the default messages."""
    task: str = ""


class MergePlan(NamedTuple):
    """Everything that is known about a merge before it runs. All of its strings are untrusted."""

    repo: Repository
    common: str
    """The git folder that all worktrees share."""
    source: Worktree
    target: str
    onto: str
    """The target branch's commit."""
    checkout: str
    """The user's checkout, whose git settings, hooks and ignored files the merge uses."""
    config: Mapping[str, str]
    settings: project.ProjectSettings
    hooks: tuple[hooks.GitHook, ...]
    commits: CommitsToMerge
    result: dry_run.TrialMergeResult
    changes: tuple[inspection.ChangedPath, ...]
    """What the merge changes in the target. Empty if it conflicts."""
    defects: inspection.MergeResultDefects
    shortstat: str
    target_folder: str
    """The folder in which the target branch is checked out, or ""."""
    target_blocker: str
    """Why the target cannot be merged into now and what to do about it, or ""."""
    interrupted: bool
    work_tree: checkout.Checkout
    own_base: str = ""
    """The branch's base, even if `target` is another."""
    uncommitted_files: tuple[str, ...] = ()
    uncommitted_fingerprint: str = ""
    """Differs once any of `uncommitted_files` has been edited."""
    uncommitted_verb: str = "Update"
    """The first word of the commit message that is suggested for `uncommitted_files`."""
    working_agent: str = ""
    """The name of an agent that is in the middle of a turn in the worktree, or ""."""
    rows: tuple[AgentOrShellInFolder, ...] = ()
    """The agents and shells that will be ended when the worktree is removed."""
    keep_reason: str = "its removal was not planned"
    """Why the worktree would be kept after the merge, or ""."""
    keep_reason_if_committed: str = "its removal was not planned"
    open_pull_request: str = ""
    """A description of the branch's open pull request and its checks, as last fetched, or ""."""
    consent: RemovalConsent = NO_CONSENT
    unchosen_files: tuple[str, ...] = ()
    """In the main checkout, the uncommitted files that are not in `uncommitted_files`, and are never committed."""
    earlier: EarlierChanges = EarlierChanges()

    @property
    def is_in_place(self) -> bool:
        """Whether files of the main checkout are committed to its own branch, and nothing is merged."""
        return self.source.branch == self.target and self.is_main_checkout and self.source.head == self.onto

    @property
    def is_main_checkout(self) -> bool:
        return self.source.path == os.path.realpath(self.repo.main.path)

    @property
    def files_left_out(self) -> tuple[str, ...]:
        """The uncommitted files that a check of this plan does not see."""
        return self.unchosen_files if self.is_in_place else self.uncommitted_files + self.unchosen_files

    @property
    def commit_subjects(self) -> tuple[str, ...]:
        """The subjects of the commits to merge, oldest first."""
        return tuple(commit.subject for commit in self.commits.own)

    @property
    def commits_behind_target(self) -> int:
        """How many of the target's commits the branch lacks."""
        return self.commits.behind

    @property
    def conflicts_with_dropped_work(self) -> bool:
        """Whether it conflicts although it has all of the target's commits, so that merging those would not help."""
        return bool(self.result.conflicts and self.commits.earlier_tips) and not self.commits.behind

    @property
    def default_method(self) -> str:
        """The default merge method, used unless the user chooses another."""
        if self.is_in_place:
            return MERGE
        return (self.settings.method if self.commit_subjects or self.uncommitted_files else "") or MERGE

    @property
    def configured_git_merge_options(self) -> str:
        """The git setting `branch.NAME.mergeOptions` of the target branch, or "" if it is not set."""
        return self.config.get(f"branch.{self.target}.mergeoptions", "")

    @property
    def is_fast_forward_only(self) -> bool:
        """Whether git's settings are known to forbid a merge commit."""
        words = [word for word in self.configured_git_merge_options.split() if "-ff" in word]
        return words[-1] == "--ff-only" if words else self.config.get("merge.ff") == "only"

    @property
    def uses_rerere(self) -> bool:
        """Whether git reuses recorded conflict resolutions."""
        is_set = "rerere.enabled" in self.config
        return self.is_enabled("rerere.enabled") if is_set else os.path.isdir(f"{self.common}/rr-cache")

    def is_enabled(self, setting: str) -> bool:
        return self.config.get(setting, "false").lower() not in _FALSE_WORDS

    def will_commit_uncommitted_files(self, options: MergeOptions) -> bool:
        """Return whether the agent's uncommitted files are committed before the merge."""
        return bool(options.commit_message and self.uncommitted_files)

    def get_reason_to_keep_worktree(self, options: MergeOptions) -> str:
        """Return why the worktree would be kept after a merge with these options, or ""."""
        return self.keep_reason_if_committed if self.will_commit_uncommitted_files(options) else self.keep_reason

    def choose_method(self, options: MergeOptions) -> str:
        return SQUASH if self.commits.must_be_squashed else options.method

    def replays_commits(self, options: MergeOptions) -> bool:
        """Return whether the commits are copied. Even a merge does that to leave out what the branch has borrowed."""
        method = self.choose_method(options)
        return method == REBASE or (method == MERGE and self.commits.has_borrowed)

    def will_create_merge_or_squash_commit(self, options: MergeOptions) -> bool:
        """Return whether git makes a squash or merge commit, as opposed to a fast-forward or a rebase.

        Only a single commit is fast-forwarded, so that the target's first-parent line gains one entry for each task.
        """
        if self.is_in_place:
            return False
        if (method := self.choose_method(options)) != MERGE:
            return method == SQUASH
        has_diverged = (self.commits_behind_target or self.commits.earlier_tips) and not self.replays_commits(options)
        is_several = len(self.commits.own) + self.will_commit_uncommitted_files(options) > 1 or self.commits.has_merges
        never_forwards = self.config.get("merge.ff", "").lower() in _FALSE_WORDS
        by_option = any(word in self.configured_git_merge_options for word in ("--no-ff", "--squash", "ours"))
        is_wanted = options.message or never_forwards or by_option or (is_several and not self.is_fast_forward_only)
        return bool(has_diverged or is_wanted)

    def hooks_to_run(self, options: MergeOptions) -> list[str]:
        """Return the names of the installed git hooks that will run before the merge result is committed."""
        names: list[str] = []
        method = self.choose_method(options)
        if self.replays_commits(options) and self.commits_behind_target:
            names += hooks.REBASE_HOOKS
        if method == MERGE and self.will_create_merge_or_squash_commit(options):
            names += hooks.MERGE_HOOKS
        is_left_to_commit = bool(names) and (
            not self.result.tree or self.result.differs_from_git or "--no-commit" in self.configured_git_merge_options
        )
        if method == SQUASH or self.will_commit_uncommitted_files(options) or (method == MERGE and is_left_to_commit):
            names += hooks.COMMIT_HOOKS
        names = list(dict.fromkeys(names))
        installed = {hook.name for hook in self.hooks}
        return [name for name in names if name in installed and (options.hooks or name == "prepare-commit-msg")]


def plan_merge(
    home: CommHome,
    folder: str,
    all_occupants: Sequence[AgentOrShellInFolder],
    into: str = "",
    *,
    clean: bool = True,
    consent: RemovalConsent = NO_CONSENT,
    chosen: Sequence[str] | None = None,
) -> MergePlan:
    """Plan the merge of the branch that is checked out in `folder`. Raises SotError if there is nothing to merge.

    `clean=False` skips the slow check of whether the worktree could be removed afterwards. In the main checkout,
    `chosen` names the uncommitted files that may be committed; by default those that changed since its agent started.
    """
    try:
        work_tree, own_base = _find_source_checkout(folder, into)
        plan = plan_merge_of_committed_work(work_tree, all_occupants)._replace(own_base=own_base)
        status = PullRequestTracker(home).find_cached_pull_request(work_tree)
        if status.pull and status.pull.is_open:
            plan = plan._replace(
                open_pull_request=describe_pull_request_status(status, home.clock.now(), detailed=True)
            )
        present = targets.list_agents_and_shells_in_checkout(plan.source.path, all_occupants)
        interrupted = worktree_state.find_interrupted_operation(plan.repo, plan.source.path)
        if interrupted == worktree_journal.CREATION:
            raise RefusedError(f"The creation of {plan.source.path} was interrupted. Run sot-tui worktree-clean")
        files = uncommitted.UncommittedFiles() if interrupted else uncommitted.read_uncommitted_files(plan.source.path)
        plan = plan._replace(
            uncommitted_files=files.names,
            uncommitted_fingerprint=files.fingerprint,
            uncommitted_verb=files.verb,
            working_agent=next((occupant.name for occupant in present if occupant.in_turn), ""),
            rows=tuple(occupant for occupant in present if occupant.row),
            consent=consent,
        )
        if plan.is_main_checkout:
            plan = _choose_files(plan, present, chosen)
        if not clean:
            return plan
        predict = partial(
            cleanup.predict_reason_to_keep_worktree, home, plan.repo, plan.source, plan.target, present, consent=consent
        )
        reason = predict(committed=False)
        return plan._replace(
            keep_reason=reason, keep_reason_if_committed=predict(committed=True) if files.names else reason
        )
    except OSError as error:
        raise RefusedError(describe_error(error)) from error


def _choose_files(plan: MergePlan, present: Sequence[AgentOrShellInFolder], chosen: Sequence[str] | None) -> MergePlan:
    top, names = plan.source.path, plan.uncommitted_files
    ages = [processes.read_process_age_secs(occupant.pid) for occupant in present if occupant.pid and plan.is_in_place]
    has_record = any(occupant.row for occupant in present)
    starts = [time.time() - age for age in ages if isinstance(age, float) and not has_record]
    earlier = find_earlier_changes(top, names, min(starts, default=0.0))
    wanted = set(names) - set(earlier.untouched) if chosen is None else set(chosen)
    files = tuple(name for name in names if name in wanted)
    return plan._replace(
        uncommitted_files=files,
        uncommitted_fingerprint=uncommitted.fingerprint_files(top, files),
        unchosen_files=tuple(name for name in names if name not in wanted),
        earlier=earlier,
    )


def list_target_branches(plan: MergePlan) -> list[str]:
    """List the local branches that could be the merge target.

    The planned target comes first, and `wt/` branches come last. Otherwise the most recently changed come first.
    """
    options = ("--sort=-committerdate", f"--count={_MAX_TARGETS}", "--format=%(refname:lstrip=2)")
    names = git.read_output(plan.source.path, "for-each-ref", *options, "refs/heads").split("\n")
    others = sorted(names, key=lambda name: name.startswith(worktrees.BRANCH_PREFIX))
    can_commit = plan.is_main_checkout and bool(plan.uncommitted_files or plan.unchosen_files)
    return [name for name in dict.fromkeys((plan.target, *others)) if name != plan.source.branch or can_commit]


def _find_source_checkout(folder: str, into: str) -> tuple[checkout.Checkout, str]:
    """Return the checkout with the target as its base, and its own base."""
    try:
        work_tree = checkout.find_checkout(folder)
    except SotError as error:
        raise RefusedError(f"Nothing to merge in {folder}: {error.message}") from error
    if operation := worktrees.detect_git_operation_in_progress(os.listdir(work_tree.git_folder)):
        raise RefusedError(f"{operation.capitalize()} is under way in {work_tree.top}. Finish or abort it first")
    if not work_tree.head or not work_tree.branch:
        raise RefusedError(
            f"Nothing to merge in {work_tree.top}: {'its head is detached' if work_tree.head else 'no commits'}"
        )
    if (into or work_tree.base) in {"", work_tree.branch}:
        is_main = work_tree.git_folder == work_tree.common
        if is_main and uncommitted.read_uncommitted_files(work_tree.top).names:
            return work_tree._replace(base=work_tree.branch), work_tree.base
        raise RefusedError(
            f"{work_tree.branch} has no base to merge into{', and nothing to commit' * is_main}. "
            "Name another branch with sot-tui merge --into"
        )
    return work_tree._replace(base=into or work_tree.base), work_tree.base


def plan_merge_of_committed_work(
    work_tree: checkout.Checkout,
    all_occupants: Sequence[AgentOrShellInFolder],
    onto: str = "",
    replaced: Collection[str] = (),
) -> MergePlan:
    """Plan the merge of a checkout's head into its base, without looking at the checkout's files.

    If `onto` is given, plan as if the base branch were at that commit, which stands in for the commits `replaced`.
    """
    top, tip, target = work_tree.top, work_tree.head, work_tree.base
    if not (current := read_branch_tip(top, target)):
        raise RefusedError(f"There is no branch {target}")
    onto = onto or current
    commits = select_commits_to_merge(work_tree, onto, is_current=onto == current, replaced=replaced)
    if not commits.fork:
        hint = " in this shallow clone. Run git fetch --unshallow" if "shallow" in work_tree.notes else ""
        raise RefusedError(f"{work_tree.branch} and {target} have no commit in common{hint}")
    repo = find_repository(top)
    listed = next((tree for tree in repo.linked if os.path.realpath(tree.path) == top), worktrees.Worktree(top))
    source = listed._replace(branch=work_tree.branch, head=tip)
    user_checkout = next(
        tree.path
        for tree in (*targets.find_checkouts_of_branch(repo, target), repo.main, source)
        if not tree.bare and os.path.isdir(tree.path)
    )
    entries = project.read_git_config(user_checkout)
    settings = project.parse_project_settings(entries) if user_checkout == repo.main.path else None
    settings = settings or project.read_project_settings(repo.main.path)
    if settings.method not in {"", *METHODS}:
        raise RefusedError(f"The git setting sot-tui.method must be merge, squash, rebase or pr, not {settings.method}")
    waits_for_target = bool(commits.stacked_on) and _is_snapshot_uncommitted(repo, target, onto, commits.stacked_on)
    if waits_for_target:  # plan as if the target had committed it
        onto, commits = commits.stacked_on, commits._replace(start=commits.stacked_on, behind=0, earlier_tips=())
    elif commits.stacked_on:  # the target has committed another version of those files
        commits = commits._replace(earlier_tips=(*commits.earlier_tips, commits.stacked_on))
    start, result, changes = commits.start, dry_run.TrialMergeResult(onto), []
    if commits.own:
        result = dry_run.compute_trial_merge(user_checkout, start, tip, commits.earlier_tips)
        changes = inspection.list_changed_paths(top, onto, result.tree) if result.tree else []
    compared = (start, result.tree) if result.tree else (commits.fork, tip)
    size = git.read_output(top, "diff-tree", "-r", "-M", "--shortstat", *compared) if commits.own else ""
    state = targets.inspect_target_checkout(repo, target, changes, all_occupants)
    if (
        (state.blocker or state.interrupted)
        and state.folder
        and _has_target_branch_started_moving(state.folder, target, current)
    ):
        state = targets.TargetCheckout(state.folder)  # it is inspected again once that merge has finished
    owners = (owner for snapshot, owner in commits.snapshots if _has_files_uncommitted(repo, owner, snapshot))
    if owner := target if waits_for_target else next(owners, ""):
        blocker = f"{work_tree.branch} is built on uncommitted work in {owner}. Merge or commit that first"
        state = state._replace(blocker=blocker)
    config = dict(entries)
    defects = (
        inspection.find_merge_result_defects(top, user_checkout, start, result.tree)
        if changes
        else inspection.MergeResultDefects()
    )
    return MergePlan(
        repo, work_tree.common, source, target, onto, user_checkout, config, settings,
        hooks=hooks.find_hooks(user_checkout, work_tree.common, config, onto, changes),
        commits=commits, result=result, changes=tuple(changes),
        defects=defects, shortstat=size,
        target_folder=state.folder, target_blocker=state.blocker, interrupted=state.interrupted, work_tree=work_tree,
    )  # fmt: skip


def _is_snapshot_uncommitted(repo: Repository, branch: str, tip: str, snapshot: str) -> bool:
    has_no_new_commit = git.run(repo.main.path, "merge-base", "--is-ancestor", tip, snapshot).ok
    return has_no_new_commit or _has_files_uncommitted(repo, branch, snapshot)


def _has_files_uncommitted(repo: Repository, branch: str, snapshot: str) -> bool:
    folders = [tree.path for tree in targets.find_checkouts_of_branch(repo, branch) if not tree.missing]
    return any(
        stacked.holds_any_file(folder, snapshot, uncommitted.read_uncommitted_files(folder).names) for folder in folders
    )


def read_branch_tip(folder: str, branch: str) -> str:
    """Return the commit of a local branch, or "" if there is no such branch."""
    return git.read_output_or_empty(folder, "show-ref", "--verify", "--hash", f"refs/heads/{branch}")


def _has_target_branch_started_moving(folder: str, target: str, onto: str) -> bool:
    return fast_forward.is_fast_forward_in_progress(folder) or read_branch_tip(folder, target) != onto


def find_repository(folder: str) -> Repository:
    """Return the repository that contains `folder`, with the right main worktree path even in a submodule.

    For a submodule, git reports its git folder as the main worktree.
    """
    repo = git.find_repository(folder)
    if repo.main.bare or os.path.isdir(f"{repo.main.path}/.git"):
        return repo
    top = git.read_output_or_empty(repo.main.path, "rev-parse", "--show-toplevel")
    return repo._replace(main=repo.main._replace(path=top or repo.main.path))
