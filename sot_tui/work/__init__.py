"""What is asked of git: worktrees."""
