"""Phone notifications: turns events from agents' hooks into pushes (the notify control protocol)."""
