"""Decides whether keys go to the list or to a terminal."""
