"""The agent terminals (rows) that this machine runs. Each is owned by its own host process (capsule)."""
