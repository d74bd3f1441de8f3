"""Checks every part of a command line against the built-in and the user's allow-lists. Nothing is run."""

from __future__ import annotations

import glob
import os
import re
from itertools import islice
from typing import TYPE_CHECKING

from sot_tui.notify.phone import shell_syntax
from sot_tui.notify.phone.known_programs import ALLOWED_ASSIGNMENTS, LAUNCHERS, PROGRAMS
from sot_tui.notify.phone.shell_syntax import UnsupportedShellSyntax

if TYPE_CHECKING:
    from collections.abc import Sequence

    from sot_tui.notify.phone.project_paths import ProjectPathChecker
    from sot_tui.notify.phone.shell_syntax import ShellWord

MAX_CHARS, MAX_MATCHES, MAX_FOLDERS = 2000, 500, 8
"""Limits on the work for one command. A command that exceeds them is not considered harmless."""

_TRUSTED_BIN_PREFIX = re.compile(r"(/usr/bin|/bin|(\./)?(\.?venv/bin|node_modules/\.bin))/(?=[\w.-]+$)")


def is_harmless_command(
    line: str, folder: str, project: ProjectPathChecker, user_allow_list: Sequence[str] = ()
) -> bool:
    """Return whether a command line that is run in `folder` is known to be harmless."""
    try:
        return len(line) <= MAX_CHARS and _HarmlessCommandChecker(
            folder, project, user_allow_list
        ).is_command_line_allowed(line)
    except UnsupportedShellSyntax:
        return False


class _HarmlessCommandChecker:
    def __init__(self, folder: str, project: ProjectPathChecker, user_allow_list: Sequence[str]) -> None:
        self._project, self._user_allow_list = project, user_allow_list
        # A `cd` may fail, be skipped or run in a subshell, so each path must be harmless from every folder so far.
        self._folders = {folder}

    def is_command_line_allowed(self, line: str) -> bool:
        commands = shell_syntax.parse_shell_command(line)
        return bool(commands) and all(
            self._is_simple_command_allowed(self._expand_wildcards(words, folder))
            for words in commands
            for folder in sorted(self._folders)
        )

    def _expand_wildcards(self, words: list[ShellWord], folder: str) -> list[str]:
        """Expand wildcards as the shell would, so that the matching files can be checked.

        A match could be a symlink, or have a name that looks like an option.
        """
        expanded: list[str] = []
        for word in words:
            matches: list[str] = []
            if word.pattern is not None:
                # In older shells, .* also matches the parent folder.
                if re.search(r"(^|/)\.[^/]*[*?]", word.text) or not self._is_allowed_path(word.text):
                    raise UnsupportedShellSyntax(word.text)
                matches = sorted(islice(glob.iglob(word.pattern, root_dir=folder), MAX_MATCHES))
                if len(matches) == MAX_MATCHES:
                    raise UnsupportedShellSyntax(word.text)
            expanded += matches or [word.text]
        return expanded

    def _is_simple_command_allowed(self, words: list[str]) -> bool:
        if not words:
            return False
        if any(self._matches_user_allow_list(entry, words) for entry in self._user_allow_list):
            return True
        if prefix := _TRUSTED_BIN_PREFIX.match(words[0]):
            words = [words[0][prefix.end() :], *words[1:]]
        if (inner := self._strip_wrapper_command(words)) is not None:
            return self._is_simple_command_allowed(inner)
        match words:
            case ["bash" | "sh" | "zsh", "-c" | "-lc", line]:
                return self.is_command_line_allowed(line)
            case ["cd", target]:
                return self._is_cd_allowed(target)
            case ["source" | ".", ".venv/bin/activate" | "venv/bin/activate"]:
                return True
            case _:
                return self._is_known_harmless_invocation(words)

    def _strip_wrapper_command(self, words: list[str]) -> list[str] | None:
        """Remove a harmless prefix such as `time` or `timeout 60` from a command, or an option like git's `--no-pager`.

        Return the remaining words, or None if there is nothing to remove.
        """
        match words:
            case [first, *rest] if first in {"time", "env", "nice"} or ALLOWED_ASSIGNMENTS.fullmatch(first):
                return rest
            case ["timeout", seconds, *rest] if re.fullmatch(r"[0-9]+[smh]?", seconds):
                return rest
            case ["git", "--no-pager", *rest]:
                return ["git", *rest]
            case ["pnpm", "--filter", name, *rest] if re.fullmatch(r"[\w@][\w/-]*", name):
                return ["pnpm", *rest]
            case _:
                starts = (count for count in (1, 2) if count < len(words))
                return next((words[at:] for at in starts if words[at] in LAUNCHERS.get(" ".join(words[:at]), ())), None)

    def _is_known_harmless_invocation(self, words: list[str]) -> bool:
        for count in (3, 2, 1):
            name = " ".join(words[:count])
            if name in PROGRAMS and name.split(" ") == words[:count]:
                return PROGRAMS[name].are_all_arguments_allowed(words[count:], self._is_allowed_path)
        return False

    def _matches_user_allow_list(self, entry: str, words: list[str]) -> bool:
        try:
            (listed,) = shell_syntax.parse_shell_command(entry)
        except ValueError:
            return False
        start = [word.text for word in listed]
        if len(start) > 1 and listed[-1].pattern == "*":
            more = (re.sub(r"^-(-[\w-]+=?|\w)", "", word) for word in words[len(start) - 1 :])
            return words[: len(start) - 1] == start[:-1] and all(map(self._is_allowed_path, more))
        return words == start

    def _is_cd_allowed(self, target: str) -> bool:
        joined = [os.path.join(folder, target) for folder in self._folders]
        reached = {resolve(path) for path in joined for resolve in (os.path.normpath, os.path.realpath)}
        self._folders |= reached
        is_inside = all(
            self._project.is_safe_to_read(path) and not self._project.is_protected(path) for path in reached
        )
        return is_inside and not target.startswith(("-", "+")) and len(self._folders) <= MAX_FOLDERS

    def _is_allowed_path(self, text: str) -> bool:
        # Many tools read further arguments from @file. Git writes a path as REVISION:path.
        return not text.startswith(("@", "~")) and all(
            self._project.is_safe_to_read(os.path.join(folder, name))
            for folder in self._folders
            for name in {text, *text.split(":")}
        )
