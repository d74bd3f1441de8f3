"""Records which commands the user has approved in a repository, and whether its check may run after each turn.

An agent can write git's settings, so an approval is stored outside the repository, as an empty file in `tui/set-ups/`.
"""

import os
from collections.abc import Callable, Iterable
from contextlib import suppress
lazy import hashlib
lazy import select

from sot_tui.base import paths
from sot_tui.base.disk import Disk
from sot_tui.base.errors import RefusedError
from sot_tui.base.records import Record
from sot_tui.base.text import sanitize_line

HOW_TO_ANSWER = "press = in the dashboard"
_POLL_SECS = 0.5
_EACH_TURN = "\0each turn"
"""No command contains a NUL."""


class ProjectCommand(Record):
    """A command from the settings of the repository with the shared git folder `common`."""

    common: str
    kind: str
    text: str


def get_approvals_folder() -> str:
    return f"{paths.tui_state_folder(os.environ)}/set-ups"


def _get_approval_path(common: str, command: str) -> str:
    digest = hashlib.sha256(os.fsencode(f"{common}/worktrees\0{command}")).hexdigest()
    return f"{get_approvals_folder()}/{digest}"


def is_approved(common: str, command: str) -> bool:
    """Return whether a command may run in the repository with the shared git folder `common`."""
    return not command or os.path.exists(_get_approval_path(common, command))


def list_commands(common: str, *, check: str = "", setup: str = "", teardown: str = "") -> list[ProjectCommand]:
    texts = {"check": check, "set-up": setup, "teardown": teardown}
    return [ProjectCommand(common, kind, text) for kind, text in texts.items() if text]


def list_unapproved(commands: Iterable[ProjectCommand]) -> list[ProjectCommand]:
    return [command for command in dict.fromkeys(commands) if not is_approved(command.common, command.text)]


def refuse_unapproved(commands: Iterable[ProjectCommand], remedy: str = HOW_TO_ANSWER) -> None:
    """Raise RefusedError unless all these commands may run without a question."""
    if unapproved := list_unapproved(commands):
        raise RefusedError(f"The project's {unapproved[0].kind} command is not approved. To approve it, {remedy}")


def approve(common: str, command: str) -> None:
    """Approve a command for all of a repository's worktrees. Raises OSError."""
    path = _get_approval_path(common, command)
    paths.make_folder(Disk(), os.path.dirname(path))
    os.close(os.open(path, os.O_CREAT | os.O_WRONLY, 0o600))


def move_approvals(old_common: str, common: str, commands: Iterable[str]) -> None:
    """Take those of these commands that were approved, and the choice to check turns, to a repository's new place."""
    for command in filter(None, (*commands, _EACH_TURN)):
        with suppress(FileNotFoundError):
            os.replace(_get_approval_path(old_common, command), _get_approval_path(common, command))


def checks_turns(common: str) -> bool:
    """Return whether the user chose to have every finished turn in a repository checked."""
    return is_approved(common, _EACH_TURN)


def set_checks_turns(common: str, *, enabled: bool) -> None:
    if enabled:
        approve(common, _EACH_TURN)
    else:
        with suppress(FileNotFoundError):
            os.unlink(_get_approval_path(common, _EACH_TURN))


def ask_in_terminal(common: str, kind: str, read_command: Callable[[], str]) -> str | None:
    """Return the command once it is approved, in this terminal or anywhere else. Return None if the user declines."""
    shown = read_command()
    if is_approved(common, shown):
        return shown
    text = sanitize_line(shown, len(shown) + 1)
    question = f"This project has a new {kind} command ({len(text)} characters):\n  {text}\n"
    os.write(2, f"{question}Run it, now and in later worktrees? [y/N] ".encode("utf-8", "replace"))
    while not select.select([0], [], [], _POLL_SECS)[0]:
        current = read_command()
        if is_approved(common, current):
            os.write(2, b"\nAnswered elsewhere.\n")
            return current
    if os.read(0, 1024).strip().lower() not in {b"y", b"yes"}:
        os.write(2, f"{kind.capitalize()} skipped.\n".encode())
        return None
    approve(common, shown)
    return shown
