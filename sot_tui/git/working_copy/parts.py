"""Finds the parts of a project: the folders with a manifest, each with its package manager's commands."""

import os
import re

from sot_tui.base.records import Record
from sot_tui.git.working_copy.toolchains import LANGUAGES, TOOLCHAINS, ProjectFolder, SuggestedCommands

_TOP_FOLDER = "the project's folder"
_NOT_PARTS = re.compile(
    r"(?:^|/)(?:[._][^/]*|docs?|examples?|samples?|demos?|tests?|testdata|fixtures?|templates?|bench\w*|fuzz|vendor"
    r"|third_party|node_modules)/"
)
"""A folder whose manifests are no part of the project itself, such as `examples/` or `.cache/`."""
_OWN_ENVIRONMENT = ".venv/bin/"


class ProjectPart(Record):
    """A folder with a manifest of one language."""

    folder: str
    language: str
    manifest: str
    commands: SuggestedCommands

    def holds(self, path: str) -> bool:
        """Return whether a path, relative to the project's top, is in this part's folder or below it."""
        return not self.folder or f"{path}/".startswith(f"{self.folder}/")


def find_parts(root: ProjectFolder) -> list[ProjectPart]:
    """List the folders with a manifest, outermost first, except a workspace's members and inner ones without tests."""
    markers = {name for tool in TOOLCHAINS for name in tool.markers}
    manifests = (name for name in root.files if os.path.basename(name) in markers and not _NOT_PARTS.search(name))
    parts: list[ProjectPart] = []
    for path in sorted(set(map(os.path.dirname, manifests)), key=lambda path: (path.count("/"), path)):
        # The languages that need no part here: an outer workspace covers them, or an earlier toolchain has matched.
        covered = {part.language for part in parts if part.holds(path) and part.commands.covers_members}
        for tool in TOOLCHAINS:
            names = [os.path.join(path, marker) for marker in tool.markers]
            names = [name for name in names if name in root.files]
            if names and tool.language not in covered:
                covered.add(tool.language)
                commands = tool.suggest(root.enter(path))
                if commands.check or not any(part.language == tool.language and part.holds(path) for part in parts):
                    parts.append(_share_environment(root, ProjectPart(path, tool.language, names[0], commands), parts))
    return parts


def _share_environment(root: ProjectFolder, inner: ProjectPart, parts: list[ProjectPart]) -> ProjectPart:
    """Return `inner`, changed to use the venv of an outer Python package that depends on it, if there is one.

    Otherwise pip would put a released copy of the inner package into the outer venv.
    """
    name = root.enter(inner.folder).read_table("pyproject.toml", "project").get("name")
    setup, check, _, install = inner.commands
    if not (isinstance(name, str) and install.startswith(_OWN_ENVIRONMENT)):
        return inner
    for outer in (part for part in parts if part.holds(inner.folder)):
        needed = str(root.enter(outer.folder).read_table("pyproject.toml", "project").get("dependencies"))
        names = re.findall(r"'([\w.-]+)", needed.replace("_", "-").lower())
        if outer.commands.install == install and name.replace("_", "-").lower() in names:
            shared = f"{os.path.relpath(outer.folder or '.', inner.folder)}/{_OWN_ENVIRONMENT}"
            texts = (setup.partition(" && ")[2], check, install)
            setup, check, install = (text.replace(_OWN_ENVIRONMENT, shared, 1) for text in texts)
            return inner.replace(commands=SuggestedCommands(setup, check, install=install))
    return inner


def list_uncovered_code(root: ProjectFolder, parts: list[ProjectPart]) -> list[str]:
    """Name the code that is in no part, by its language and its folder."""
    languages = {suffix: name for name, language in LANGUAGES.items() for suffix in language.suffixes.split()}
    folders: dict[str, list[str]] = {}
    for name in root.files:
        language = languages.get(name.rpartition(".")[2])
        is_covered = not language or any(part.language == language and part.holds(name) for part in parts)
        if language and not is_covered and not _NOT_PARTS.search(name):
            folders.setdefault(language, []).append(os.path.dirname(name))
    return [f"{language} in {os.path.commonpath(paths) or _TOP_FOLDER}" for language, paths in sorted(folders.items())]
