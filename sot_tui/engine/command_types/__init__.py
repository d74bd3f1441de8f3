"""The commands that a dashboard can send to the engine, and their results. `engine.client` exports them all."""
