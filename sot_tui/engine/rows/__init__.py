"""Rows: the agent terminals that this machine runs, each owned by its own capsule process."""
