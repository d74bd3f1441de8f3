"""Starts and ends agents and shells for a command, through the engine."""
