"""Defines `Fleet`, an immutable snapshot of all that the dashboard shows, and derives agents' states from it."""
