"""Follows the agents' sessions on this machine, whichever terminal they run in."""
