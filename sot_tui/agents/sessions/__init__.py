"""Discovers this machine's agent sessions, in any terminal, from the agents' own files, which it never modifies."""
