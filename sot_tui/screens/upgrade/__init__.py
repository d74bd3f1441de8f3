"""Restarts an open dashboard with a newly installed build (docs/internals/dashboard.md)."""
