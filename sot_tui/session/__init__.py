"""Resolves a session's identity, and implements joining, sending messages and spawning agents."""
