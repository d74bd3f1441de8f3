"""The plan of a merge, the user's options, and what follows from the two. `planning.py` makes a plan."""

import os
from collections.abc import Mapping

from sot_tui.base.records import Record
from sot_tui.git import project, repos, runner
from sot_tui.git.checkout import Checkout
from sot_tui.git.decisions.clearance import Clearance
from sot_tui.git.earlier_changes import EarlierChanges
from sot_tui.git.merges import dry_run, hooks, inspection
from sot_tui.git.merges.upstream import NO_UPSTREAM, Upstream
from sot_tui.git.remove_worktree import NO_CONSENT, RemovalConsent
from sot_tui.git.worktrees import Repository
lazy from sot_tui.agents.occupant import AgentOrShellInFolder
lazy from sot_tui.git.conflicts.replay import ReplayFault
lazy from sot_tui.git.merges.commits import CommitsToMerge
lazy from sot_tui.git.pulls.values import CombinedRequest
lazy from sot_tui.git.worktrees import Worktree

MERGE = "merge"
SQUASH = "squash"
REBASE = "rebase"
PULL_REQUEST = "pr"
METHODS = (MERGE, SQUASH, REBASE, PULL_REQUEST)
_FALSE_WORDS = frozenset({"false", "no", "off", "0"})
"""The values that git reads as false in a boolean setting."""


class MergeOptions(Record):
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
    """The planned task in one line. The plan shows it wherever a commit may get it."""
    agent_folder: str = ""
    """The agent's work folder. The agent list looks up the combined pull request by this folder."""
    is_message_verbatim: bool = False
    """The user has seen all of `commit_message`, so git must not tidy it, or drop its lines that begin with `#`."""


class MergePlan(Record):
    """Everything that is known about a merge before it runs. Every string in it is untrusted."""

    repo: Repository
    common: str
    """The git folder that all worktrees share."""
    source: Worktree
    target: str
    onto: str
    """The target branch's commit, or that of its upstream if it is only behind that."""
    checkout: str
    """The user's checkout, whose git settings, hooks and ignored files the merge uses."""
    config: Mapping[str, str]
    settings: project.ProjectSettings
    hooks: tuple[hooks.GitHook, ...]
    target_tip: str
    """The commit from which tracked hooks are taken. Unlike `onto`, it has no work of the landing's other tasks."""
    commits: CommitsToMerge
    result: dry_run.TrialMergeResult
    changes: tuple[inspection.ChangedPath, ...]
    """What the merge changes in the target. Empty if it conflicts."""
    defects: inspection.MergeResultDefects
    shortstat: str
    """The size of the change, as `git diff --shortstat` prints it."""
    target_folder: str
    """The folder in which the target branch is checked out, or ""."""
    target_blocker: str
    """Why the target cannot be merged into now and what to do about it, or ""."""
    interrupted: bool
    """Whether git was killed while it updated `target_folder`, so that its files must be restored first."""
    work_tree: Checkout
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
    upstream: Upstream = NO_UPSTREAM
    for_request: bool = False
    """The result is pushed for a pull request. The target does not move, so its checkout is no obstacle."""
    combined_request: CombinedRequest | None = None
    """The request that already holds work of this branch."""
    clearance: Clearance = Clearance()
    stray_work: tuple[str, ...] = ()
    """What the agent has left where the merge does not take it, such as `2 commits on try-redis`."""
    home_machine: str | None = None
    """In a server's copy, the machine whose branch is the real target."""
    is_sandboxed: bool = False
    """It holds a sandboxed task's work, so the project's commands run confined."""
    if_committed: MergePlan | None = None
    """The plan once `uncommitted_files` are committed. `planning.foresee_refusals` sets this and the fields below."""
    commit_trial_error: str = ""
    """Why `if_committed` could not be worked out, or ""."""
    replay_fault: ReplayFault | None = None
    lacks_identity: bool = False
    """Git has no name or address for the committer."""
    restored_files: tuple[str, ...] = ()
    """The files that the merge adds although the target has lost them since the task began."""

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
        """Whether the branch conflicts although it has all the target's commits, so merging those would not help."""
        return bool(self.result.conflicts and self.commits.earlier_tips) and not self.commits.behind

    @property
    def default_method(self) -> str:
        """The default merge method, used unless the user chooses another."""
        has_work = bool(self.commit_subjects or self.uncommitted_files)
        if self.is_in_place or not has_work:
            return MERGE
        if self.combined_request:
            return PULL_REQUEST
        return self.settings.method or MERGE

    @property
    def configured_git_merge_options(self) -> str:
        """The git setting `branch.NAME.mergeOptions` of the target branch, or "" if it is not set."""
        return self.config.get(f"branch.{self.target}.mergeoptions", "")

    @property
    def is_fast_forward_only(self) -> bool:
        """Whether git's settings are known to forbid a merge commit."""
        # The last of `--ff`, `--no-ff` and `--ff-only` wins, and any of them overrides `merge.ff`.
        flags = [word for word in self.configured_git_merge_options.split() if "-ff" in word]
        if flags:
            return flags[-1] == "--ff-only"
        return self.config.get("merge.ff") == "only"

    @property
    def uses_rerere(self) -> bool:
        """Whether git reuses recorded conflict resolutions."""
        # If it is not set, git enables rerere whenever its cache folder exists.
        is_set = "rerere.enabled" in self.config
        return self.is_enabled("rerere.enabled") if is_set else os.path.isdir(f"{self.common}/rr-cache")

    def is_enabled(self, setting: str) -> bool:
        return self.config.get(setting, "false").lower() not in _FALSE_WORDS

    def will_commit_uncommitted_files(self, options: MergeOptions) -> bool:
        """Return whether the agent's uncommitted files are committed before the merge."""
        return bool(options.commit_message and self.uncommitted_files)

    def get_version_to_land(self, options: MergeOptions) -> MergePlan:
        """Return the plan whose result lands: `if_committed` if the files are committed first and were tried."""
        if self.if_committed and self.will_commit_uncommitted_files(options):
            return self.if_committed
        return self

    def will_create_any_commit(self, options: MergeOptions) -> bool:
        if self.will_commit_uncommitted_files(options) or self.will_create_merge_or_squash_commit(options):
            return True
        return self.replays_commits(options) and bool(self.commits_behind_target)

    def explain_refusal(self, options: MergeOptions) -> str | None:
        """Return why the user's own decisions forbid this merge, or None."""
        clearance = self.clearance
        if not (self.commits.own or self.uncommitted_files):  # it is only cleaned up
            return None
        if self.is_sent_again and not self.will_commit_uncommitted_files(options):
            clearance = clearance.replace(late_change=None)  # no later file goes out
        return clearance.explain_refusal(commit.id for commit in self.commits.own)

    @property
    def is_sent_again(self) -> bool:
        """Whether this updates a pull request that already has the branch's last commit."""
        request = self.combined_request if self.for_request else None
        return request is not None and any(task.head == self.source.head for task in request.tasks)

    def get_reason_to_keep_worktree(self, options: MergeOptions) -> str:
        """Return why the worktree would be kept after a merge with these options, or ""."""
        return self.keep_reason_if_committed if self.will_commit_uncommitted_files(options) else self.keep_reason

    def choose_method(self, options: MergeOptions) -> str:
        """Return the method that is really used, which is a squash if the branch's commits allow no other."""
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
        method = self.choose_method(options)
        if method != MERGE:
            return method == SQUASH
        has_diverged = bool(self.commits_behind_target or self.commits.earlier_tips)
        if has_diverged and not self.replays_commits(options):
            return True
        # A fast-forward is possible, but it could not carry the user's message.
        if options.message or self._is_fast_forward_disabled:
            return True
        commit_count = len(self.commits.own)
        if self.will_commit_uncommitted_files(options):
            commit_count += 1
        has_several_commits = commit_count > 1 or self.commits.has_merges
        return has_several_commits and not self.is_fast_forward_only

    @property
    def _is_fast_forward_disabled(self) -> bool:
        """Whether git's settings ask for a new commit even where a fast-forward is possible."""
        if self.config.get("merge.ff", "").lower() in _FALSE_WORDS:
            return True
        # "ours" is the merge strategy, as in `-s ours`.
        return any(word in self.configured_git_merge_options for word in ("--no-ff", "--squash", "ours"))

    def hooks_to_run(self, options: MergeOptions) -> list[str]:
        """Return the names of the target's git hooks that run before it moves."""
        makes_commit = self.will_create_merge_or_squash_commit(options)
        is_due = {
            hooks.PRE_REBASE: self.replays_commits(options) and self.commits_behind_target > 0,
            hooks.PRE_MERGE_COMMIT: makes_commit and self.choose_method(options) == MERGE,
            hooks.PRE_COMMIT: True,
            hooks.PREPARE_MESSAGE: makes_commit or self.will_commit_uncommitted_files(options),
            hooks.COMMIT_MESSAGE: True,
        }
        names = [name for name, runs in is_due.items() if runs and self.has_hook(name)]
        # `--no-verify` skips all but one.
        return names if options.hooks else [name for name in names if name == hooks.PREPARE_MESSAGE]

    def has_hook(self, *names: str) -> bool:
        return any(hook.name in names for hook in self.hooks)


def read_branch_tip(folder: str, branch: str) -> str:
    """Return the commit of a local branch, or "" if there is no such branch."""
    return runner.read_git_or_empty(folder, "show-ref", "--verify", "--hash", f"refs/heads/{branch}")


def find_repository(folder: str) -> Repository:
    """Return the repository that contains `folder`, with the right main worktree path even in a submodule.

    For a submodule, git reports its git folder as the main worktree.
    """
    repo = repos.find_repository(folder)
    if repo.main.bare or os.path.isdir(f"{repo.main.path}/.git"):
        return repo
    return repo.replace(main=repo.main.replace(path=repos.find_main_checkout(repo.main.path)))
