"""Reads a conversation for display: prompts, answers and tool calls, a page at a time."""
