"""Git operations: worktrees, changes, reviews, merges and pull requests."""
