"""Tells the caller of a worktree command what the project's settings lack."""

from __future__ import annotations

from contextlib import suppress

from sot_tui.base.errors import SotError
from sot_tui.verbs.shared.console import print_stderr
from sot_tui.work.working_copy import approval, question


def print_missing_settings(prefix: str, folder: str) -> None:
    with suppress(SotError, OSError):  # the command itself reports a repository that cannot be read
        asked = question.read_question(folder, only_if_due=True)
        if missing := question.list_missing_settings(asked):
            print_stderr(
                f"{prefix} this project is not set up: {'; '.join(item.problem for item in missing)}.",
                f"To set it up, {approval.HOW_TO_ANSWER}, or run:",
                *(f"  {item.command}" for item in missing),
                *asked.notes,
                "An existing worktree is then set up when sot-tui next starts an agent in it.",
            )
