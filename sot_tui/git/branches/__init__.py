"""Finds where a branch starts, which base branch it merges into, and whether it has been merged."""
