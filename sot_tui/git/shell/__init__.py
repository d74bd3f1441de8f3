"""The user's interactive shell: what it has in a project's folder, and running commands in it."""
