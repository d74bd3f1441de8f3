"""Runs a project's tasks on another machine, and brings their work home. See docs/internals/servers.md."""
