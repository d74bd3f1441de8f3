"""Reads facts out of the messages of released engines, which send no field for them.

These patterns describe old releases, so they stay as they are when today's messages are reworded.
"""

from __future__ import annotations

import re
from typing import Any

NAME_TAKEN = "name_taken"
NO_BASE = "no_base"
"""The values of `StartRowResult.cause`."""
NO_GITHUB_REMOTE = "no_github_remote"
"""The value of `PullRequestJobProgress.cause`."""


def read_worktree_refusal_cause(message: str) -> str:
    if re.search(r" is there already;|^there is a branch \S+ already,|^git still lists a worktree at ", message):
        return NAME_TAKEN
    return NO_BASE if " to start from" in message else ""


def read_missing_program(message: str) -> str:
    program, searched, _ = message.partition(" not found (searched")
    return program if searched else ""


def split_answer_at_name(message: str, mention: str, label: str) -> list[str]:
    """Split an answer's outcome at the agent's @address or its terminal's label, as in `around_name`."""
    names = [rf"{re.escape(mention)}(?![\w-])"]
    if label:
        names.append(rf"(?:^|(?<=” in )){re.escape(label)}(?=:)")
    return re.split("|".join(names), re.sub("^sent ", "Sent ", message), maxsplit=1)


def read_prompt_refusal(message: str) -> str:
    return message.removeprefix("Not sent: ")


def read_queue_refusal(message: str) -> str:
    return message.removeprefix("Not changed: ")


def read_pull_request_refusal_cause(message: str) -> str:
    return NO_GITHUB_REMOTE if message.startswith("None of the repository's remotes is on a GitHub host") else ""


def read_merge_digest(facts: tuple[tuple[str, str], ...]) -> dict[str, Any]:
    """Return the fields of a `MergeDigest`. A fact with an unknown label is never routine."""

    def find(*labels: str) -> tuple[int, ...]:
        return tuple(position for position, (label, _) in enumerate(facts) if label in labels)

    texts = dict(facts)
    routine = ["", "Adds", "Ends", "Removes", "Keeps", "Saves"]
    if texts.get("Conflicts") in {"None", "None, not counting the uncommitted files"}:
        routine.append("Conflicts")
    if not texts.get("Updates", "").endswith("an interrupted merge"):
        routine.append("Updates")
    added = None
    if "Adds" in texts:
        commits, _, size = texts["Adds"].partition(", ")
        added = (commits, size)
    return {
        "added": added,
        "ends": texts.get("Ends", ""),
        "is_in_place": not find("Keeps", "Removes"),
        "routine": find(*routine),
        "commands": find("Set-up", "Check", "Teardown"),
        "conflicts": find("Conflicts"),
    }
