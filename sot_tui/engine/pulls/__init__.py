"""Follows the agents' pull requests on GitHub, and runs the dashboard's commands about them."""
