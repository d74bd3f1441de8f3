"""Writes and recognises the message for a project's failed check or set-up command. No I/O."""

from __future__ import annotations

from sot_tui.base.light_typing import TYPE_CHECKING
from sot_tui.work.worktrees import join_names_with_limit

if TYPE_CHECKING:
    from collections.abc import Sequence

_RAN_WITHOUT = ". It ran without "


def describe_failed_command(command: str, exit_code: int, uncommitted_files: Sequence[str]) -> str:
    """Say that the "check" or the "set-up" failed, and name the uncommitted files that it did not see."""
    message = f"The {command} failed (exit {exit_code})"
    if count := len(uncommitted_files):
        names = join_names_with_limit(uncommitted_files, 3)
        message += f"{_RAN_WITHOUT}{count:,} uncommitted file{'s' * (count > 1)}: {names}"
    return message


def is_failed_command_message(message: str) -> bool:
    """Return whether a merge's result came from `describe_failed_command`. The queue keeps only the result's text."""
    return message.startswith(("The check failed (exit ", "The set-up failed (exit "))


def mentions_left_out_files(message: str) -> bool:
    """Return whether a merge's result says that the check or set-up failed without the uncommitted files."""
    return is_failed_command_message(message) and _RAN_WITHOUT in message
