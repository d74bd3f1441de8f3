"""The commands that dashboards and subcommands send to the engine, and their results. `engine.client` exports them."""
