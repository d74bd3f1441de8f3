"""What a landing must pass besides the check: the user's commit hooks, and the search for private files."""
