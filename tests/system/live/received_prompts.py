"""Extracts the user's prompts from the requests that the fake API has received."""

import re

_FRAME = re.compile(r"(?s)\A.*</current_datetime>\n\n")
"""The prefix that Copilot CLI adds to each prompt: the time, and any earlier prompt that was never answered."""
_CONTEXT = ("<system", "<environment", "<session_context", "<local-command", "<command-name")


def prompts_received(api):
    """Return the prompt that started each turn, in order.

    Requests without tools (for a title, say) and requests that carry a tool's result do not start a turn.
    """
    texts = (_newest_text(request) for request in list(api.requests) if request.get("tools"))
    return [_FRAME.sub("", text) for text in texts if text]


def _newest_text(request):
    conversation = request.get("messages") or request.get("input") or request.get("contents") or []
    newest = [item for item in conversation if item.get("role") == "user" or "output" in item][-1]
    content = newest.get("content", newest.get("parts")) or ""
    texts = [content] if isinstance(content, str) else [part.get("text", "") for part in content]
    return "\n".join(text for text in texts if text and not text.startswith(_CONTEXT))
