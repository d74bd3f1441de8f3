"""Git in the engine: the status of agents' folders, conflict warnings, and code reviews."""
