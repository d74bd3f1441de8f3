"""The user's prompts: their queues, and the ways in which they reach each agent."""
