"""Splits a prompt into pieces to paste, so that the agent's input box takes it as literal text. No I/O."""

from __future__ import annotations

import re
from typing import TYPE_CHECKING

if TYPE_CHECKING:
    from sot_tui.agents.input_boxes import InputBoxStyle

_CONTROLS = re.compile("(?:\x1b\\[|\x9b)20[01]~|[\x00-\x08\x0b-\x1f\x7f-\x9f]")


class UntypablePrompt(Exception):
    """The agent would not accept this text as a prompt. The message says why."""


def sanitize_prompt(prompt: str) -> str:
    """Remove bracketed-paste markers, control characters other than tab and newline, and trailing whitespace."""
    return _CONTROLS.sub("", prompt.replace("\r\n", "\n").replace("\r", "\n")).rstrip()


def list_slash_command_name_and_alias(text: str, style: InputBoxStyle) -> set[str]:
    """Return the name and alias of the slash command in `text`, as the agent's completion menu may show them.

    The result is empty if typing `text` opens no menu.
    """
    if not re.fullmatch(style.menu_for, text):
        return set()
    word = text.rsplit(maxsplit=1)[-1].removeprefix("/")
    return {word, dict(style.aliases).get(word, word)}


def split_into_pastes(text: str, style: InputBoxStyle) -> list[str]:
    """Split a prompt into the pieces to paste into an agent's terminal, in order.

    `text` must already be cleaned by `sanitize_prompt`. Raises UntypablePrompt if it is empty or would run as a shell
    command.
    """
    if not text:
        raise UntypablePrompt("the prompt is empty")
    if text.lstrip().startswith("!"):
        if style.before_bang is None:
            raise UntypablePrompt("it would run a text that starts with ! as a shell command")
        text = style.before_bang + text
    if re.search(style.needs_space, text) and not list_slash_command_name_and_alias(text, style):
        text += " "
    return re.findall(style.piece, text)
