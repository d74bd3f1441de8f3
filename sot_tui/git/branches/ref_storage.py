"""Tells whether a repository's refs and reflogs can be read as files. In any other format, git must be asked."""

import os


def has_ref_files(git_folder: str) -> bool:
    """Return whether a shared or a worktree's git folder keeps its refs in the `files` format."""
    # Every other format puts a file in the place of this folder, so that old tools fail (gitrepository-layout(5)).
    return not os.path.isfile(f"{git_folder}/refs/heads")
