"""Numbered steps that convert stored data once, so that other code knows one format (docs/internals/formats.md)."""
