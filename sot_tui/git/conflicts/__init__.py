"""Resolves changelogs and lock files without an agent, and sends the other conflicts back in order."""
