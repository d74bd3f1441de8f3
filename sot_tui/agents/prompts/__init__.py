"""What a prompt can hold besides words: attachments, mentions of files, and commands."""
