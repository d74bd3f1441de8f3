"""The control socket: where it listens, who is let in, and each connection."""
