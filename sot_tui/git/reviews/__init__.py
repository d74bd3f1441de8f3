"""Code review of an agent's work: the diff views, comments, and what the user has already seen."""
