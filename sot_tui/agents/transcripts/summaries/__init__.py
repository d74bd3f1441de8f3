"""Conversation summaries for the agent list, updated incrementally as records are appended to a transcript."""
