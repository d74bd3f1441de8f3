"""Finds the user's instructions to agents that git does not track, and that a new worktree therefore lacks."""

import os

from sot_tui.git import runner

_NAMES = frozenset({"AGENTS.md", "AGENTS.override.md", "CLAUDE.md", "CLAUDE.local.md", "GEMINI.md"})
_PATHS = (".claude/CLAUDE.md", ".claude/rules", ".github/copilot-instructions.md", ".github/instructions")


def list_untracked_instructions(top: str) -> list[str]:
    """List them whether they are ignored or not. Those in installed packages are not the user's. Raises SotError."""
    others = ("ls-files", "-z", "--others")
    beside_tracked = runner.read_git_entries(top, *others, "--directory")
    named = {path for path in beside_tracked if os.path.basename(path) in _NAMES}
    return sorted(named.union(runner.read_git_entries(top, *others, "--", *_PATHS)))


def is_for_agents(path: str) -> bool:
    """Return whether only agents read an ignored path, so that no check can miss it."""
    return os.path.basename(path) in _NAMES or path.startswith((".claude/", *_PATHS))
