"""Keeps each finished turn's work under a ref, and records what becomes of each task (docs/internals/records.md)."""
