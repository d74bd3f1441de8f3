"""The commands that a window can send and their results, by subject. `engine.client` exports them all."""
