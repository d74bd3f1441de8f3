"""The commands that stop and probe agent terminals through the daemon. `session/spawning.py` starts them."""
