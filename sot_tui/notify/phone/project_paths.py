"""Classifies paths: inside the project or not, and whether they hold credentials or configure tools.

Names are compared case-insensitively, as on macOS, both as written and with symlinks resolved. Reads the disk.
"""

from __future__ import annotations

import glob
import os
import re
import unicodedata
from contextlib import suppress
from functools import cached_property
from pathlib import PurePath
from typing import TYPE_CHECKING

from sot_tui.base import paths
from sot_tui.base.disk import Disk

if TYPE_CHECKING:
    from collections.abc import Iterator, Mapping

_CREDENTIALS = re.compile(
    r"(^|/)(\.env(?!\.(example|sample)$)|id_(rsa|ed25519|ecdsa)|ntfy-url)"
    r"|\.(env|ssh|aws|kube|gnupg|netrc|npmrc|pypirc|pgpass|pem|p12|key|tfvars|tfstate)(/|$)"
    r"|(^|[/._-])(credentials?|secrets?|token|passwords?)(\.(json|ya?ml|toml|txt|ini))?$|(^|/)\.?secrets/"
)
"""A path that probably holds secrets, such as `.env`, `.ssh/config` or `config/secrets.yml`."""
_PROTECTED_NAME = re.compile(
    # Agents, editors, Git and most CI services keep their settings under a name that starts with a dot.
    r"\.(?!(gitignore|dockerignore|editorconfig|env\.example|env\.sample)$).*"
    r"|(claude|agents?|gemini|qwen|skill|copilot-instructions)(\.\w+)?\.md|.*\.(instructions|prompt|agent)\.md"
    r"|(opencode|mcp|hooks)\.jsonc?|tui\.toml"
    r"|git-?hooks|lefthook.*|(pre|post)-(commit|push|merge|merge-commit|checkout|rebase|rewrite|receive)(\.sh)?"
    r"|(prepare-)?commit-msg(\.sh)?"
    r"|ci|jenkinsfile.*|(action|.*pipelines?|.*-ci|appveyor|cloudbuild|buildspec|codemagic|bitrise)\.ya?ml"
    r"|node_modules|venv|site-packages"
)
_AGENT_SETTINGS = (".claude/settings*.json", ".codex/hooks.json", ".gemini/settings.json", ".mcp.json")
_INSTRUCTIONS = ("CLAUDE.md", "CLAUDE.local.md", "AGENTS.md", "GEMINI.md")
_SYMLINK_GLOBS = (".claude/*", ".claude/*/*", ".codex/*", ".gemini/*", ".git/hooks/*", ".github/*", ".github/*/*")
_FOLDER_VARIABLES = ("CLAUDE_CONFIG_DIR", "CODEX_HOME", "COPILOT_HOME", "XDG_CONFIG_HOME", "XDG_STATE_HOME")
_FILE_BYTES = 1 << 20


class ProjectPathChecker:
    """Checks paths against an agent's project folder, as it is on disk now."""

    def __init__(self, root: str, environ: Mapping[str, str]) -> None:
        self._environ = environ
        self._home = environ.get("HOME") or os.path.expanduser("~")
        self.root = root
        self._real_root = os.path.realpath(root) if os.path.isabs(root) else ""

    @property
    def contains_home_directory(self) -> bool:
        """Whether the project folder contains the home directory, which makes it too broad to count as a project."""
        return self.is_inside_project(self._home)

    def is_inside_project(self, path: str) -> bool:
        """Return whether an absolute path is inside the project once symlinks are resolved."""
        return self._make_relative_to_project_root(os.path.realpath(path)) is not None

    def looks_like_credentials_path(self, path: str) -> bool:
        """Return whether the name of a path, or of its symlink target, suggests credentials."""
        return any(_CREDENTIALS.search(name) for name in self._list_given_and_resolved_paths(path))

    def is_safe_to_read(self, path: str) -> bool:
        """Return whether a path is inside the project and does not look like credentials."""
        return self.is_inside_project(path) and not self.looks_like_credentials_path(path)

    def is_protected(self, path: str) -> bool:
        """Return whether a path controls agents, hooks, Git, CI, installed tools or sot-tui itself."""
        if any(
            _PROTECTED_NAME.fullmatch(part)
            for name in self._list_given_and_resolved_paths(path)
            for part in name.split("/")
        ):
            return True
        real = PurePath(_normalize_case_and_unicode(os.path.realpath(path)))
        # A hard link may be another name for a protected file.
        has_other_names = os.path.isfile(path) and os.stat(path).st_nlink > 1
        return (
            has_other_names
            or not path.isprintable()
            or any(map(real.is_relative_to, self._files_referenced_by_protected_files))
        )

    def _list_given_and_resolved_paths(self, path: str) -> list[str]:
        spellings = (
            self._make_relative_to_project_root(os.path.normpath(path)),
            self._make_relative_to_project_root(os.path.realpath(path)),
        )
        return [_normalize_case_and_unicode(name) for name in spellings if name]

    def _make_relative_to_project_root(self, path: str) -> str | None:
        if not self._real_root:
            return None
        full_path = PurePath(path)
        for folder in reversed((full_path, *full_path.parents)):
            with suppress(OSError):
                if str(folder) == self._real_root or os.path.samefile(folder, self._real_root):
                    return "/".join(full_path.relative_to(folder).parts)
        return None

    @cached_property
    def _files_referenced_by_protected_files(self) -> list[str]:
        """The files that a protected file links to or runs, which are therefore protected too."""
        candidates = [paths.settings_file(self._environ), *filter(None, map(self._environ.get, _FOLDER_VARIABLES))]
        for folder in (self._real_root, self._home):
            candidates += [
                entry
                for entry in _glob_paths(folder, "*")
                if _PROTECTED_NAME.fullmatch(_normalize_case_and_unicode(os.path.basename(entry)))
            ]
            candidates += _glob_paths(folder, *_SYMLINK_GLOBS, ".config/*", ".config/sot/*")
            for command in _find_pattern_matches_in_files(
                _glob_paths(folder, *_AGENT_SETTINGS), r'"command"\s*:\s*"((?:[^"\\]|\\.)*)"'
            ):
                words = re.findall(r"[\w./-]+\.\w+|[\w.-]*/[\w./-]+", command)
                names = [*words, *(f"{self._real_root}/{word}" for word in words)]
                candidates += [name for name in names if os.path.isabs(name) and not os.path.isdir(name)]
        imports = _find_pattern_matches_in_files(_glob_paths(self._real_root, *_INSTRUCTIONS), r"(?<!\S)@([\w./-]*\w)")
        candidates += [os.path.join(self._real_root, name) for name in imports]
        targets = {os.path.realpath(path) for path in candidates}
        # A worktree may itself be below a protected folder, such as .claude/worktrees.
        return [
            _normalize_case_and_unicode(target) for target in targets if self._make_relative_to_project_root(target)
        ]


def _normalize_case_and_unicode(name: str) -> str:
    return unicodedata.normalize("NFKC", name).casefold()


def _glob_paths(folder: str, *patterns: str) -> list[str]:
    return [
        f"{folder}/{name}" for pattern in patterns for name in glob.iglob(pattern, root_dir=folder, include_hidden=True)
    ]


def _find_pattern_matches_in_files(files: list[str], pattern: str) -> Iterator[str]:
    """Yield the pattern matches found in each file. Raises OSError if a file cannot be read."""
    for file in filter(os.path.isfile, files):
        yield from re.findall(pattern, Disk().read_with_size_limit(file, _FILE_BYTES).decode(errors="replace"))
