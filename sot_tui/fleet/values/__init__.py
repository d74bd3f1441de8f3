"""`Fleet` and its parts, by subject. All are immutable."""
