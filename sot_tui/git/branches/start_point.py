"""Chooses the commit that a new worktree starts from, after fetching its base.

The fetch is limited in time, never prompts, and moves only the base's remote-tracking ref. If it fails, the last
fetched state is used.
"""

from sot_tui.base.errors import RefusedError
from sot_tui.base.records import Record
from sot_tui.git import repos, runner
from sot_tui.git.branches import refs
from sot_tui.git.runner import GitReader

FETCH_TIMEOUT_S = 10
MAX_LISTED_BRANCHES = 500
_NO_PROMPTS = {
    "GIT_ASKPASS": "", "SSH_ASKPASS_REQUIRE": "never", "DISPLAY": "", "WAYLAND_DISPLAY": "", "GCM_INTERACTIVE": "never",
}  # fmt: skip


class NoBaseError(RefusedError):
    """The branch to start from does not exist."""


class BranchStartPoint(Record):
    """Where a new branch starts, and the local branch that it will be merged into."""

    commit: str
    name: str
    """What the commit was taken from, such as `main` or `origin/main`."""
    base: str
    """Empty if it starts from a commit rather than a branch."""
    missing_base_ref: str = ""
    """The remote-tracking ref from which `base` must be created, if there is no such local branch yet."""
    warnings: tuple[str, ...] = ()


def choose_start_point(folder: str, requested: str, *, may_fetch: bool = True) -> BranchStartPoint:
    """Return the point from which a new worktree's branch starts. Raises SotError.

    `requested` is a local branch, a remote one such as `origin/main`, or a full commit id. If a local branch is only
    behind its remote branch, the remote one is used. If it has commits of its own, the local one is used.
    """
    not_found = NoBaseError(f"there is no branch {requested} to start from; nothing was made. See `git branch -a`")
    if repos.to_full_ref_name(requested) == requested:
        if not runner.run_git(folder, "rev-parse", "-q", "--verify", f"{requested}^{{commit}}").ok:
            raise not_found
        return BranchStartPoint(requested, requested, "")
    if not runner.run_git(folder, "check-ref-format", refs.HEADS + requested).ok:
        raise not_found

    # Find the local branch and its remote branch. Either may be missing.
    branch = refs.read_branch_refs(GitReader(folder), requested)
    remotes = runner.read_git(folder, "remote").split()
    named_remote = "" if branch.commit else find_remote(remotes, refs.REMOTES + requested)
    if named_remote:
        alias = runner.read_git_or_empty(folder, "symbolic-ref", "-q", refs.REMOTES + requested)  # origin/HEAD
        remote_ref = alias or refs.REMOTES + requested
        branch = refs.read_branch_refs(GitReader(folder), remote_ref.removeprefix(f"{refs.REMOTES}{named_remote}/"))
    else:
        remote_ref = _choose_remote_ref(branch, requested)
    needs_remote = bool(named_remote) or not branch.commit

    # Bring the remote branch up to date.
    remote_name = remote_ref.removeprefix(refs.REMOTES)
    remote = find_remote(remotes, remote_ref)
    fetch = fetch_branch(folder, remote, remote_ref) if remote and may_fetch else None
    fetched = ""
    if remote_ref:
        fetched = runner.read_git_or_empty(folder, "rev-parse", "-q", "--verify", f"{remote_ref}^{{commit}}")
    failure = ""
    if fetch and not fetch.ok:
        failure = f"could not fetch {remote_name} ({fetch.error.removeprefix('fatal: ')})"
    if needs_remote and not fetched:
        is_offline = bool(failure) and "couldn't find remote ref" not in failure
        if is_offline:
            raise RefusedError(f"{not_found.message}: {failure}")
        raise not_found
    warnings: tuple[str, ...] = (f"{failure}; using what was fetched before",) if failure else ()

    # Choose between the two.
    from_remote = BranchStartPoint(fetched, remote_name, branch.name, "" if branch.commit else remote_ref, warnings)
    if needs_remote:
        return from_remote
    ahead, behind = _count_commits_ahead_and_behind(folder, branch.commit, fetched) if fetched else (0, 0)
    if behind and not ahead:
        return from_remote
    if behind:
        warnings += (
            f"{branch.name} is {ahead} ahead of {remote_name} and {behind} behind; starting from {branch.name}",
        )
    return BranchStartPoint(branch.commit, branch.name, branch.name, warnings=warnings)


def _choose_remote_ref(branch: refs.BranchRefs, name: str) -> str:
    """Return the remote-tracking ref to fetch for a branch, or "" if the branch is only local."""
    if branch.remotes:
        return next(iter(branch.remotes))
    if branch.commit:
        return ""
    return f"{refs.REMOTES}origin/{name}"  # it may exist there, and never have been fetched


def _count_commits_ahead_and_behind(folder: str, local: str, remote: str) -> tuple[int, int]:
    ahead, behind = runner.read_git(folder, "rev-list", "--left-right", "--count", f"{local}...{remote}", "--").split()
    return int(ahead), int(behind)


def find_remote(remotes: list[str], ref: str) -> str:
    # A remote's name may contain a slash, so several can match.
    return max((name for name in remotes if ref.startswith(f"{refs.REMOTES}{name}/")), key=len, default="")


def fetch_branch(folder: str, remote: str, remote_ref: str) -> runner.GitResult | None:
    """Fetch one remote-tracking ref and return git's result, or None if `sot-tui.fetch` is false."""
    if runner.read_git_or_empty(folder, "config", "--bool", "sot-tui.fetch") == "false":
        return None
    name = remote_ref.removeprefix(f"{refs.REMOTES}{remote}/")
    return runner.run_git(
        folder, "fetch", "--quiet", "--no-tags", "--no-prune", "--no-recurse-submodules", "--no-auto-gc",
        "--no-write-fetch-head", "--", remote, f"+{refs.HEADS}{name}:{remote_ref}",
        timeout=FETCH_TIMEOUT_S, extra_env=_NO_PROMPTS, detached=True,
    )  # fmt: skip


def list_base_choices(folder: str) -> tuple[str, tuple[str, ...]]:
    """Return the default base for a new worktree, and all branches to choose from. Raises SotError.

    Local branches come before remote ones, and each group is sorted newest first.
    """
    main = repos.find_repository(folder).main
    names = [
        name
        for prefix in (refs.HEADS, refs.REMOTES)
        for name in runner.read_git(
            folder, "for-each-ref", "--sort=-committerdate", f"--count={MAX_LISTED_BRANCHES}",
            "--format=%(if)%(symref)%(then)%(else)%(refname:lstrip=2)%(end)", prefix,
        ).split()
    ]  # fmt: skip
    return main.branch or main.head, tuple(name for name in names if name.isprintable())
