"""Merging the branch of an agent: what would happen, and doing it (decision 0048)."""
