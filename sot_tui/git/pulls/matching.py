"""Decides which pull request belongs to a checkout. Branch names get reused, so a match also needs a shared commit."""

from collections.abc import Sequence

from sot_tui.git import runner
lazy from sot_tui.git.checkout import Checkout
lazy from sot_tui.git.pulls.values import PullRequest

_MAX_COMMITS = 2000


def _read_upstream_name(checkout: Checkout) -> str:
    """Return the name of the branch's upstream on the remote, or "" if it has none or that is its base branch."""
    ref = runner.read_git_or_empty(checkout.top, "config", f"branch.{checkout.branch}.merge")
    name = ref.removeprefix("refs/heads/")
    return "" if name == checkout.base else name


def list_possible_remote_branch_names(checkout: Checkout) -> list[str]:
    """Return the names under which a checkout's branch may be on a remote: its own, then its upstream's."""
    return list(dict.fromkeys(filter(None, (checkout.branch, _read_upstream_name(checkout)))))


def fingerprint_pushed_state_of_branch(checkout: Checkout) -> str:
    """Return a string that changes whenever this clone pushes the branch, or "" if it has never pushed it."""
    if not (checkout.branch and checkout.base):
        return ""
    upstream = _read_upstream_name(checkout)  # a single-branch clone records nothing else about a push
    patterns = [f"refs/remotes/*/{name}" for name in (checkout.branch, upstream) if name]
    return upstream + runner.read_git_or_empty(checkout.top, "for-each-ref", "--format=%(objectname)", *patterns)


def list_former_branch_tips(checkout: Checkout) -> list[str]:
    """Return every commit that the branch has pointed at, as far as its reflog goes back."""
    reflog = runner.read_git_or_empty(checkout.top, "rev-list", "--walk-reflogs", f"refs/heads/{checkout.branch}", "--")
    return list(dict.fromkeys([checkout.head, *reflog.split()]))


def find_pull_request(checkout: Checkout, pulls: Sequence[PullRequest]) -> PullRequest | None:
    """Return a checkout's pull request: an open one if there is one, otherwise the newest.

    `pulls` must come from the clone's own repositories, newest first. A pull request with the same branch name matches
    if it shares a commit with the branch, even one from before a rebase, or if it is open and its commits are unknown.
    One with another branch name matches only if its head is the branch's latest commit.
    """
    if not (pulls and checkout.branch and checkout.head and checkout.base):
        return None
    names = list_possible_remote_branch_names(checkout)
    candidates = [pull for pull in pulls if pull.branch in names or pull.head == checkout.head]
    if not candidates:
        return None
    tips = "\n".join([*list_former_branch_tips(checkout), f"^{checkout.base_ref or checkout.base}"]).encode()
    own = set(
        runner.run_git(checkout.top, "rev-list", f"-n{_MAX_COMMITS}", "--stdin", stdin_data=tips).out.decode().split()
    )
    matches = [
        pull
        for pull in candidates
        if not own.isdisjoint((pull.head, *pull.commits, *pull.former_commits))
        or (
            pull.branch in names
            and (is_commit_in_pull_request(pull, checkout.head) or (pull.is_open and not pull.head))
        )
    ]
    return min(matches, key=lambda pull: (not pull.is_open, pull.branch not in names), default=None)


def is_commit_in_pull_request(pull: PullRequest, commit: str) -> bool:
    """Return whether `commit` is the pull request's head or one of its listed commits."""
    return commit == pull.head or commit in pull.commits
