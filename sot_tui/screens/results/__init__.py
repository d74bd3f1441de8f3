"""The result of a finished task, as the pane and the review show it."""
