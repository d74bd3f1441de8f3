"""Emulates an agent's terminal and decides what may be typed into it. No I/O; callers pass in the time."""
