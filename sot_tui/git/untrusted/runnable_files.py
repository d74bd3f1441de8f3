"""The one table of files that can run code: those that git, an agent, an editor, a shell or CI acts on unasked.

The phone asks twice before an edit to such a file, and a landing from a server points each one out. Names are compared
without case, as on macOS, and a folder's name stands for all that is in it.
"""

import fnmatch
import glob
import os
import re
import unicodedata
from collections.abc import Iterable, Iterator, Mapping
from functools import cached_property

from sot_tui.agents import catalog
from sot_tui.agents.custom_agents import load_agent_definitions
from sot_tui.agents.definition import AgentDefinition
from sot_tui.base import paths
from sot_tui.base.disk import Disk

GIT_HOOK = "git hook"
_NAMES = {
    GIT_HOOK: (
        r"\.husky|\.?git-?hooks|\.?lefthook.*|\.pre-commit-config\.yaml|(prepare-)?commit-msg(\.sh)?"
        r"|(pre|post)-(commit|push|merge|merge-commit|checkout|rebase|rewrite|receive)(\.sh)?"
    ),
    "git settings": r"\.git(attributes|modules|config)?|\.lfsconfig",
    "read by agents": (
        r"(agents?|skill)(\.\w+)?\.md|.*\.(instructions|prompt|agent)\.md|\.?(mcp|hooks)\.jsonc?|tui\.toml"
    ),
    "CI": (
        r"\.github|\.circleci|ci|jenkinsfile.*"
        r"|(action|.*pipelines?|.*-ci|appveyor|cloudbuild|buildspec|codemagic|bitrise)\.ya?ml"
    ),
    "installed package": r"node_modules|venv|site-packages",
    # Editors, shells and most other tools keep their settings under a name that starts with a dot.
    "tool settings": r"\.(?!(gitignore|dockerignore|editorconfig|env\.example|env\.sample)$).*",
}
"""What a file is, with a pattern for any one part of its path. The agents' own names come first."""
_SHARED_SETTINGS = (".mcp.json",)
_SHARED_INSTRUCTIONS = ("AGENTS.md",)
_SYMLINK_GLOBS = (".git/hooks/*", ".github/*", ".github/*/*", ".config/*", ".config/sot/*")
_FOLDER_VARIABLES = ("XDG_CONFIG_HOME", "XDG_STATE_HOME")
_COMMAND = r'"command"\s*:\s*"((?:[^"\\]|\\.)*)"'
_IMPORT = r"(?<!\S)@([\w./-]*\w)"
_FILE_BYTES = 1 << 20


def normalize_name(name: str) -> str:
    """Return a form that is equal for the names that macOS takes for the same."""
    return unicodedata.normalize("NFKC", name).casefold()


class RunnableFiles:
    """The table, with the built-in agents and the user's own."""

    def __init__(self, environ: Mapping[str, str]) -> None:
        self._environ = environ

    @cached_property
    def _agents(self) -> list[AgentDefinition]:
        loaded = load_agent_definitions(Disk(), self._environ)
        # The user's file for an agent must not take a name out of the table, not even by a mistake in it.
        broken = [AgentDefinition(key, key, key) for key in loaded.errors if key]
        replaced = [agent for agent in catalog.BUILT_IN.values() if loaded.tables[agent.key] != agent]
        return [agent for agent in (*loaded.tables.values(), *replaced, *broken) if agent.program]

    @cached_property
    def _patterns(self) -> list[tuple[str, re.Pattern[str]]]:
        of_agents = [(f"read by {agent.name}", _join_globs(agent.list_project_names())) for agent in self._agents]
        return [(kind, re.compile(pattern, re.DOTALL)) for kind, pattern in (*of_agents, *_NAMES.items())]

    def classify(self, path: str) -> str | None:
        """Say what a file is, by its path relative to the project. None if it is an ordinary file."""
        parts = normalize_name(path).split("/")
        return next((kind for kind, pattern in self._patterns if any(map(pattern.fullmatch, parts))), None)

    def list_referenced_paths(self, project: str) -> set[str]:
        """Return the real paths that the table's files link to, run or import, as they are on disk now.

        That includes the user's own settings, which may be links into the project. Raises OSError.
        """
        variables = (*_FOLDER_VARIABLES, *(agent.folder_variable for agent in self._agents))
        found = [paths.settings_file(self._environ), *filter(None, map(self._environ.get, variables))]
        found += [agent.config_folder(self._environ) for agent in self._agents if agent.folder]
        for folder in (project, self._environ.get("HOME") or os.path.expanduser("~")):
            found += [entry for entry in _glob_paths(folder, ["*"]) if self.classify(os.path.basename(entry))]
            found += _glob_paths(folder, [*_SYMLINK_GLOBS, *self._list_globs_in_agent_folders("*", "*/*")])
            found += self._list_programs_in_settings(folder, project)
        instructions = [*_SHARED_INSTRUCTIONS, *(name for agent in self._agents for name in agent.instruction_files)]
        imports = _find_in_files(_glob_paths(project, instructions), _IMPORT)
        found += [os.path.join(project, name) for name in imports]
        return {os.path.realpath(path) for path in found}

    def _list_globs_in_agent_folders(self, *patterns: str) -> list[str]:
        return [
            f".{glob.escape(name)}/{pattern}"
            for agent in self._agents
            for name in agent.own_names
            for pattern in patterns
        ]

    def _list_programs_in_settings(self, folder: str, project: str) -> list[str]:
        settings = [*_SHARED_SETTINGS, *self._list_globs_in_agent_folders("settings*.json", "hooks.json")]
        programs = []
        for command in _find_in_files(_glob_paths(folder, settings), _COMMAND):
            words = re.findall(r"[\w./-]+\.\w+|[\w.-]*/[\w./-]+", command)
            names = [*words, *(f"{project}/{word}" for word in words)]
            programs += [name for name in names if os.path.isabs(name) and not os.path.isdir(name)]
        return programs


def _join_globs(names: Iterable[str]) -> str:
    return "|".join(fnmatch.translate(normalize_name(name)) for name in names)


def _glob_paths(folder: str, patterns: Iterable[str]) -> list[str]:
    return [
        f"{folder}/{name}" for pattern in patterns for name in glob.iglob(pattern, root_dir=folder, include_hidden=True)
    ]


def _find_in_files(files: list[str], pattern: str) -> Iterator[str]:
    """Yield the pattern's matches in each file. Raises OSError if a file cannot be read."""
    for file in filter(os.path.isfile, files):
        yield from re.findall(pattern, Disk().read_with_size_limit(file, _FILE_BYTES).decode(errors="replace"))
