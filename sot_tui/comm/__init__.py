"""The protocol's files: registry, locks, inboxes, cursors, identity. Standard library only, synchronous."""
