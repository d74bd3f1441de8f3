"""Queues the user's prompts and delivers them to each kind of agent."""
