"""Finds out whether the user is writing a prompt in an editor that an agent has opened."""

import os

from sot_tui.base import processes

_MAX_PROCESSES = 64
_USUAL_EDITORS = frozenset({"editor", "emacs", "hx", "nano", "nvim", "vi", "vim"})
"""What agents start if no variable names an editor."""


def has_editor_open(pid: int) -> bool:
    """Return whether an editor runs below a process. It blocks."""
    return any(map(_is_editor, processes.list_family(pid, _MAX_PROCESSES)))


def _is_editor(pid: int) -> bool:
    arguments = processes.read_arguments_or_process_name(pid)
    if "--wait" in arguments:  # an editor with a window of its own
        return True
    variables = processes.read_selected_env_vars(pid, ("VISUAL", "EDITOR"))
    commands = variables.values() if isinstance(variables, dict) else ()
    editors = _USUAL_EDITORS | {os.path.basename(command.split()[0]) for command in commands if command.strip()}
    # A script's name follows that of its interpreter.
    return any(os.path.basename(argument) in editors for argument in arguments[:2])
