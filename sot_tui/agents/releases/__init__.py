"""Finds out which release of an agent is installed, and which options it has."""
