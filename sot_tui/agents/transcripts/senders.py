"""Tells a prompt that software sent from one that the user typed, for hooks and transcript readers alike. No I/O.

Agents give their hooks only the text, and may log another. `tests/system/live/test_senders_live.py` checks both.
"""

_AGENT_MESSAGE_PREFIXES = (
    # What Claude Code gives its hook, and logs in the middle of a turn.
    "<cross-session-message",
    "<agent-message",
    "<teammate-message",
    "[Cross-session ",
    # What it logs before those tags at the start of a turn.
    "Another Claude session sent a message",
    # One Codex thread to another.
    "<codex_delegation",
    # Other clients of the protocol (golden test `hook-prompt-machine`).
    "[relay]",
    "[peer:",
)
_TASK_NOTIFICATION_TAG = "<task-notification>"
_NOTIFICATION_PREFIXES = (_TASK_NOTIFICATION_TAG, "<subagent_notification", "[SYSTEM NOTIFICATION")
_MAIL_NOTICE_PREFIX = "[sot-comm]"


def is_agent_message(prompt: str) -> bool:
    """Return whether another agent sent this through the agent program's own messaging."""
    return prompt.startswith(_AGENT_MESSAGE_PREFIXES)


def is_notification(prompt: str) -> bool:
    """Return whether this tells an agent about its own background work."""
    return prompt.startswith(_NOTIFICATION_PREFIXES)


def is_from_machine(prompt: str) -> bool:
    return prompt.startswith(_MAIL_NOTICE_PREFIX) or is_agent_message(prompt) or is_notification(prompt)


def starts_machine_turn(prompt: str) -> bool:
    """Like `is_from_machine`, but as in the protocol's hook, a task notification counts anywhere in the text."""
    return is_from_machine(prompt) or _TASK_NOTIFICATION_TAG in prompt
