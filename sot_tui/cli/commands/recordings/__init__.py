"""The commands that record a terminal, and that replay a recording."""
