"""Checks finished turns in the background, and sends failures back for another try."""
