"""Answering from the phone: pushes with buttons, and the topic that taps are posted to (decision 0051)."""
