"""The engine's maintenance services: comm home setup, heartbeats, notifications, folder moves and upgrades."""
