"""What runs because an agent's hook fired, and how the hooks get into the agent's settings."""
