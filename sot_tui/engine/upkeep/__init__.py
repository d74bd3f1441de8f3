"""What keeps an engine going: its comm home, stamps and notifier, and recovery after a move or an upgrade."""
