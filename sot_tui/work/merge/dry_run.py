"""Trying a merge without touching any work tree, index or ref. Only objects are written."""

from __future__ import annotations

import os
import re

from sot_tui.base.errors import Refused
from sot_tui.base.light_typing import TYPE_CHECKING, NamedTuple
from sot_tui.work import git

if TYPE_CHECKING:
    from collections.abc import Callable

TRAILER = "Squashed-from: "
"""The last line of a squash commit names the tip that it stands for."""
_PLAIN_INDEX = ("-c", "core.sparseCheckout=false", "-c", "core.splitIndex=false")
_NOBODY = {
    f"GIT_{who}_{what}": value
    for who in ("AUTHOR", "COMMITTER")
    for what, value in (("NAME", "sot-tui"), ("EMAIL", "sot-tui@localhost"))
}


class Trial(NamedTuple):
    """The merged tree; without one, the files that conflict."""

    tree: str
    conflicts: tuple[str, ...] = ()


def squashed(ask: Callable[..., str], onto: str, tip: str) -> list[str]:
    """Return the commits of a branch up to which the target has it already, as a squash; `ask` runs git."""
    messages = ask("rev-list", "--format=%B", f"--grep=^{TRAILER}", f"{tip}..{onto}", "--")
    named = set(re.findall(rf"(?m)^{TRAILER}([0-9a-f]+)$", messages))
    return sorted(named and named.intersection(ask("rev-list", f"{onto}..{tip}", "--").split()))


def merge(folder: str, onto: str, tip: str, earlier: list[str]) -> Trial:
    """Merge two commits; raises Refused. `earlier` squashes count as merges, so a branch does not clash with itself."""
    if earlier:
        parents = (word for one in (onto, *earlier) for word in ("-p", one))
        onto = git.text(folder, "commit-tree", "-m", "Trial merge", *parents, f"{onto}^{{tree}}", more=_NOBODY)
    ran = git.run(folder, "merge-tree", "--write-tree", "--name-only", "--no-messages", "-z", onto, tip)
    if not ran.out:  # these options came with git 2.38
        return _in_temporary_index(folder, onto, tip)
    tree, *conflicts = filter(None, os.fsdecode(ran.out).split("\0"))
    return Trial(tree) if ran.ok else Trial("", tuple(conflicts))


def _in_temporary_index(folder: str, onto: str, tip: str) -> Trial:
    """Let git's own strategy, which follows renames, work in an empty folder; it writes only the files it merges."""
    from tempfile import TemporaryDirectory  # noqa: PLC0415  (slow to import)

    bases = git.text(folder, "merge-base", "--all", onto, tip).split()
    with TemporaryDirectory(prefix="sot-merge-") as scratch:
        os.mkdir(empty := f"{scratch}/tree")
        more = {"GIT_DIR": git.git_folder(folder), "GIT_INDEX_FILE": f"{scratch}/index", "GIT_WORK_TREE": empty}
        git.text(empty, *_PLAIN_INDEX, "read-tree", onto, more=more)
        ran = git.run(empty, *_PLAIN_INDEX, "merge-recursive", *bases, "--", onto, tip, more=more)
        if ran.ok:
            return Trial(git.text(empty, *_PLAIN_INDEX, "write-tree", more=more))
        if b"CONFLICT" not in ran.out:
            raise Refused(ran.why)
        stages = git.names(empty, "ls-files", "--unmerged", "-z", more=more)
        return Trial("", tuple(dict.fromkeys(entry.partition("\t")[2] for entry in stages)))
