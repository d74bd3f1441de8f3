"""Removes the markup that agents log around their user's and their model's words. No I/O.

A tag counts only at the start of a line, so that a sentence about one stays whole.
"""

import json
import re

_NOBODYS_WORDS = r"(?ms)^<(oai-mem-citation|system_instruction|recommended_plugins)>.*?(?:</\1>|\Z)"
QUESTION_REPLY = "send_user_message_question_reply"
_PLAN_TAG = r"(?m)^<proposed_plan>|</proposed_plan>$"


def strip_tags(text: str) -> str:
    if "<" not in text:
        return text
    return re.sub(_PLAN_TAG, "", re.sub(_NOBODYS_WORDS, "", text)).strip()


def restore_typed_command(text: str) -> str:
    """Turn the record of a slash command, a `!` command or an answer back into the user's words.

    Other text is unchanged.
    """
    if replies := parse_question_replies(text):
        return "\n".join(str(reply.get("answer", "")) for reply in replies)
    if text.startswith("<bash-input>"):
        return f"!{_read_element(text, 'bash-input')}"
    name = _read_element(text, "command-name") if text.startswith("<command-") else ""
    return f"{name} {_read_element(text, 'command-args')}".strip() if name else text


def parse_question_replies(text: str) -> list[dict[str, object]]:
    """Return the answers in the message with which Codex's terminal answers questions, or [] for any other text."""
    if not text.startswith(f"<{QUESTION_REPLY}>"):
        return []
    try:
        replies = json.loads(text.removeprefix(f"<{QUESTION_REPLY}>").removesuffix(f"</{QUESTION_REPLY}>"))
    except ValueError, RecursionError:
        return []
    return [reply for reply in replies if isinstance(reply, dict)] if isinstance(replies, list) else []


def _read_element(text: str, tag: str) -> str:
    return text.partition(f"<{tag}>")[2].partition(f"</{tag}>")[0]
