r"""At home: finds out what has become of a branch since it was sent. Raises SotError or OSError.

The user may have renamed it, or deleted it, merged or not. For example, `feature` was sent at F and is deleted:

    A---B            main
     \
      F---T          the server's task

On a new branch, T lands on top of F. On `main` it must land without F.
"""

from sot_tui.base.errors import RefusedError
from sot_tui.base.plurals import pluralize
from sot_tui.base.records import Record
from sot_tui.base.text import sanitize_line
from sot_tui.git import runner, worktrees
from sot_tui.git.branches import refs
from sot_tui.git.merges import plan as plans
from sot_tui.git.runner import GitReader
lazy from sot_tui.servers.links import Link

_MAX_TARGETS = 200


class SentBranch(Record):
    """A branch that a copy was sent, as it is here now."""

    name: str
    """Its name in the copy."""
    present_name: str | None
    """None if it was deleted."""
    commit: str | None
    """Its tip or, if it was deleted, the commit that was last sent. None if that is no longer known."""


def find_sent_branch(link: Link, name: str) -> SentBranch:
    """`name` may come from the server."""
    if name not in link.branches:
        shown = sanitize_line(name)
        raise RefusedError(
            f"{link.machine} names the branch {shown}, which you have not sent there. "
            "Merge again, and name the target yourself"
        )
    if tip := plans.read_branch_tip(link.project, name):
        return SentBranch(name, name, tip)
    last_sent = link.commits.get(name)
    if new_name := _find_new_name(link.project, name, last_sent):
        return SentBranch(name, new_name, plans.read_branch_tip(link.project, new_name))
    is_known = last_sent and runner.run_git(link.project, "cat-file", "-e", f"{last_sent}^{{commit}}").ok
    return SentBranch(name, None, last_sent if is_known else None)


def _find_new_name(project: str, name: str, last_sent: str | None) -> str | None:
    reader = GitReader(project)
    new_name = refs.find_name_after_branch_rename(reader, name)
    if not (new_name and last_sent):
        return None
    # An earlier branch of that name may be the one that was renamed, and the user has not sent that.
    former_tips = {entry.commit for entry in refs.read_reflog(reader, refs.HEADS + new_name)}
    return new_name if last_sent in former_tips else None


def is_sent_and_present(link: Link, name: str) -> bool:
    return name in link.branches and bool(plans.read_branch_tip(link.project, name))


def list_deleted_branches(link: Link) -> list[SentBranch]:
    branches = (find_sent_branch(link, name) for name in link.branches)
    return [branch for branch in branches if branch.present_name is None]


def list_possible_targets(project: str) -> tuple[str, ...]:
    """List the user's own branches, the most recently changed first."""
    options = ("--sort=-committerdate", "--format=%(refname:lstrip=2)")
    names = runner.read_git(project, "for-each-ref", *options, "refs/heads").splitlines()
    return tuple(name for name in names if not name.startswith(worktrees.BRANCH_PREFIX))[:_MAX_TARGETS]


def describe_start(project: str, branch: SentBranch, start: str) -> str:
    """Say what a new branch has besides the tasks' work, if it starts at the commit `start` of a deleted branch."""
    count = int(runner.read_git(project, "rev-list", "--count", start, "--not", "--branches", "--"))
    revived = f", with {pluralize(count, 'commit')} that no branch here has" if count else ""
    return f"At {start[:12]}, where {branch.name} was before you deleted it{revived}"
