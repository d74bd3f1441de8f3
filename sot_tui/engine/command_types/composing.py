"""Commands for a prompt that is still being written: completions and attachments."""

from __future__ import annotations

from typing import Self

from sot_tui.agents.prompting.attachments import AttachmentPart  # noqa: TC001  (a command is read by its types)
from sot_tui.engine.command_types.command import (
    READS,
    WRITES,
    Command,
    CommandOutcome,
    CommandResult,
    ResultWithErrorField,
)
from sot_tui.engine.command_types.frozen_dataclass import frozen


@frozen
class PromptTarget:
    """Whom a text is for: a listed agent, or one that is yet to start."""

    to: str = ""
    """As in `SendPrompt`. If it is empty, the other fields describe the new agent."""
    agent: str = ""
    folder: str = ""


@frozen
class Completion:
    """All of its strings are untrusted."""

    text: str
    """Replaces the typed word."""
    detail: str = ""
    label: str = ""
    """Shown instead of a long `text`."""


@frozen
class Completions(ResultWithErrorField):
    items: tuple[Completion, ...] = ()
    fault: str = ""


@frozen
class CompleteWord(Command[Completions], name="complete_word", access=READS):
    """Return the files for `@word`, the commands and skills for `/word`, or the issue for `#123`."""

    target: PromptTarget
    word: str


@frozen
class AttachmentReport(CommandResult):
    good: bool
    sentence: str = ""
    """If `good`: what the agent would get only as text, for the user to read before sending."""
    missing: tuple[str, ...] = ()
    """The tags of the attachments that the sender must upload first."""
    as_paths: bool = False
    """An attachment would arrive as a path, although the agent may attach it when it is typed."""

    @classmethod
    def failure(cls, reason: str) -> Self:
        return cls(good=False, sentence=reason)


@frozen
class CheckAttachments(Command[AttachmentReport], name="check_attachments", access=READS):
    """Say what would become of a prompt's attachments and mentions."""

    target: PromptTarget
    text: str


@frozen
class UploadAttachment(Command[CommandOutcome], name="upload_attachment", access=WRITES, if_refused=""):
    """Store one piece of an attached file. The pieces go in order, before the prompt or task that names the file."""

    part: AttachmentPart
