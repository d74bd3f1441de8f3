"""The list's everyday actions in the order of a day. The help opens on them, and the key line follows their order."""

from __future__ import annotations

EVERYDAY_ACTIONS = {
    "new_agent": "Start an agent.",
    "next_waiting": "Go to the next agent who needs you.",
    "answer": "Answer its question; 0 is always No.",
    "open": "Type in its terminal.",
    "reply": "Give it a prompt.",
    "interrupt": "Stop its turn.",
    "feedback": "Read its check's output, or pull request feedback.",
    "changes": "Read its changes: comment, or accept and go on.",
    "review": "Have another agent review them.",
    "merge": "Merge its work, or open a pull request.",
    "mark_seen": "Mark its finished work as seen.",
    "end": "End it, or reject a task that waits for you.",
    "filter": "Filter the list.",
    "messages": "Read messages.",
}
"""Each action's name, and a description that takes one line of the help at 80x24."""
_REMEDIES = ("undo", "continue_agents", "run_again", "account")
"""These get a hint only when they are the likely next step, so they lead."""
KEY_LINE_ORDER = (*_REMEDIES, *EVERYDAY_ACTIONS)
