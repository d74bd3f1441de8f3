"""Finds work that an agent has left where no landing takes it: on another branch, or inside a submodule."""

import os
import re
from collections.abc import Iterator

from sot_tui.base.plurals import pluralize
from sot_tui.git import runner
from sot_tui.git.branches import landed, refs
from sot_tui.git.runner import GitReader
lazy from sot_tui.git.checkout import Checkout

_SWITCH = re.compile(r"checkout: moving from (\S+) to ")
_EDITED_SUBMODULE = re.compile(r"(?s)1 \S\S S.(?:M.|.U)(?: \S+){5} (.*)")
"""An entry of `git status --porcelain=2` for a submodule with modified or untracked files. It captures the path."""


def list_stray_work(checkout: Checkout) -> tuple[str, ...]:
    """Return phrases such as `2 commits on try-redis`. Raises SotError."""
    return (*_describe_other_branches(checkout), *_describe_submodules(checkout.top))


def _describe_other_branches(checkout: Checkout) -> Iterator[str]:
    # In the main checkout, it is the user who switches branches.
    if checkout.git_folder == checkout.common or not (checkout.head and checkout.base):
        return
    reader = GitReader(checkout.top)
    reflog = refs.read_reflog(reader, "HEAD")
    made_here = refs.list_identities_of_commits_made(reflog)
    switches = filter(None, (_SWITCH.match(entry.action) for entry in reflog))
    for name in dict.fromkeys(switch[1] for switch in switches):
        tip = refs.read_branch_refs(reader, name).commit
        if not tip:
            continue
        lacking = refs.read_identities(reader, "--cherry-pick", "--right-only", f"{checkout.head}...{tip}")
        unmerged = landed.compare_commit_with_target_branch(reader, checkout.base, tip).unmerged
        count = sum(lacking.get(commit) in made_here for commit in unmerged)
        if count:
            place = f"a detached head ({tip[:12]})" if name == tip else name
            yield f"{pluralize(count, 'commit')} on {place}"


def _describe_submodules(top: str) -> Iterator[str]:
    if not os.path.exists(f"{top}/.gitmodules"):
        return
    options = ("--porcelain=2", "-z", "--no-renames", "--untracked-files=normal", "--ignore-submodules=none")
    for entry in runner.read_git_entries(top, "status", *options):
        match = _EDITED_SUBMODULE.fullmatch(entry)
        if match:
            yield f"edits in the submodule {match[1]}"
