"""The dialogs for a pull request: its next step, and its feedback."""
