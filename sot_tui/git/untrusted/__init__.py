"""Judges commits that nobody here has made, such as a server's: what they change, and what that could run."""
