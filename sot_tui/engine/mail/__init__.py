"""The engine's mail handling: delivery to inboxes, links between machines, and the user's own messages."""
