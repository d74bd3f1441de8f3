"""What the user is told about agents: their displayed status, which of them need attention, and which are stopped."""
