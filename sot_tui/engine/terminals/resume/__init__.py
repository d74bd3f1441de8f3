"""Restores an agent's conversation, permission mode and arguments when it is restarted."""
