"""The list's everyday actions: the first page of the help, and the order of the key line."""

FIRST_HELP_PAGE = {
    "new_agent": "Start an agent.",
    "next_waiting": "Go to the next agent who needs you.",
    "answer": "Answer its question; 0 is always No.",
    "reply": "Give it a prompt.",
    "interrupt": "Stop its turn.",
    "open": "Type in its terminal.",
    "zoom": "Type in it on the full screen.",
    "previous_terminal": "Type in the previous terminal.",
    "wall": "Show several agents side by side.",
    "scroll_back": "Scroll back, search and copy.",
    "shell": "Open a shell.",
    "changes": "Read its changes.",
    "merge": "Commit or merge them, or open a pull request.",
    "mark_seen": "Mark its finished work as seen.",
    "end": "End it. Asks first.",
    "messages": "Read messages.",
}
"""Each action's name, and a description that takes one line of the help at 80x24."""
EVERYDAY_ACTIONS = (
    "new_agent",
    "next_waiting",
    "answer",
    "open",
    "reply",
    "interrupt",
    "feedback",
    "changes",
    "review",
    "merge",
    "mark_seen",
    "end",
    "filter",
    "messages",
)
"""The actions that get room in the key line first, in the order of a day."""
_REMEDIES = ("undo", "continue_agents", "run_again", "account")
"""These get a hint only when they are the likely next step, so they lead."""
KEY_LINE_ORDER = (*_REMEDIES, *EVERYDAY_ACTIONS)
