"""Decides which of our commands an agent may run without asking its user. `decision.py` is the way in."""
