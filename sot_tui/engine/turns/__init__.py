"""Follows the agents' turns: their numbers and outcomes, and the events and user's commands that they cause."""
