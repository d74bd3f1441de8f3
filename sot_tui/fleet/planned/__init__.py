"""Tasks and prompts that wait: their start conditions, values and stored file."""
