"""Replaces a running daemon, and updates stored paths after a folder has moved."""
