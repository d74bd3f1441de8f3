"""What an agent needs to come back as it was: its conversation, its mode and its arguments."""
