"""Tries a plan before the night does: its base, and its agents."""
