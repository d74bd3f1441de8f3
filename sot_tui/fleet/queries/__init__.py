"""Questions about one agent that subcommands answer here, and that the daemon answers for other machines."""
