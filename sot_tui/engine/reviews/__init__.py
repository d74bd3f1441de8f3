"""Serves an agent's changes and the user's review of them, and runs the reviews that agents are asked for."""
