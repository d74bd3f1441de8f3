"""Reviewing an agent's changes: git status in the agent list, the diff view, and review comments."""
