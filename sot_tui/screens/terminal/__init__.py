"""A row's terminal."""
