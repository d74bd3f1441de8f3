"""The subcommands that plan a list of tasks, and decide about their work."""
