"""Splits a prompt into pieces to paste, so that the agent's input box takes it as literal text. No I/O."""

import re
import shlex

from sot_tui.agents.prompts.syntax import begins_with_literal_slash, list_mentions
from sot_tui.base.records import Record
lazy from sot_tui.agents.input_boxes import InputBoxStyle
lazy from sot_tui.agents.prompts.attachments import ExpandedPrompt

_CONTROLS = re.compile("(?:\x1b\\[|\x9b)20[01]~|[\x00-\x08\x0b-\x1f\x7f-\x9f]")
"""A bracketed paste marker (ESC [ 200 ~ or ESC [ 201 ~), or a control character other than tab and newline."""


class UntypablePrompt(Exception):
    """The agent would not accept this text as a prompt. The message says why."""


class PastedPiece(Record):
    text: str
    is_image: bool = False


def sanitize_prompt(prompt: str) -> str:
    """Remove bracketed-paste markers, control characters other than tab and newline, and trailing whitespace."""
    return _remove_controls(prompt).rstrip()


def _remove_controls(text: str) -> str:
    return _CONTROLS.sub("", text.replace("\r\n", "\n").replace("\r", "\n"))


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
    if re.search(style.needs_space, text) and not list_slash_command_name_and_alias(text, style):
        text += " "
    return _split_start(text, style)


def plan_pastes(prompt: ExpandedPrompt, style: InputBoxStyle) -> list[PastedPiece]:
    """Like `split_into_pastes`, for a prompt that may have images and is not cleaned yet."""
    first, *later = map(_remove_controls, prompt.texts)
    if not later:
        return [PastedPiece(text) for text in split_into_pastes(first.rstrip(), style)]
    later[-1] = later[-1].rstrip() + " "
    pieces = [PastedPiece(text) for text in _split_start(first, style, rest=" ".join(["image", *later]))]
    for image, text in zip(prompt.images, later, strict=True):
        pieces.append(PastedPiece(shlex.quote(image), is_image=True))
        pieces += map(PastedPiece, re.findall(style.piece, text.removeprefix(" ")))  # the agent adds that space
    return pieces


def _split_start(text: str, style: InputBoxStyle, rest: str = "") -> list[str]:
    """Split the text with which a prompt begins, after any prefix that keeps it from running as a command."""
    prefix = _choose_escape(f"{text} {rest}", style)
    pieces: list[str] = re.findall(style.piece, text)
    # The prefix is pasted alone, or the placeholder for a long paste would hide it.
    return [prefix, *pieces] if prefix else pieces


def _choose_escape(text: str, style: InputBoxStyle) -> str:
    if begins_with_literal_slash(text):
        # Claude Code expands no mention after a leading slash. A single word, such as `/dev`, may be a skill.
        return " " if list_mentions(text) and not re.match(r"/\w+\s", text) else style.before_slash
    if not text.lstrip().startswith("!"):
        return ""
    if style.before_bang is None:
        raise UntypablePrompt("it would run a text that starts with ! as a shell command")
    return style.before_bang
