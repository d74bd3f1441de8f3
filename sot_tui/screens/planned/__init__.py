"""Planning tasks in the start form, and changing them in the list."""
