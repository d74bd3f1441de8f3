"""The one text box in which the user writes a task, a prompt, a comment or a message."""
