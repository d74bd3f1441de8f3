"""Answering from the phone: sends pushes with buttons, and reads the taps from an ntfy topic."""
