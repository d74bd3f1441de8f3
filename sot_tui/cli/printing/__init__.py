"""Commands that print what the dashboard shows, with the dashboard's own code. That makes them slow to import."""
