"""sot-tui: a terminal dashboard for running many coding agents."""
