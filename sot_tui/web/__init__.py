"""Serves the dashboard to a browser: the server of `sot-tui web`, and its page with a key bar for touch screens."""
