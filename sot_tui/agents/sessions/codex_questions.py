"""Finds the questions and urgent messages after which Codex works on, and words the user's answer to one.

Its server sends no request for them. They stand in the log, and the answer is a message from the user.
"""

import json
import os
from functools import lru_cache
from itertools import islice
from typing import Any

from sot_tui.agents.channels.request_form import list_or_empty, string_or_empty
from sot_tui.agents.sessions.session import (
    AsyncQuestion,
    get_nested_text,
    get_nested_value,
    parse_timestamp,
    search_log_backwards,
)
from sot_tui.agents.transcripts import codex_items, events, tags
from sot_tui.base.task_text import BRANCH_UPKEEP_PROMPT

_MESSAGE_MARKER = b'Message",'
"""The end of the item types `UserMessage` and `AgentMessage`."""
_MAX_MESSAGES = 500
"""How many messages the search goes back, in a conversation that has had no prompt for that long."""
_CACHED_LOGS = 256
_TOOL = "request_user_input_async"
_NOTED = "Noted"


def read_open_questions(log: str) -> tuple[AsyncQuestion, ...]:
    """Return the unanswered questions in a log, oldest first. A prompt answers all that came before it."""
    try:
        status = os.stat(log)
    except OSError, ValueError:
        return ()
    return _search_log(log, (status.st_ino, status.st_size))


@lru_cache(maxsize=_CACHED_LOGS)
def _search_log(log: str, _version: tuple[int, int]) -> tuple[AsyncQuestion, ...]:
    questions: list[AsyncQuestion] = []
    answered = set()
    for record in islice(search_log_backwards(log, _MESSAGE_MARKER), _MAX_MESSAGES):
        item = codex_items.get_item(record.get("payload"))
        texts = events.extract_message_texts(item.get("content"))
        if codex_items.is_message_to_user(item):
            questions[:0] = _parse_questions(item, "\n".join(texts), parse_timestamp(record.get("timestamp")))
        elif item.get("type") == "UserMessage":
            replies = [reply for text in texts for reply in tags.parse_question_replies(text)]
            answered |= {get_nested_text(reply, "questionItemId") for reply in replies}
            if not replies and _is_prompt(texts):
                break
    return tuple(question for question in questions if question.id not in answered)


def _is_prompt(texts: list[str]) -> bool:
    kind, typed = events.event_from_prompt(texts)
    return kind == events.USER and not BRANCH_UPKEEP_PROMPT.match(typed)


def _parse_questions(item: dict[str, Any], text: str, since: float) -> list[AsyncQuestion]:
    # An urgent message has no `questions`. It is listed as one that a single key can answer.
    asked = list_or_empty(item.get("questions")) or [{"title": text, "options": [_NOTED]}]
    return [
        AsyncQuestion(
            id=json.dumps([_TOOL, get_nested_text(item, "id"), index], separators=(",", ":")),
            since=since,
            text=string_or_empty(get_nested_value(question, "title")),
            options=tuple(map(string_or_empty, list_or_empty(get_nested_value(question, "options")))),
        )
        for index, question in enumerate(asked)
    ]


def format_answer(question: AsyncQuestion, answer: str) -> str:
    """Return the message that Codex's own terminal sends for an answer. That terminal then closes the question."""
    replies = [{"answer": answer, "question": question.text, "questionItemId": question.id}]
    encoded = json.dumps(replies, ensure_ascii=False, separators=(",", ":"))
    return f"<{tags.QUESTION_REPLY}>\n{encoded}\n</{tags.QUESTION_REPLY}>"
