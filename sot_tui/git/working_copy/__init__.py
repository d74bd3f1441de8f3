"""Makes a worktree a working copy of its project: its files, set-up, environment, ports and teardown."""
