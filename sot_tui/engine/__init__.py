"""The engine: the daemon's background services and command handlers, with no UI."""
