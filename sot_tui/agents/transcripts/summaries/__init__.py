"""What a line says of a conversation, kept up to date from the records that are appended to its log."""
