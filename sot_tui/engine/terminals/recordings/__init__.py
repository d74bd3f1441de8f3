"""The subcommands that record a terminal's output and replay it."""
