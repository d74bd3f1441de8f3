"""The bottom layer: clock, file system, text, JSON, paths, settings and errors."""
