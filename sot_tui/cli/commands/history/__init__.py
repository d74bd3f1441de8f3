"""The commands that read past conversations."""
