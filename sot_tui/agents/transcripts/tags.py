"""Removes the markup that agents log around their user's and their model's words. No I/O.

A tag counts only at the start of a line, so that a sentence about one stays whole.
"""

from __future__ import annotations

import re

_NOBODYS_WORDS = r"(?ms)^<(oai-mem-citation|system_instruction|recommended_plugins)>.*?(?:</\1>|\Z)"
_PLAN_TAG = r"(?m)^<proposed_plan>|</proposed_plan>$"


def strip_tags(text: str) -> str:
    if "<" not in text:
        return text
    return re.sub(_PLAN_TAG, "", re.sub(_NOBODYS_WORDS, "", text)).strip()


def restore_typed_command(text: str) -> str:
    """Turn the record of a slash command or a `!` command back into what the user typed. Other text is unchanged."""
    if text.startswith("<bash-input>"):
        return f"!{_read_element(text, 'bash-input')}"
    name = _read_element(text, "command-name") if text.startswith("<command-") else ""
    return f"{name} {_read_element(text, 'command-args')}".strip() if name else text


def _read_element(text: str, tag: str) -> str:
    return text.partition(f"<{tag}>")[2].partition(f"</{tag}>")[0]
