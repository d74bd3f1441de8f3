"""Runs the check of a project on work that has not been merged yet."""
