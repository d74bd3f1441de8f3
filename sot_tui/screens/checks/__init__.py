"""Shows checks: on the lines of the list, with their output, and in the summary of an absence."""
