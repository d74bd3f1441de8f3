"""The daemon's control socket: listening, admitting clients, and serving their connections."""
