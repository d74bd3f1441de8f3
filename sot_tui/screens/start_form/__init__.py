"""The form that starts an agent, a shell or a command."""
