"""The commands that stop and probe agent terminals through the daemon. `caller/spawning.py` starts them."""
