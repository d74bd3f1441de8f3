"""Runs a sandboxed task's set-up and check with no more rights than its agent had (docs/internals/confinement.md)."""
