"""Reads from a conversation what the user asked for, and what the agent answered.

Prompts that sot-tui sent about a branch, such as to resolve a conflict, do not count as part of the task. Nor do
messages from other agents.
"""

import re
from collections.abc import Iterable

from sot_tui.agents.transcripts.reading.entries import ANSWER, MAIL, PROMPT, TranscriptEntry
from sot_tui.base.records import Record
from sot_tui.base.task_text import BRANCH_UPKEEP_PROMPT
from sot_tui.comm.report_line import find_report
from sot_tui.engine.client import EngineClient, ReadConversationPage
lazy from sot_tui.screens.conversation.values import Transcript

_MAX_PAGES = 40
"""The most pages that are read from a log's start, and from its end."""
_COMMAND = r"`(?s:.*?)`"
"""A project's command in backticks. It may have several lines."""
_FAILS_IN_LANDING = r".* fails on (?:a clean checkout of|\S+ merged with) "
_FAILURE_PROMPTS = {
    re.compile(r"Your task now goes on from the work of:"): "It was asked to build on other tasks.",
    re.compile(r"Your branch \S+ builds on work that I have rejected"): "It did not apply without the rejected work.",
    re.compile(rf"[^`\n]*{_COMMAND} ran on a clean copy of your work, "): "The check had failed.",
    re.compile(f"The check {_COMMAND}{_FAILS_IN_LANDING}"): "The check had failed.",
    re.compile(f"The set-up {_COMMAND}{_FAILS_IN_LANDING}"): "The set-up had failed.",
    re.compile(r"The repository's \S+ hook refuses your work on "): "A git hook had refused the commit.",
}
"""The starts of our prompts that ask for more work, each with what a task's page says in its place."""


class Exchange(Record):
    """A prompt of the user's, and the agent's final answer."""

    prompt: str
    answer: str = ""
    key: tuple[int, int] = (0, 0)
    """The prompt's position in the log."""
    after_mail: str = ""
    """The agent's last words, if it has read a message since `answer`."""


def describe_failure_in_prompt(prompt: str) -> str:
    """Return which failure a prompt from sot-tui has sent back, or "" for any other prompt."""
    return next((summary for pattern, summary in _FAILURE_PROMPTS.items() if pattern.match(prompt)), "")


def pair_prompts_with_answers(entries: Iterable[TranscriptEntry]) -> list[Exchange]:
    """Return the user's prompts, each with the last message of its turn."""
    exchanges: list[Exchange] = []
    is_answering_user = False
    has_read_mail = False
    previous_kind = ""
    answer_before_wake = ""
    for entry in entries:
        if entry.kind == PROMPT:
            is_answering_user = not BRANCH_UPKEEP_PROMPT.match(entry.text)
            has_read_mail = False
            if is_answering_user:
                exchanges.append(Exchange(entry.text, key=entry.key))
        elif entry.kind == MAIL and is_answering_user and exchanges[-1].answer:
            # What the agent says after a peer's message answers that message, not the user's prompt.
            exchanges[-1] = exchanges[-1].replace(answer=answer_before_wake or exchanges[-1].answer)
            # But an agent that was waiting for the message has yet to give its answer.
            report = find_report(exchanges[-1].answer)
            is_answering_user = bool(report and report.waits)
            has_read_mail = True
        elif entry.kind == ANSWER and is_answering_user:
            # The notice that wakes an agent for mail leaves no entry. So in ANSWER, ANSWER, MAIL, the first answer
            # ended the user's turn, and the second is only a remark such as "Checking my mail". The first is kept, so
            # that the branch above can restore it.
            answer_before_wake = exchanges[-1].answer if previous_kind == ANSWER else ""
            exchanges[-1] = exchanges[-1].replace(answer=entry.text)
        elif entry.kind == ANSWER and has_read_mail:
            exchanges[-1] = exchanges[-1].replace(after_mail=entry.text)
        previous_kind = entry.kind
    # A command such as /model gets no answer, and is not what the user asked for.
    return [exchange for exchange in exchanges if exchange.answer or not exchange.prompt.startswith("/")]


async def read_first_and_last_exchange(client: EngineClient, transcript: Transcript) -> list[Exchange]:
    """Return the first exchange and, if the user has asked for more since, the last. Empty if the log is unreadable."""
    request = ReadConversationPage(transcript.agent, transcript.path, transcript.id)
    opening, is_whole_log = await _read_from_start(client, request)
    if is_whole_log:
        return [opening[0], opening[-1]] if len(opening) > 1 else opening
    last = await _read_last_exchange(client, request)
    if last is None:
        if len(opening) > 1:
            return opening[:1]
        # The turn is longer than both reads. Only its early messages were seen, and those are not its answer.
        return [exchange.replace(answer="") for exchange in opening]
    if opening and opening[0].key == last.key:
        return [last]  # both reads found the same prompt, and the one from the end has its final answer
    return [*opening[:1], last]


async def _read_from_start(client: EngineClient, request: ReadConversationPage) -> tuple[list[Exchange], bool]:
    """Read until a second prompt is found. Return the exchanges, and whether the log's end was reached."""
    entries: list[TranscriptEntry] = []
    position = 0
    for _ in range(_MAX_PAGES):
        page = await client.run_command(request.replace(position=position, forward=True))
        entries += page.entries
        position = page.end
        exchanges = pair_prompts_with_answers(entries)
        if len(exchanges) > 1 or not page.has_more:
            return exchanges, not page.has_more
    return pair_prompts_with_answers(entries), False


async def _read_last_exchange(client: EngineClient, request: ReadConversationPage) -> Exchange | None:
    entries: list[TranscriptEntry] = []
    for _ in range(_MAX_PAGES):
        page = await client.run_command(request)
        entries = [*page.entries, *entries]
        exchanges = pair_prompts_with_answers(entries)
        if exchanges:
            return exchanges[-1]
        if not page.has_more:
            break
        request = request.replace(position=page.start)
    return None
