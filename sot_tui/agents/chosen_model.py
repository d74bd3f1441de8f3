"""Keeps the model that the user chose inside an agent, so that the arguments of its first start do not undo that.

Claude Code tells a hook of each choice, in the user's own spelling. Codex logs it, but has no log before its first
turn, so its screen is read too. What a hook or the screen tells is stored as `conversation-model.<agent>` in the
terminal's state folder.
"""

import re
from collections.abc import Sequence
from contextlib import suppress

from sot_tui.agents import arguments
from sot_tui.base.json_file import JsonFile, stored_as
from sot_tui.base.records import Record
lazy from sot_tui.agents.definition import AgentDefinition, Argv
lazy from sot_tui.base.disk import Disk
lazy from sot_tui.base.json_values import encode_value


class ModelChoice(Record):
    model: str
    effort: str = ""
    """The reasoning effort, if the agent has it chosen with the model."""

    @property
    def is_valid(self) -> bool:
        """Whether both are plain names, which cannot be taken for options."""
        return bool(re.fullmatch(r"\w[\w.:/@\[\]+-]{0,255}", self.model) and re.fullmatch(r"[a-z]{0,16}", self.effort))


def replace_model(definition: AgentDefinition, argv: Sequence[str], choice: ModelChoice | None) -> Argv:
    """Return the arguments with `choice` in place of their own model. Without a valid choice, they stay as they are."""
    options = definition.options
    if choice is None or not choice.is_valid or not options.model:
        return tuple(argv)
    parsed = arguments.parse_arguments(definition, argv)
    if [argument.value for argument in parsed if argument.matches_any_option(options.model)] != [choice.model]:
        argv = (*arguments.strip_options(definition, argv, options.model), options.model.split()[0], choice.model)
    if choice.effort and options.effort:
        option, _, setting = options.effort.split()[0].partition("=")
        argv = (*arguments.strip_options(definition, argv, options.effort), option, f"{setting}={choice.effort}")
    return tuple(argv)


def read_choice_from_screen(definition: AgentDefinition, lines: Sequence[str]) -> ModelChoice | None:
    for line in reversed(lines):
        if match := re.fullmatch(definition.model_notice, line):
            return ModelChoice(*match.groups(""))
    return None


def store_choice(disk: Disk, row_folder: str, agent: str, choice: ModelChoice) -> None:
    """Raises OSError."""
    _open_file(disk, row_folder, agent).write(encode_value(choice))


def read_stored_choice(disk: Disk, row_folder: str, agent: str) -> ModelChoice | None:
    return _open_file(disk, row_folder, agent).read_or_default(stored_as(ModelChoice), None)


def forget_choice(disk: Disk, row_folder: str, agent: str) -> None:
    """Raises OSError."""
    with suppress(FileNotFoundError):
        disk.unlink(_open_file(disk, row_folder, agent).path)


def _open_file(disk: Disk, row_folder: str, agent: str) -> JsonFile:
    return JsonFile(disk, f"{row_folder}/conversation-model.{agent}")
