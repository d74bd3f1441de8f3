"""Checks and installs this machine's setup: `doctor`'s checks, the service file and the `comm-*.sh` scripts."""
