"""Prompts from the user: the box they are written in, sending them, and the queue of a busy agent."""
