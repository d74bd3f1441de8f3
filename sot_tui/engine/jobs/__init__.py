"""Background jobs, and the worker processes in which they run git and the project's commands."""
