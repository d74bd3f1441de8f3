"""Queries about agents. Subcommands run them locally, and the daemon runs them on behalf of other machines."""
