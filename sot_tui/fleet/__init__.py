"""The fleet, an immutable snapshot of everything the dashboard shows, and the rules that derive states from it."""
