"""Works out exactly which commits a push would publish, and pushes those and no others.

The remote is asked for its refs each time, because remote-tracking branches can be out of date in both directions.
Planning may download objects, but changes no ref. A push names a commit, not a branch, so later commits stay local.
"""

import os
import re
from collections.abc import Collection, Iterable
from typing import NamedTuple

from sot_tui.base.errors import RefusedError
from sot_tui.base.records import Record
from sot_tui.base.runner import run_program
from sot_tui.git import checkout as checkouts, project, repos, runner, worktrees
from sot_tui.git.branches import refs
from sot_tui.git.checkout import Checkout
from sot_tui.git.pulls import matching
from sot_tui.git.pulls.shared_branch import describe_others_work
from sot_tui.git.runner import GitReader, build_git_command
lazy from sot_tui.git.pulls.remotes import GitRemote

_NETWORK_TIMEOUT_S = 120
_MAX_FETCHED_REFS = 500
_MAX_REFUSAL_LINES = 40
_MAX_REASON_CHARS = 200
_TRUE_HISTORY = {"GIT_NO_REPLACE_OBJECTS": "1"}
"""A push ignores `git replace`, so the commands that predict it must too."""
_CREATES_COMMIT = re.compile(r"commit|cherry-pick|revert|am:|rebase.* \((?:reword|squash|fixup)\)|.*: Merge made by")
"""Reflog messages that record a new commit, as opposed to a move to someone else's."""


class CommitSummary(Record):
    """A commit's id and the first line of its message."""

    id: str
    subject: str


class TargetRepositoryBranchTips(NamedTuple):
    """The latest commits of the branches in a pull request's target repository.

    `base_tip` belongs to the pull request's base branch, and `all_tips` covers every branch.
    """

    base_tip: str
    all_tips: set[str]


class PushPlan(Record):
    """What pushing one commit to one remote branch would do."""

    remote: str
    url: str
    branch: str
    """The branch's name on the remote."""
    head: str
    remote_tip: str
    """The commit that the remote branch has now; empty if it does not exist."""
    new_commits: tuple[CommitSummary, ...]
    """The commits that would become public, oldest first."""
    catch_up: tuple[str, ...]
    """The ids of further commits that a fork would receive, which the project already has."""
    replaced: tuple[CommitSummary, ...]
    """The remote branch's commits that are not in the local branch. Pushing would need force."""
    may_replace: bool
    """Whether forcing is safe: every commit in `replaced` was the agent's own on this branch."""
    updated_by_forge: str | None = None
    """The commit of ours that the remote branch has, if all that it has gained since is an update from its base."""
    only_adds: bool = False
    """The push adds to `updated_by_forge`. It replaces no commit of the agent's or of anyone else's."""


class PushRefusedError(RefusedError):
    """A hook or the server rejected a push. `output` holds its message, which is untrusted."""

    def __init__(self, output: list[str]) -> None:
        words = [line for line in output if not line.startswith("[remote rejected]")] or output
        super().__init__(": ".join(["The push was refused", *(line[:_MAX_REASON_CHARS] for line in words[-1:])]))
        self.output = output


def list_remote_refs(folder: str, url: str, timeout: float = _NETWORK_TIMEOUT_S) -> dict[str, str]:
    """Return a remote's branches and tags by full name, with `HEAD`. Raises RefusedError if it cannot be reached."""
    args = ("ls-remote", "--", url, "HEAD", "refs/heads/*", "refs/tags/*")
    result = runner.run_git(folder, *args, timeout=timeout, detached=True)
    if not result.ok:
        raise RefusedError(f"{hide_credentials(url)} cannot be read: {hide_credentials(result.error)}")
    pairs = re.findall(r"(?m)^(\w+)\t(HEAD|refs/(?:heads|tags)/\S+?)(?:\^\{\})?$", os.fsdecode(result.out))
    return {name: commit for commit, name in pairs}  # a tag's commit is listed after the tag, and replaces it


def hide_credentials(text: str) -> str:
    """Remove user names and tokens from the http URLs in a text."""
    return re.sub(r"(?<=://)[^/\s]*@", "", text) if "http" in text else text


def download_missing_commits(
    folder: str, url: str, remote_refs: dict[str, str], essential: Collection[str]
) -> set[str]:
    """Fetch the commits of `remote_refs` that the clone lacks, without updating any ref.

    Returns the commit ids in `remote_refs` that are available locally afterwards. A failed fetch is not an error: it
    only makes the push plan list more commits than will be pushed. A shallow clone fetches only the refs in
    `essential`.
    """
    present = _filter_locally_available_commits(folder, remote_refs.values())
    missing = sorted(
        (name for name in remote_refs if remote_refs[name] not in present), key=lambda name: name not in essential
    )
    if missing and runner.read_git_or_empty(folder, "rev-parse", "--is-shallow-repository") == "true":
        missing = [name for name in missing if name in essential]
    if not missing:
        return present
    # With --dry-run, git still downloads the objects, but stores no ref.
    options = ("--dry-run", "--quiet", "--no-tags", "--no-prune", "--no-auto-gc", "--recurse-submodules=no")
    runner.run_git(
        folder, "fetch", *options, "--", url, *missing[:_MAX_FETCHED_REFS], timeout=_NETWORK_TIMEOUT_S, detached=True
    )
    return _filter_locally_available_commits(folder, remote_refs.values())


def _filter_locally_available_commits(folder: str, ids: Iterable[str]) -> set[str]:
    stdin = "".join(f"{commit}\n" for commit in set(ids)).encode()
    types = runner.read_git(folder, "cat-file", "--batch-check=%(objectname) %(objecttype)", stdin_data=stdin)
    return set(re.findall(r"(?m)^(\w+) commit$", types))


def list_commits_in_range(
    folder: str, revisions: Iterable[str], excluded: Iterable[str], *options: str
) -> tuple[CommitSummary, ...]:
    """Return the commits of `revisions` that no commit in `excluded` contains, oldest first."""
    stdin = os.fsencode("".join(f"{line}\n" for line in (*revisions, *(f"^{commit}" for commit in excluded))))
    args = ("rev-list", "--reverse", "--topo-order", "--format=%H%x00%s", *options, "--stdin")
    lines = runner.read_git(folder, *args, stdin_data=stdin, extra_env=_TRUE_HISTORY).split("\n")
    return tuple(CommitSummary(*line.split("\0", 1)) for line in lines if "\0" in line)


def plan_push(
    checkout: Checkout,
    remote: GitRemote,
    branch: str,
    remote_refs: dict[str, str],
    project_commits: TargetRepositoryBranchTips,
) -> PushPlan:
    """Plan pushing the checkout's commit to `branch`, given the refs that the remote has now."""
    url = remote.push_urls[0]
    base_tip, public_tips = project_commits
    top = checkout.top
    ref = f"refs/heads/{branch}"
    tips = download_missing_commits(top, url, remote_refs, [ref])
    remote_tip = remote_refs.get(ref, "")
    if remote_tip and remote_tip not in tips:
        raise RefusedError(f"{branch} could not be fetched from {remote.name}. Try again")
    arriving = list_commits_in_range(top, [checkout.head], tips)
    new_commits = list_commits_in_range(top, [checkout.head], {*tips, *public_tips}) if public_tips else arriving
    new_ids = {commit.id for commit in new_commits}
    replaced = list_commits_in_range(top, [remote_tip], [checkout.head]) if remote_tip else ()
    updated = _find_commit_updated_by_forge(checkout, remote_tip, base_tip) if replaced else None
    only_adds = updated is not None and repos.is_known_ancestor(top, updated, checkout.head)
    return PushPlan(
        remote.name, url, branch, checkout.head, remote_tip, new_commits,
        catch_up=tuple(commit.id for commit in arriving if commit.id not in new_ids),
        replaced=replaced,
        may_replace=bool(replaced) and _is_force_push_safe(checkout, updated or remote_tip, base_tip),
        updated_by_forge=updated, only_adds=only_adds,
    )  # fmt: skip


def _find_commit_updated_by_forge(checkout: Checkout, remote_tip: str, base_tip: str) -> str | None:
    """Return the branch's present or former tip from which "update branch" has made `remote_tip`, if any."""
    tips = matching.list_former_branch_tips(checkout)
    if not list_commits_in_range(checkout.top, [remote_tip], tips):
        return None
    reader = GitReader(checkout.top)
    on_remote = set(refs.read_identities(reader, remote_tip, "--not", base_tip).values())
    for tip, identity in refs.read_identities(reader, "--no-walk=unsorted", *tips).items():
        if identity in on_remote and not describe_others_work(checkout.top, remote_tip, tip, [base_tip], tip):
            return tip
    return None


def is_name_of_other_work(checkout: Checkout, plan: PushPlan, base_tip: str) -> bool:
    """Return whether the remote branch is that of an earlier task with the same name: the two never shared a commit."""
    if not (plan.replaced and checkout.branch.startswith(worktrees.BRANCH_PREFIX)):
        return False
    own = list_commits_in_range(checkout.top, matching.list_former_branch_tips(checkout), [base_tip])
    return set(own).isdisjoint(list_commits_in_range(checkout.top, [plan.remote_tip], [base_tip]))


def _is_force_push_safe(checkout: Checkout, remote_tip: str, base_tip: str) -> bool:
    """Return whether a force push would overwrite only commits that were originally made on this local branch.

    Commits that its base has dropped may go too.

    The local branch must also have contained `remote_tip` at some point. Commits are matched by author time and
    subject, which a rebase keeps. The author's name is not used, since it proves nothing.
    """
    top = checkout.top
    reader = GitReader(checkout.top)
    if list_commits_in_range(top, [remote_tip], matching.list_former_branch_tips(checkout)):
        return False
    reflog = [*refs.read_reflog(reader, refs.HEADS + checkout.branch), *refs.read_reflog(reader, "HEAD")]
    own = {entry.identity for entry in reflog if _CREATES_COMMIT.match(entry.action)}
    dropped = checkouts.find_dropped_commits(checkout, remote_tip)
    kept = [f"^{commit}" for commit in (checkout.head, base_tip, *filter(None, [checkout.base_ref]), *dropped)]
    lost = runner.read_git(
        top, "rev-list", "--format=>%at%f", "--stdin", stdin_data=os.fsencode("\n".join([remote_tip, *kept]))
    )
    return own.issuperset(re.findall(r"(?m)^>(.*)$", lost))


def execute_push(checkout: Checkout, plan: PushPlan, *, run_hooks: bool = True) -> None:
    """Push the planned commit and set the branch's upstream. Raises PushRefusedError if it is rejected."""
    replaces = plan.remote_tip if plan.replaced else ""
    push_commit(checkout.top, plan.remote, plan.head, plan.branch, replaces=replaces, run_hooks=run_hooks)
    _set_upstream(checkout, plan)


def push_commit(folder: str, remote: str, commit: str, branch: str, *, replaces: str, run_hooks: bool) -> list[str]:
    """Push one commit to a branch, and return the lines that were printed. Raises PushRefusedError or RefusedError.

    With `replaces`, the push is forced, provided that the remote branch is still at that commit.
    """
    ref = f"refs/heads/{branch}"
    options = ["--porcelain", "--no-follow-tags", "--recurse-submodules=check"]
    if replaces:
        options.append(f"--force-with-lease={ref}:{replaces}")
    if not run_hooks:
        options.append("--no-verify")
    command, environ = build_git_command(folder, ("push", *options, "--", remote, f"{commit}:{ref}"), as_user=True)
    try:
        code, out, stderr = run_program(command, runner.WRITE_TIMEOUT_S, env=environ, cwd=folder)
    except OSError as error:
        raise RefusedError(f"git push did not finish: {error.strerror}") from error
    if code:
        raise PushRefusedError(_extract_push_error_lines(out + b"\n" + stderr.strip()))
    return [hide_credentials(line) for line in project.split_output_into_lines(stderr.strip())]


def _set_upstream(checkout: Checkout, plan: PushPlan) -> None:
    """Make the local branch track the remote one. `git push -u` does not when it is given a commit id."""
    runner.run_git(checkout.top, "config", f"branch.{checkout.branch}.remote", plan.remote)
    runner.run_git(checkout.top, "config", f"branch.{checkout.branch}.merge", f"refs/heads/{plan.branch}")


def _extract_push_error_lines(output: bytes) -> list[str]:
    """Return the end of a failed push's output, without git's own advice and progress lines."""
    lines = [hide_credentials(line.rstrip()) for line in project.split_output_into_lines(output)]
    noise = re.compile(r"To \S+$|Done$|hint:|remote:$|error: failed to push some refs")
    words = [re.sub(r"^!\s+\S+:\S+\s+", "", line) for line in lines if not noise.match(line)]
    return (words or lines)[-_MAX_REFUSAL_LINES:]
