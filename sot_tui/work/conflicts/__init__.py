"""Resolves the conflicts that need no judgement: entries added to a changelog, and lock files."""
