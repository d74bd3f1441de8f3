"""The question that `sot-tui merge` asks before it acts. A Yes also approves the project's new commands."""

import os
from collections.abc import Iterable, Sequence

from sot_tui.base import user_input
from sot_tui.base.errors import RefusedError, describe_error
from sot_tui.base.text import sanitize_line
from sot_tui.cli.shared.console import quote_on_stderr, write_stdout
from sot_tui.client.machines.ssh import TERMINAL_VARIABLE
from sot_tui.git.working_copy import approval
lazy from sot_tui.base.options import ParsedArgs
lazy from sot_tui.git.merges.plan import MergePlan

_QUESTION = "Go ahead? [y/N]"
_HOW_TO_APPROVE = f"run this in a terminal without --yes, or {approval.HOW_TO_ANSWER}"
_MAX_ANSWER_BYTES = 1024
_STDIN = 0
_STDOUT = 1


class Confirmation:
    """Asks the user, unless the command is a script: one with `--yes`, or without a terminal."""

    def __init__(self, args: ParsedArgs) -> None:
        # Over ssh, stdin is no terminal, and this variable says that the user has one at the other end. It is removed
        # from the environment, so that the project's check and git's hooks do not inherit it.
        has_remote_terminal = bool(os.environ.pop(TERMINAL_VARIABLE, ""))
        has_terminal = has_remote_terminal or os.isatty(_STDIN)
        self._can_ask = has_terminal and not args.has_option("--yes")
        self.will_ask = self._can_ask and not args.has_option("--dry-run")

    @property
    def is_plan_read_first(self) -> bool:
        """Whether the plan goes to a terminal, and the user is then asked to confirm it."""
        return self.will_ask and os.isatty(_STDOUT)

    def confirm(self, title: str, commands: Iterable[approval.ProjectCommand] = ()) -> bool:
        """Return whether to carry out the plan with this title, which may run `commands`.

        A dry run asks only about new commands. Raises RefusedError if a script would run one.
        """
        if not self._can_ask:
            approval.refuse_unapproved(commands, _HOW_TO_APPROVE)
            return True
        new_commands = approval.list_unapproved(commands)
        if not (self.will_ask or new_commands):
            return True
        notes = [f"This also approves the project's new {command.kind}: {command.text}" for command in new_commands]
        _show_question(title, [sanitize_line(note, len(note) + 1) for note in notes])
        if not user_input.parse_bool(os.fsdecode(os.read(_STDIN, _MAX_ANSWER_BYTES))):
            return False
        try:
            for command in new_commands:
                approval.approve(command.common, command.text)
        except OSError as error:
            raise RefusedError(f"The approval could not be saved: {describe_error(error)}") from error
        return True


def list_landing_commands(plan: MergePlan, *, is_checked: bool) -> list[approval.ProjectCommand]:
    """Return the commands that landing or pushing work may run. Hooks and lock files need the set-up too."""
    settings = plan.settings
    check = settings.check if is_checked else ""
    return approval.list_commands(plan.common, check=check, setup=settings.setup, teardown=settings.teardown)


def _show_question(title: str, notes: Sequence[str]) -> None:
    """Write the question to the user's terminal. If the plan has gone to a pipe, its title is repeated."""
    if os.isatty(_STDOUT):
        write_stdout("\n".join((*notes, f"{_QUESTION} ")))
        return
    text = "\n".join((*notes, f"{sanitize_line(title)}. {_QUESTION}"))
    try:
        with open(os.ttyname(_STDIN), "wb", buffering=0, opener=_open_tty_for_writing) as terminal:
            terminal.write(f"{text} ".encode("utf-8", "replace"))
    except OSError:  # after `su` the terminal belongs to another user, and over ssh there is none
        quote_on_stderr(*text.split("\n"))


def _open_tty_for_writing(path: str, _flags: int) -> int:
    """Open a terminal without creating or truncating anything, and without making it the controlling terminal."""
    return os.open(path, os.O_WRONLY | os.O_NOCTTY)
