"""What an agent has changed: its facts in the list, its diff, and the comments on it."""
