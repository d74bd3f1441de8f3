"""Answers from away: pushes with buttons, and the topic that a tap posts to (decision 0051)."""
