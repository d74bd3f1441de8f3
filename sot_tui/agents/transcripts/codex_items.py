"""Reads the items that Codex logs for its own screen. No I/O; all text is untrusted.

Codex's listed models call their tools from a script, which is never read here. Codex logs an item for each command,
edit or other call of a script, once that has ended:

    {"type": "event_msg", "payload": {"type": "item_completed", "item": {"type": "CommandExecution", "id": "exec-…"}}}
"""

from typing import Any

from sot_tui.agents.sessions.session import get_nested_text, get_nested_value

SCRIPT_TOOLS = frozenset({"exec", "wait"})
"""The tools that start a script, and that wait for one."""
ASKING_TOOLS = frozenset({"request_user_input_async", "send_message_to_user_async", "send_user_message_async"})
"""The tools that speak to the user without waiting for an answer. Codex logs what they say as an item."""


def get_item(payload: object) -> dict[str, Any]:
    """Return the item in a record's payload, or {} if it has none."""
    item = get_nested_value(payload, "item")
    return item if get_nested_value(payload, "type") == "item_completed" and isinstance(item, dict) else {}


def get_tool_name(call: object) -> str:
    """Return the tool of a call's own record. An MCP server's tool is named as in Claude Code: `mcp__server__tool`."""
    namespace = get_nested_text(call, "namespace")
    name = get_nested_text(call, "name")
    return f"{namespace}__{name}" if namespace.startswith("mcp__") else name


def is_script_step(item: dict[str, Any]) -> bool:
    """Return whether a script made this call. Any other call has records of its own."""
    return get_nested_text(item, "id").startswith("exec-")


def is_message_to_user(item: dict[str, Any]) -> bool:
    """Return whether an item is what one of the `ASKING_TOOLS` has said."""
    return item.get("type") == "AgentMessage" and item.get("delivery") == "async"
