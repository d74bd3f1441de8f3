"""The messaging protocol's files: agent registry, locks, inboxes, read cursors and identity.

This package is synchronous and uses only the standard library.
"""
