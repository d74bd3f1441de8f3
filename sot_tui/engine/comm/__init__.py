"""Keeps the comm home set up and read: its registry, lock, inboxes and heartbeats."""
