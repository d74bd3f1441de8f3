"""The environment variables that an agent starts with: from its caller, from the shell, or kept from its plan."""
