"""Checks and installs this machine's setup: `doctor`'s checks, the daemon's service file, and the scripts."""
