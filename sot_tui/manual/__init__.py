"""Shell completion and the man page, both generated from the table of verbs and their help texts."""
