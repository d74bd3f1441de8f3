"""The dialogs that open, update or merge a pull request, and that show its failed checks and comments."""
