"""Splits a command line, and checks every part against the built-in and the user's allow-lists. Nothing is run.

It understands quoting, `*` and `?`, the separators `&&`, `||`, `|`, `;` and newline, and redirections that only merge
or discard output. Everything else raises `UnsupportedShellSyntax`: expansions, substitutions, subshells,
here-documents, comments, background jobs and redirections to files.
"""

import glob
import os
import re
from collections.abc import Sequence
from itertools import islice

from sot_tui.base.records import Record
from sot_tui.notify.phone.known_programs import ALLOWED_ASSIGNMENTS, LAUNCHERS, PROGRAMS
lazy from sot_tui.notify.phone.project_paths import ProjectPathChecker

MAX_CHARS = 2000
MAX_MATCHES = 500
MAX_FOLDERS = 8
"""Limits on the work for one command. A command that exceeds them is not considered harmless."""

_TRUSTED_BIN_PREFIX = re.compile(r"(/usr/bin|/bin|(\./)?(\.?venv/bin|node_modules/\.bin))/(?=[\w.-]+$)")
"""The folder of a system or project program, as in `/usr/bin/git` or `.venv/bin/pytest`."""
_SPACES = re.compile(r"[ \t]+")
_SEPARATOR = re.compile(r"&&|\|\||\|(?!&)|;|\n")
"""What separates two commands: `&&`, `||`, `|`, `;` or a newline."""
_REDIRECTION = re.compile(
    r"([12]?>&[12]|([12]?>|<) ?/dev/null)(?=[ \t\n;|]|&&|\Z)"
    r"|&> ?/dev/null *(?=[\n;|]|&&|\Z)"  # in sh, a word after this would be a command of its own
)
_WORD_PART = re.compile(
    r"""(?P<plain>(?:[\w@%+=:,./-]|(?<=[A-Za-z0-9])[~^])+)
    |(?P<wildcard>\*(?!\*)|\?)
    |'(?P<single>[^']*)'
    |"(?P<double>(?:[^"$`\\]|\\[^\n]|\$(?="))*)"
    |\\(?P<escaped>[^\n])""",
    re.VERBOSE,
)
"""One piece of a shell word: plain text, a wildcard, a quoted string such as `'a b'`, or an escaped character."""


def is_harmless_command(
    line: str, folder: str, project: ProjectPathChecker, user_allow_list: Sequence[str] = ()
) -> bool:
    """Return whether a command line that is run in `folder` is known to be harmless."""
    if len(line) > MAX_CHARS:
        return False
    try:
        return _HarmlessCommandChecker(folder, project, user_allow_list).is_command_line_allowed(line)
    except UnsupportedShellSyntax:
        return False


class _HarmlessCommandChecker:
    """Checks one command line, and collects the folders that its `cd` commands may have entered.

    Use a new checker for each line. Whatever the checker does not recognise counts as not harmless.
    """

    def __init__(self, folder: str, project: ProjectPathChecker, user_allow_list: Sequence[str]) -> None:
        self._project = project
        self._user_allow_list = user_allow_list
        # A `cd` may fail, be skipped or run in a subshell, so each path must be harmless from every folder so far.
        self._folders = {folder}

    def is_command_line_allowed(self, line: str) -> bool:
        commands = parse_shell_command(line)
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
        """Return whether one program call, without separators and with its wildcards expanded, is harmless."""
        if not words:
            return False
        # The user's list is tried before anything is stripped, so that an entry can name a path or a wrapper. The
        # recursion below tries it again on the wrapped command.
        if any(self._matches_user_allow_list(entry, words) for entry in self._user_allow_list):
            return True
        prefix = _TRUSTED_BIN_PREFIX.match(words[0])
        if prefix:
            words = [words[0][prefix.end() :], *words[1:]]
        inner = self._strip_wrapper_command(words)
        if inner is not None:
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
                # A launcher, such as `npx` or `uv run`, has one or two words and is followed by the tool.
                for count in (1, 2):
                    if count < len(words) and words[count] in LAUNCHERS.get(" ".join(words[:count]), ()):
                        return words[count:]
                return None

    def _is_known_harmless_invocation(self, words: list[str]) -> bool:
        """Look up the longest program name, such as `git status`, in `PROGRAMS`, and check the remaining arguments."""
        for count in (3, 2, 1):
            name = " ".join(words[:count])
            # The second test rejects a single quoted word that contains a space, such as "git status".
            if name in PROGRAMS and name.split(" ") == words[:count]:
                return PROGRAMS[name].are_all_arguments_allowed(words[count:], self._is_allowed_path)
        return False

    def _matches_user_allow_list(self, entry: str, words: list[str]) -> bool:
        try:
            (listed,) = parse_shell_command(entry)
        except ValueError:
            return False
        start = [word.text for word in listed]
        if len(start) > 1 and listed[-1].pattern == "*":
            # A trailing `*` allows any further arguments. Each must be an allowed path once its option name is removed.
            values = (re.sub(r"^-(-[\w-]+=?|\w)", "", word) for word in words[len(start) - 1 :])
            return words[: len(start) - 1] == start[:-1] and all(map(self._is_allowed_path, values))
        return words == start

    def _is_cd_allowed(self, target: str) -> bool:
        """Return whether `cd target` stays in readable, unprotected folders, and remember those that it may reach."""
        joined = [os.path.join(folder, target) for folder in self._folders]
        # A shell may resolve `..` before or after it follows symlinks, so both results count.
        reached = {resolve(path) for path in joined for resolve in (os.path.normpath, os.path.realpath)}
        self._folders |= reached
        is_inside = all(
            self._project.is_safe_to_read(path) and not self._project.is_protected(path) for path in reached
        )
        # A target that starts with - or + is an option or an earlier folder of the shell, which is unknown here.
        return is_inside and not target.startswith(("-", "+")) and len(self._folders) <= MAX_FOLDERS

    def _is_allowed_path(self, text: str) -> bool:
        # Many tools read further arguments from @file. Git writes a path as REVISION:path.
        return not text.startswith(("@", "~")) and all(
            self._project.is_safe_to_read(os.path.join(folder, name))
            for folder in self._folders
            for name in {text, *text.split(":")}
        )


class UnsupportedShellSyntax(ValueError):
    """The command line uses shell syntax that this parser does not support."""


class ShellWord(Record):
    """A shell word with its quotes removed."""

    text: str
    pattern: str | None
    """The pattern for `glob`, if the word has an unquoted wildcard."""


def parse_shell_command(line: str) -> list[list[ShellWord]]:
    """Split a command line into simple commands, and return the words of each. Raises UnsupportedShellSyntax."""
    if not line.replace("\n", " ").replace("\t", " ").isprintable():
        raise UnsupportedShellSyntax("invisible character")
    commands: list[list[ShellWord]] = [[]]
    position = 0
    while position < len(line):
        if match := _SPACES.match(line, position) or _REDIRECTION.match(line, position):
            position = match.end()
        elif match := _SEPARATOR.match(line, position):
            commands.append([])
            position = match.end()
        else:
            word, position = _read_shell_word(line, position)
            commands[-1].append(word)
    return [words for words in commands if words]


def _read_shell_word(line: str, start: int) -> tuple[ShellWord, int]:
    """Read the word at `start`, joining its quoted and unquoted parts. Return it and the position after it."""
    text = ""
    pattern = ""
    has_wildcard = False
    position = start
    while match := _WORD_PART.match(line, position):
        kind = match.lastgroup or ""
        part = re.sub(r'\\(["$`\\])', r"\1", match[kind]) if kind == "double" else match[kind]
        text += part
        pattern += part if kind == "wildcard" else glob.escape(part)
        has_wildcard |= kind == "wildcard"
        position = match.end()
    # zsh expands =name to the path of a program, and a number before > is a file descriptor.
    if position == start or text.startswith("=") or (text.isdigit() and line.startswith(("<", ">"), position)):
        raise UnsupportedShellSyntax(line[start])
    return ShellWord(text, pattern if has_wildcard else None), position
