"""Gives dashboards access to agents' conversation logs: paging, searching, and listing finished tasks."""
