"""The commands that a window can give and their outcomes, by subject; `engine.client` exports them all."""
