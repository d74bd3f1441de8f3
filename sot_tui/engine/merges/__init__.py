"""The merge queue, and the commands that plan, start, cancel and undo merges."""
