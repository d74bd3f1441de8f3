"""Subcommands that manage other machines, or act on their agents."""
