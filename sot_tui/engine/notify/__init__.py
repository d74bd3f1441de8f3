"""Sends notifications to the user's phone, and turns taps on their buttons into answers."""
