"""Stops a subagent from using its parent session's mail.

A subagent that runs in its parent's process must not use mail (SUB-01). The hook therefore blocks its Bash commands
that mention a `comm-*.sh` mail script (SUB-02) or an equivalent `sot-tui` subcommand, and its calls of our tools. A
subagent is recognised by the `agent_id` in the hook's input. The parent's input has none, so it is never blocked.
"""

import re

from sot_tui.agents.talk.tools import CLAUDE_PREFIX
lazy from sot_tui.hooks.hook_input import HookInput

NO_TOOLS = "a subagent uses no mail. Report to the agent that started you, which sends and polls"

SESSION_VERBS = (
    "join", "send", "poll", "list", "leave", "status", "context", "session-start", "self-audit", "lock-clear", "relay",
    "spawn", "despawn", "worktree", "probe", "ask", "answer", "wait", "merge", "plan", "review",
)  # fmt: skip
"""The verbs that act as a session or on other sessions. Hyphenated forms such as `worktree-new` match too."""

_COMM_COMMAND = re.compile(
    r"(?<![A-Za-z0-9_-])comm-[A-Za-z0-9-]+\.sh(?![A-Za-z0-9_-])"
    rf"|(?<![A-Za-z0-9_-])sot[-_]tui[\"']?(?:[ \t]|\\\n)+[\"']?(?:{'|'.join(SESSION_VERBS)})(?![A-Za-z0-9_])"
)
"""A messaging command within a command line, such as `comm-send.sh` or `sot-tui join`."""


def subagent_denial_reason(event: HookInput) -> str | None:
    """Return why a subagent's call is denied; None if it is allowed or does not come from a subagent."""
    agent = event.fields.get("agent_id")
    if agent is None or agent == "":
        return None
    if event.get_str("tool_name").startswith(CLAUDE_PREFIX):
        return f"Nothing was done: {NO_TOOLS}."
    match = _COMM_COMMAND.search(event.get_object_field("tool_input").get_str("command"))
    if match is None:
        return None
    return (
        f"A subagent uses no mail: `{' '.join(match[0].split())}` is its parent session's. Report to the parent, which "
        "sends and polls."
    )
