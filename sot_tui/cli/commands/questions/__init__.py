"""The `ask` and `wait` subcommands."""
