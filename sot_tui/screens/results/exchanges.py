"""Reads from a conversation what the user asked for, and what the agent answered.

What we asked about a branch, such as to resolve a conflict, is no part of the task. Nor is a message from a peer.
"""

from __future__ import annotations

import re
from dataclasses import replace
from typing import TYPE_CHECKING

from sot_tui.agents.transcripts.reading.entries import ANSWER, MAIL, PROMPT
from sot_tui.base.light_typing import NamedTuple
from sot_tui.engine.client import ReadConversationPage

if TYPE_CHECKING:
    from collections.abc import Iterable

    from sot_tui.agents.transcripts.reading.entries import TranscriptEntry
    from sot_tui.engine.client import EngineClient
    from sot_tui.screens.conversation.values import Transcript

_MAX_PAGES = 40
"""How far a log is read from each of its ends."""
_ABOUT_BRANCH = re.compile(r"(?:Your branch|Earlier commits of your branch|Please commit your work on) \S+ ")
"""How the prompts in `work/merge/prompts.py` begin that ask for no new work."""


class Exchange(NamedTuple):
    prompt: str
    answer: str = ""
    key: tuple[int, int] = (0, 0)


def pair_prompts_with_answers(entries: Iterable[TranscriptEntry]) -> list[Exchange]:
    """Return the user's prompts, each with the last message of its turn."""
    exchanges: list[Exchange] = []
    is_users_turn = False
    for entry in entries:
        if entry.kind == PROMPT:
            is_users_turn = not _ABOUT_BRANCH.match(entry.text)
            exchanges += [Exchange(entry.text, key=entry.key)] * is_users_turn
        elif entry.kind == MAIL and exchanges and exchanges[-1].answer:
            is_users_turn = False
        elif entry.kind == ANSWER and is_users_turn:
            exchanges[-1] = exchanges[-1]._replace(answer=entry.text)
    # A command such as /model gets no answer, and is not what the user asked for.
    return [one for one in exchanges if one.answer or not one.prompt.startswith("/")]


async def read_first_and_last_exchange(client: EngineClient, transcript: Transcript) -> list[Exchange]:
    """Return the task and, if the user has asked for more since, the last of that. Empty if the log is unreadable."""
    request = ReadConversationPage(transcript.agent, transcript.path, transcript.id)
    first, is_whole = await _read_from_start(client, request)
    if is_whole:
        return first[:1] + first[1:][-1:]
    last = await _read_from_end(client, request)
    if not last and not first[1:]:  # one very long turn: its first words are not its answer
        return [one._replace(answer="") for one in first]
    return [*(one for one in first[:1] if not last or one.key != last[0].key), *last]


async def _read_from_start(client: EngineClient, request: ReadConversationPage) -> tuple[list[Exchange], bool]:
    """Read until the second prompt. Return the exchanges, and whether they are all."""
    entries: list[TranscriptEntry] = []
    position = 0
    for _ in range(_MAX_PAGES):
        page = await client.run_command(replace(request, position=position, forward=True))
        entries += page.entries
        position = page.end
        if (exchanges := pair_prompts_with_answers(entries))[1:] or not page.has_more:
            return exchanges, not page.has_more
    return pair_prompts_with_answers(entries), False


async def _read_from_end(client: EngineClient, request: ReadConversationPage) -> list[Exchange]:
    entries: list[TranscriptEntry] = []
    for _ in range(_MAX_PAGES):
        page = await client.run_command(request)
        entries[:0] = page.entries
        if (last := pair_prompts_with_answers(entries)[-1:]) or not page.has_more:
            return last
        request = replace(request, position=page.start)
    return []
