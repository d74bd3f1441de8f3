"""Commands that install things on this machine."""
