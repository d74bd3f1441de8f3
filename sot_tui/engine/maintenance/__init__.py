"""The engine's maintenance services: message folder setup, heartbeats, notifications, folder moves and upgrades."""
