"""The dialogs that plan merges and follow the merge queue."""
