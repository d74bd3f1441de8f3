"""Reads facts out of the messages of released engines, which send no field for them.

These patterns describe old releases, so they stay as they are when today's messages are reworded.
"""

from __future__ import annotations

import re

NAME_TAKEN, NO_BASE = "name_taken", "no_base"
"""The values of `StartRowResult.cause`."""


def read_worktree_refusal_cause(sentence: str) -> str:
    if re.search(r" is there already;|^there is a branch \S+ already,|^git still lists a worktree at ", sentence):
        return NAME_TAKEN
    return NO_BASE if " to start from" in sentence else ""


def read_missing_program(sentence: str) -> str:
    program, searched, _ = sentence.partition(" not found (searched")
    return program if searched else ""


def split_answer_at_name(sentence: str, mention: str, label: str) -> list[str]:
    """Split an answer's outcome at the agent's @address or its terminal's label, as in `around_name`."""
    names = [rf"{re.escape(mention)}(?![\w-])"]
    if label:
        names.append(rf"(?:^|(?<=” in )){re.escape(label)}(?=:)")
    return re.split("|".join(names), re.sub("^sent ", "Sent ", sentence), maxsplit=1)
