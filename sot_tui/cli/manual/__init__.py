"""Shell completion and the man page, both generated from the subcommands' help texts."""
