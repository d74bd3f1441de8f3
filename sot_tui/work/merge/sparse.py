"""Chooses the files of the scratch worktree when the user's checkout is sparse."""

from __future__ import annotations

import os
import re

from sot_tui.base.light_typing import TYPE_CHECKING
from sot_tui.work import git

if TYPE_CHECKING:
    from collections.abc import Sequence

    from sot_tui.work.merge.plan import MergePlan

PATTERNS_FILE = "info/sparse-checkout"


def read_patterns(git_folder: str) -> str:
    try:
        with open(f"{git_folder}/{PATTERNS_FILE}", "rb") as file:
            return os.fsdecode(file.read())
    except FileNotFoundError:
        return ""


def build_patterns(plan: MergePlan, others: Sequence[MergePlan]) -> str:
    """Return the user's patterns, with the folders that the agents added and every file that they changed.

    Returns "" for all files: if the user's checkout has them, or an agent's does and none needs to be fetched.
    """
    if not plan.is_enabled("core.sparsecheckout") or not (own := read_patterns(git.find_git_folder(plan.checkout))):
        return ""
    is_partial = any(key.endswith((".promisor", ".partialclone")) for key in plan.config)
    added: set[str] = set()
    for item in (plan, *others):
        if not (lines := read_patterns(item.work_tree.git_folder).splitlines()) and not is_partial:
            return ""
        added |= {line for line in lines if line.startswith("/") and line != "/*" and f"!{line}*/" not in lines}
        names = (*(change.name for change in item.changes), *item.uncommitted_files)
        added |= {"/" + re.sub(r"[][*?\\ ]", r"\\\g<0>", name).replace("\n", "?") for name in names}
    return "\n".join((*own.splitlines(), *sorted(added - set(own.splitlines())), ""))
