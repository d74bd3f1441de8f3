"""The engine's side of the answer channels: agents' requests, the user's answers, and new-mail notices."""
