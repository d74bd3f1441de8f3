"""Turns Textual's screen updates into the fewest bytes for the user's terminal (docs/internals/dashboard.md)."""
