"""The verbs `worktree-…`."""
