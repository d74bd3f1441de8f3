"""Decides whether the start condition of a task or a prompt holds."""
