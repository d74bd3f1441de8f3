"""Agents' requests that await the user's answer. Each accepts one answer, sent over the channel it arrived on."""

import os
from collections.abc import Awaitable, Callable
from dataclasses import dataclass
from functools import partial
from unicodedata import category

from sot_tui.agents.channels.effects import NO_NUMBER
from sot_tui.agents.channels.request_form import (
    MAX_CHARS,
    NO,
    PERMISSION,
    QUESTION,
    ReplyToAgentRequest,
    RequestForm,
    string_or_empty,
)
from sot_tui.agents.report import NAME_LIMIT, TEXT_LIMIT
from sot_tui.base.errors import RefusedError
from sot_tui.base.text import is_spelling_joiner, sanitize_line
from sot_tui.client.replying import SentAnswer
from sot_tui.engine.client import AnswerAgentRequest, CommandOutcome
from sot_tui.fleet import needs
from sot_tui.fleet.roster import get_roster
from sot_tui.fleet.values.requests import PendingAgentRequest
lazy from sot_tui.engine.core import EngineCore

TOO_LATE = "too late: it was answered at its terminal first, or has ended; your answer was not used"
ALREADY_ANSWERED = "too late: it was already answered; your answer was not used"
MAX_RETIRED_IDS = 1000
NOT_CONFIRMED = "its agent did not confirm the answer; look at its terminal"
MAX_ANSWER_CHARS = 20_000
REFUSAL = [NO_NUMBER - 1]
"""The answer 0, which denies a request, as a list of indexes. Test for it first: `options[-1]` is the last option."""


@dataclass(slots=True)
class PendingRequest:
    """An agent's request that awaits an answer. In a multi-question request, `form` is the current question."""

    id: str
    session: str
    asker: str
    """The name of the sub-agent that asks. Empty if the agent itself does."""
    channel: str
    """How an answer reaches the agent: through its hook, through its server, by keys, or only in its terminal."""
    since: float
    form: RequestForm
    send: Callable[[ReplyToAgentRequest], Awaitable[str]]
    """Sends a reply and returns an error message, or "" on success.

    Raises RefusedError if the reply was not delivered, and the user can try again.
    """
    answered: bool = False
    pid: int = 0
    """The agent's process id, for a conversation that is open in several processes."""
    former_ids: tuple[str, ...] = ()

    @property
    def form_to_display(self) -> RequestForm:
        """The question and options to show to the user. An oversized form is truncated and made read-only."""
        return self.form if self.form.fits_size_limits else self.form.as_read_only()

    @property
    def request_for_display(self) -> PendingAgentRequest:
        """This request as the immutable value that the dashboard displays."""
        form = self.form_to_display
        is_prose = form.kind == QUESTION or form.body_format == "markdown"
        escape = partial(_escape_invisible_characters, is_prose=is_prose)
        return PendingAgentRequest(
            id=self.id,
            session=self.session,
            channel=self.channel,
            since=self.since,
            kind=form.kind,
            # The white space goes first, or padding would push the end of a command out of the title.
            title=" ".join(form.title[:MAX_CHARS].split())[:TEXT_LIMIT],
            lines=tuple(map(escape, form.lines)),
            options=tuple(map(escape, form.options)),
            free_text_meaning=form.words,
            is_multi_select=form.is_multi_select,
            asker=self.asker[:NAME_LIMIT],
            pid=self.pid,
            effects=form.effects,
            body_format=form.body_format,
            body_start=form.body_start,
            action=form.action,
            command=form.command,
            paths=form.paths,
            folder=form.folder,
            escalates=form.escalates,
        )


def _escape_invisible_characters(text: str, *, is_prose: bool) -> str:
    """Replace zero-width characters with visible codes, since they can disguise one command as another.

    Prose keeps the joiners that its words are spelled with.
    """
    if text.isascii():
        return text
    shown = []
    for index, char in enumerate(text):
        is_spelling = is_prose and is_spelling_joiner(text, index)
        shown.append(f"<U+{ord(char):04X}>" if category(char) == "Cf" and not is_spelling else char)
    return "".join(shown)


class PendingRequests:
    """Holds agents' pending requests, publishes them to the dashboard, and routes answers to them."""

    def __init__(self, core: EngineCore) -> None:
        self._core = core
        self._pending: list[PendingRequest] = []
        self._retired: dict[str, str] = {}
        """For each recently removed id, the reason why it can no longer be answered."""

    def add(self, pending: PendingRequest) -> None:
        self._pending.append(pending)
        self._publish_to_fleet()

    def remove(self, pending: PendingRequest) -> None:
        """Remove a request. Its ids are remembered, so that a user who answers it too late can be told why."""
        self._pending.remove(pending)
        for old_id in (*pending.former_ids, pending.id):
            self._retire_id(old_id, ALREADY_ANSWERED if pending.answered else TOO_LATE)
        self._publish_to_fleet()

    def replace_request_id_and_form(self, pending: PendingRequest, new_id: str, form: RequestForm, reason: str) -> None:
        """Give a pending request a new id and form. A later answer to the old id is refused with `reason`."""
        self._retire_id(pending.id, reason)
        pending.former_ids = (*pending.former_ids, pending.id)[-MAX_RETIRED_IDS:]
        pending.id = new_id
        pending.form = form
        self._publish_to_fleet()

    async def answer(self, command: AnswerAgentRequest) -> CommandOutcome | None:
        """Answer a request. Return None if the id is unknown; raise RefusedError if the answer is invalid for it."""
        pending = next((pending for pending in self._unanswered_requests() if pending.id == command.id), None)
        if pending is None:
            return self._explain_unanswerable_id(command.id)
        request = pending.request_for_display
        self._refuse_if_a_question_has_its_id(pending)
        name = next((agent.mention for agent in get_roster(self._core.fleet) if request in agent.requests), "a session")
        indexes = parse_chosen_option_indexes(request, command)
        choice = describe_choice(request, indexes)
        if indexes == REFUSAL:
            next_step: RequestForm | ReplyToAgentRequest | None = pending.form.refusal
        else:
            next_step = pending.form.submit(indexes, string_or_empty(command.text))
        if next_step is None:
            raise RefusedError(f"{pending.id} takes no answer from here; answer it in its terminal")
        if isinstance(next_step, RequestForm):
            self.replace_request_id_and_form(
                pending, needs.make_attention_item_id(pending.id), next_step, ALREADY_ANSWERED
            )
            return CommandOutcome.about_agent(
                f"noted {choice}; ", name, f" has another question ({pending.id})", succeeded=True
            )
        error = await self._send_reply(pending, next_step)
        if error:
            return CommandOutcome.about_agent("", name, f": {error}", succeeded=False)
        sent = SentAnswer(choice, name, sanitize_line(request.title.removeprefix("approve "), NAME_LIMIT))
        return CommandOutcome(succeeded=True, message=sent.message, around_name=sent.around_name)

    def _explain_unanswerable_id(self, request_id: str) -> CommandOutcome | None:
        """Return the failure for a request that was answered or has ended, or None if the id was never ours."""
        is_being_answered = any(pending.id == request_id for pending in self._pending)
        reason = ALREADY_ANSWERED if is_being_answered else self._retired.get(request_id)
        return CommandOutcome.failure(f"{request_id}: {reason}") if reason else None

    def _refuse_if_a_question_has_its_id(self, pending: PendingRequest) -> None:
        """Raise RefusedError, and give the request a new id, if a question in the user's inbox has the same id.

        An agent chooses the id of a question that it mails, and could copy a request's id. The user's answer to that
        question would then approve the request.
        """
        fleet = self._core.fleet
        if any(question.id == pending.id for question in fleet.get_mail(fleet.operator).questions):
            pending.id = os.urandom(4).hex()
            self._publish_to_fleet()
            raise RefusedError(f"a question had the same id as a dialog, which is now {pending.id}; nothing was sent")

    async def _send_reply(self, pending: PendingRequest, reply: ReplyToAgentRequest) -> str:
        """Send the reply, and return an error message or "". After RefusedError, the request is open again."""
        # This is set before the await, so that a second answer is refused meanwhile.
        pending.answered = True
        try:
            return await pending.send(reply)
        except RefusedError:
            pending.answered = False
            raise
        finally:
            self._publish_to_fleet()

    def _unanswered_requests(self) -> list[PendingRequest]:
        unanswered = (pending for pending in self._pending if not pending.answered)
        return sorted(unanswered, key=lambda pending: pending.since)

    def _retire_id(self, old_id: str, reason: str) -> None:
        self._retired[old_id] = reason
        if len(self._retired) > MAX_RETIRED_IDS:
            oldest_id = next(iter(self._retired))
            del self._retired[oldest_id]

    def _publish_to_fleet(self) -> None:
        self._core.update_fleet(
            requests={pending.id: pending.request_for_display for pending in self._unanswered_requests()}
        )


def describe_choice(request: PendingAgentRequest, indexes: list[int]) -> str:
    """Return what the user chose, as the confirmation names it. No index means an answer in words."""
    if not indexes:
        return "a no with your words" if request.kind == PERMISSION else "your words"
    labels = [NO] if indexes == REFUSAL else [request.options[index] for index in indexes]
    return ", ".join(f"“{label[:NAME_LIMIT]}”" for label in labels)


def parse_chosen_option_indexes(request: PendingAgentRequest, command: AnswerAgentRequest) -> list[int]:
    """Validate an answer and return the chosen options as zero-based indexes.

    The result is empty for a text answer, and `REFUSAL` if the user chose 0 to deny the request. Raises RefusedError if
    the answer is invalid.
    """
    numbers = sorted(set(command.numbers))
    has_numbers = bool(numbers)
    has_text = bool(command.text.strip())
    if has_numbers == has_text:  # exactly one of them is required
        raise RefusedError("an answer is either a number or some words")
    if NO_NUMBER in numbers:
        if len(numbers) > 1:
            raise RefusedError(f"{NO_NUMBER} refuses the request, so it cannot be combined with other answers")
        return REFUSAL
    if not request.options and not request.free_text_meaning:
        raise RefusedError(f"{request.id} takes no answer from here; answer it in its terminal")
    if not numbers and not request.free_text_meaning:
        raise RefusedError(f"{request.id} is answered by keys, so it takes a number and no words")
    if len(command.text) > MAX_ANSWER_CHARS:
        raise RefusedError(f"an answer has up to {MAX_ANSWER_CHARS:,} characters")
    if len(numbers) > 1 and not request.is_multi_select:
        raise RefusedError(f"{request.id} takes only one answer")
    hint = ", and takes words" if request.free_text_meaning else ""
    for number in numbers:
        if not 1 <= number <= len(request.options):
            raise RefusedError(f"{request.id} has no answer {number}; it has {len(request.options)}{hint}")
    return [number - 1 for number in numbers]
