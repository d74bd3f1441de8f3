"""Classifies paths: inside the project or not, and whether they hold credentials or configure tools.

Names are compared case-insensitively, as on macOS, both as written and with symlinks resolved. Reads the disk.
"""

import os
import re
from collections.abc import Mapping
from contextlib import suppress
from functools import cached_property
from pathlib import PurePath

from sot_tui.git.untrusted.runnable_files import RunnableFiles, normalize_name

_CREDENTIALS = re.compile(
    r"(^|/)(\.env(?!\.(example|sample)$)|id_(rsa|ed25519|ecdsa)|ntfy-url)"
    r"|\.(env|ssh|aws|kube|gnupg|netrc|npmrc|pypirc|pgpass|pem|p12|key|tfvars|tfstate)(/|$)"
    r"|(^|[/._-])(credentials?|secrets?|token|passwords?)(\.(json|ya?ml|toml|txt|ini))?$|(^|/)\.?secrets/"
)
"""A path that probably holds secrets, such as `.env`, `.ssh/config` or `config/secrets.yml`."""


class ProjectPathChecker:
    """Checks paths against an agent's project folder, as it is on disk now."""

    def __init__(self, root: str, environ: Mapping[str, str]) -> None:
        self._runnable_files = RunnableFiles(environ)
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
        if any(map(self._runnable_files.classify, self._list_given_and_resolved_paths(path))):
            return True
        real = PurePath(normalize_name(os.path.realpath(path)))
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
        return [normalize_name(name) for name in spellings if name]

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
        targets = self._runnable_files.list_referenced_paths(self._real_root)
        # A worktree may itself be below a protected folder, such as .claude/worktrees.
        return [normalize_name(target) for target in targets if self._make_relative_to_project_root(target)]
