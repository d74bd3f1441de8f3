"""The git subcommands: `changes`, `merge` and `worktree-*`."""
