"""The handlers for agents' hooks, and the code that installs those hooks in each agent's settings."""
