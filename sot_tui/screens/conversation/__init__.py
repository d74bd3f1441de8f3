"""The conversation view: prompts and answers as Markdown, with tool calls folded."""
