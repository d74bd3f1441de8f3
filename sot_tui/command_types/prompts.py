"""Commands that complete a prompt, attach files to it, give it to an agent, and manage the agent's queue."""

from typing import Self

from msgspec import field

from sot_tui.agents.prompts.attachments import AttachmentPart
from sot_tui.base.records import Record
from sot_tui.client.command import (
    READS,
    USER_ONLY,
    WRITES,
    Command,
    CommandOutcome,
    CommandResult,
    ResultWithErrorField,
)
from sot_tui.fleet.planned.conditions import NOW, StartCondition
from sot_tui.fleet.planned.values import PROMPT_CHARS as PROMPT_CHARS  # noqa: PLC0414

UNSENT_PROMPT = "unsent-prompt:"
"""Slot prefix of the drafts that the engine makes from the queue of an agent that is gone."""


class SendPromptResult(CommandResult):
    """The result of `SendPrompt`. On success, the prompt was delivered or safely queued."""

    succeeded: bool = field(name="good")
    message: str = field(default="", name="sentence")
    id: str = ""
    delivered: bool = False
    code: str = ""
    refusal: str = ""

    OMITTED_IF_EMPTY = ("code", "refusal")

    @property
    def reason(self) -> str:
        """Why the prompt was not sent, as a clause."""
        return self.refusal or self.message

    @classmethod
    def failure(cls, reason: str) -> Self:
        return cls(succeeded=False, message=reason)


class SendPrompt(Command[SendPromptResult], name="send_prompt", access=USER_ONLY):
    """Add a prompt to an agent's queue. An idle agent gets it at once."""

    to: str
    """The key of the agent's list entry, or `row:<id>`."""
    text: str
    id: str = ""
    """Chosen by the sender, so that repeating a command whose reply was lost does not send the prompt twice."""
    first_task: bool = False
    """If the new agent turns out to have only an inbox, send the prompt as mail; if that fails too, save it as a draft.
    """
    attach: bool = False
    """Attach the files that the text names, as for a first task. Never set it for text that quotes other people."""
    when: StartCondition = NOW

    def build_refusal(self, reason: str) -> SendPromptResult:
        return SendPromptResult(succeeded=False, message=f"Not sent: {reason}", refusal=reason)


class EditPrompt(Command[CommandOutcome], name="edit_prompt", access=USER_ONLY):
    """Replace the text of a queued prompt. Refused once delivery has begun."""

    id: str
    text: str


class ReorderQueuedPrompt(Command[CommandOutcome], name="move_prompt", access=USER_ONLY):
    """Move a queued prompt within its queue."""

    id: str
    position: int
    """The new index in the queue, starting at 0."""


class ReschedulePrompt(Command[CommandOutcome], name="reschedule_prompt", access=USER_ONLY):
    """Change what a queued prompt waits for. Without `when`, it is sent next, despite a pause or a usage limit."""

    id: str
    when: StartCondition = NOW


class RemovePrompt(Command[CommandOutcome], name="remove_prompt", access=USER_ONLY):
    """Delete a queued prompt. Refused once delivery has begun."""

    id: str


class SetPromptQueuePaused(Command[CommandOutcome], name="pause_queue", access=USER_ONLY):
    """Pause an agent's prompt queue, or resume it regardless of why it was paused."""

    to: str
    paused: bool = True


class InterruptTurn(Command[CommandOutcome], name="interrupt_turn", access=USER_ONLY):
    """Stop an agent's turn as Esc does, and pause its queue until the user resumes it."""

    to: str


class PromptTarget(Record):
    """Whom a text is for: a listed agent, or one that is yet to start."""

    to: str = ""
    """As in `SendPrompt`. If it is empty, the other fields describe the new agent."""
    agent: str = ""
    folder: str = ""


class Completion(Record):
    """One suggestion for the word being typed in a prompt. Its strings come from outside, and are untrusted."""

    text: str
    """Replaces the typed word."""
    detail: str = ""
    label: str = ""
    """Shown instead of a long `text`."""


class Completions(ResultWithErrorField):
    items: tuple[Completion, ...] = ()
    error: str = ""


class CompleteWord(Command[Completions], name="complete_word", access=READS):
    """Return the files for `@word`, the commands and skills for `/word`, or the issue for `#123`."""

    target: PromptTarget
    word: str


class AttachmentReport(CommandResult):
    """What would become of a prompt's attachments and mentions if it were sent to its agent now."""

    succeeded: bool = field(name="good")
    message: str = field(default="", name="sentence")
    """If `succeeded`: what the agent would get only as text, for the user to read before sending."""
    missing: tuple[str, ...] = ()
    """The tags of the attachments that the sender must upload first."""
    as_paths: bool = False
    """An attachment would arrive as a path, although the agent may attach it when it is typed."""
    paths: tuple[str, ...] = ()
    """Where each attachment is, once it is uploaded."""

    @classmethod
    def failure(cls, reason: str) -> Self:
        return cls(succeeded=False, message=reason)


class CheckAttachments(Command[AttachmentReport], name="check_attachments", access=READS):
    """Say what would become of a prompt's attachments and mentions."""

    target: PromptTarget
    text: str


class UploadAttachment(Command[CommandOutcome], name="upload_attachment", access=WRITES, if_refused=""):
    """Store one piece of an attached file. The pieces go in order, before the prompt or task that names the file."""

    part: AttachmentPart
