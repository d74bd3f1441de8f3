"""The subcommands of `sot-tui`, one module each. They must start quickly, so they import little."""
