"""What everybody stands on: clock, disk, text, JSON, paths, settings, errors."""
