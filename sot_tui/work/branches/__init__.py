"""Where a branch starts, which branch it belongs on, and whether its work has arrived there."""
