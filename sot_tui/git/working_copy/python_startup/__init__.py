"""This folder is on the PYTHONPATH of commands in a worktree, so it must hold nothing but `sitecustomize`."""
