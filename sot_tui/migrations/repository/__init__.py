"""The migrations of what we store in a repository's git folder."""
