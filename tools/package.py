"""Hatch build hooks that add the commit, the package description, the man page and the completion scripts."""

from __future__ import annotations

import os
import re
import sys
import tempfile
import time
from hashlib import sha256
from pathlib import Path
from typing import Any

from hatchling.builders.hooks.plugin.interface import BuildHookInterface
from hatchling.metadata.plugin.interface import MetadataHookInterface

sys.path.insert(0, str(Path(__file__).resolve().parents[1]))

# An installer runs these hooks before it reads `requires-python`. On an old Python they must get far enough for it
# to say which version is needed, instead of failing with a traceback from our source.
IS_SUPPORTED_PYTHON = sys.version_info >= (3, 15)
if IS_SUPPORTED_PYTHON:
    from sot_tui.base import about
    from sot_tui.cli.manual import completion, man

_INSTALLATION = """
It needs Python 3.15 or newer on Linux or macOS. Install it and open the dashboard:

    pipx install sot-tui    # or: uv tool install sot-tui
    sot-tui                 # in your project
"""
_DOCUMENTATION = "## Documentation\n\nRun `sot-tui man`. The pages in `docs/` come with the source distribution.\n"


def describe_build_commit(root: str) -> str:
    """Return the commit that is built. Uncommitted changes add their hash, because pip skips a version that it has."""
    name = about.read_build_commit(root)
    changes = about.run_git(root, "diff", "HEAD", "--", "sot_tui", "pyproject.toml")
    return f"{name}.dirty{sha256(os.fsencode(changes)).hexdigest()[:6]}" if name and changes else name


def choose_version(root: str) -> str:
    """Return the package's version. It ends in the commit, except in a tagged release: PyPI refuses that suffix."""
    commit = describe_build_commit(root)
    tag = os.environ.get("SOT_RELEASE_TAG")
    if not tag:
        return about.format_version(commit)
    if tag != f"v{about.RELEASE}":
        raise ValueError(f"the tag is {tag}, but RELEASE in sot_tui/base/about.py is {about.RELEASE}")
    return about.RELEASE


def build_package_description(readme: str, picture: str) -> str:
    """Return the README for a package index, whose reader has no clone.

    An index shows no file of the package, so the first picture is replaced by one in text. The other pictures, the
    links and the table of pages are left out.
    """
    head, _, rest = readme.partition("<picture>")
    introduction, first_steps = re.split(r"(?m)(?:^    .*\n)+", head)  # between them stands how to install a clone
    sections = rest[rest.index("\n## ") : rest.index("## Documentation")]
    sections = re.sub(r"(?s)<picture>.*?</picture>\n*", "", sections)
    sections = re.sub(r"(?m)^`make demo`.*\n+", "", sections)
    opening = f"{introduction}```text\n{picture.rstrip()}\n```\n{_INSTALLATION}{first_steps.rstrip()}\n"
    page = f"{opening}{sections}{_DOCUMENTATION}"
    return re.sub(r"\[([^]]+)\]\((?!https?:)[^)]+\)", r"\1", page)


class DynamicMetadataHook(MetadataHookInterface):
    """Supplies the fields that pyproject.toml declares as dynamic."""

    def update(self, metadata: dict[str, Any]) -> None:
        """Set the version and the package description."""
        readme = Path(self.root, "README.md").read_text(encoding="utf-8")
        picture = Path(self.root, "docs/pictures/list.txt").read_text(encoding="utf-8")
        page = build_package_description(readme, picture)
        metadata.update(
            version=choose_version(self.root) if IS_SUPPORTED_PYTHON else "0",
            readme={"content-type": "text/markdown", "text": page},
        )
        if not IS_SUPPORTED_PYTHON:
            metadata["dependencies"] = []  # or an old pip would blame the first one that has no release for this Python


class GeneratedFilesHook(BuildHookInterface):
    """Adds generated files to a build, without writing any into the source tree."""

    def initialize(self, version: str, build_data: dict[str, Any]) -> None:
        """Add the files to a wheel or a source distribution. An editable install uses its clone instead."""
        self._folder = tempfile.TemporaryDirectory()
        if version == "editable" or not IS_SUPPORTED_PYTHON:
            return
        name = describe_build_commit(self.root)
        # Uncommitted changes are newer than their commit. A source distribution already has its time.
        is_edited = name != about.read_build_commit(self.root)
        built = int(time.time()) if is_edited else about.read_commit_time(self.root)
        stamps = {"sot_tui/COMMIT": f"{name}\n", "sot_tui/COMMIT_TIME": f"{built}\n"}
        build_data["force_include"].update(self._write_temporary_files(stamps))
        if self.target_name == "wheel":
            shared = {"share/zsh/site-functions/_sot-tui": completion.read_completion_script("zsh")}
            page = man.render_man_page()
            for name in ("sot-tui", "sotd"):
                shared[f"share/man/man1/{name}.1"] = page
                shared[f"share/bash-completion/completions/{name}"] = completion.read_completion_script("bash")
                shared[f"share/fish/vendor_completions.d/{name}.fish"] = completion.read_completion_script("fish")
            build_data["shared_data"].update(self._write_temporary_files(shared))

    def finalize(self, *_: object) -> None:
        """Remove the temporary copies."""
        self._folder.cleanup()

    def _write_temporary_files(self, texts: dict[str, str]) -> dict[str, str]:
        """Write each text to a temporary file, and return a map from those paths to the paths in the package."""
        paths = {f"{self._folder.name}/{os.path.basename(name)}": name for name in texts}
        for path, name in paths.items():
            Path(path).write_text(texts[name], encoding="utf-8")
        return paths
