"""Other machines in the dashboard: their connections, their outages, and the dialog that adds them."""
