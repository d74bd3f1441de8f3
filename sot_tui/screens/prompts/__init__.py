"""Writing and sending prompts, and managing the prompt queue of a busy agent."""
