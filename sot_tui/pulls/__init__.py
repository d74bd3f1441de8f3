"""Value types, display text and a cache for GitHub pull requests. Nothing in this package runs a program."""
