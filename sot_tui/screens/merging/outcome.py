"""Says in a sentence or two what a merge will do, and picks the facts that must stay visible beside that. No I/O.

It reads the plan's labelled facts, because those are all that an older engine sends. An unknown label is never folded.
"""

from __future__ import annotations

from typing import TYPE_CHECKING

if TYPE_CHECKING:
    from collections.abc import Iterable

    from sot_tui.engine.client import MergeVariantPreview

_FOLDED_LABELS = frozenset({"", "Adds", "Ends", "Removes", "Keeps", "Saves"})


def describe_outcome(plan: MergeVariantPreview, target: str) -> str:
    """Return what the target gains and what becomes of the worktree. Empty if the merge is blocked."""
    if plan.blocker:
        return ""
    facts, sentences = dict(plan.facts), []
    if "Adds" in facts:
        commits, _, size = facts["Adds"].partition(", ")
        sentences.append(f"Adds {commits} to {target} ({size}).")
    elif "First" in facts:
        sentences.append(f"Adds the uncommitted work to {target}.")
    if plan.removes_worktree:
        ends = f", and ends {facts['Ends']}" if "Ends" in facts else ""
        sentences.append(f"Removes the branch and its worktree{ends}.")
    elif "Keeps" in facts:
        sentences.append("Keeps the branch and its folder.")
    return " ".join(sentences)


def drop_routine_facts(facts: Iterable[tuple[str, str]]) -> list[tuple[str, str]]:
    """Leave out what `describe_outcome` says, and what is true of nearly every merge."""
    return [(label, text) for label, text in facts if not _is_routine(label, text)]


def _is_routine(label: str, text: str) -> bool:
    if label == "Conflicts":
        return text in {"None", "None, not counting the uncommitted files"}
    if label == "Updates":
        return not text.endswith("an interrupted merge")
    return label in _FOLDED_LABELS
