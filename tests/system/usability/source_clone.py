"""Copies the current source into a new git repository, for tests that build and install the package."""

import shutil
import subprocess
from pathlib import Path

ROOT = Path(__file__).parents[3]


def git(folder, *args):
    author = ["-c", "user.name=a", "-c", "user.email=a@example.org"]
    return subprocess.check_output(["git", *author, *args], cwd=folder, text=True).strip()


def commit(folder):
    git(folder, "add", ".")
    git(folder, "commit", "-q", "--allow-empty", "-m", "more")
    return git(folder, "rev-parse", "HEAD")[:7]


def clone(folder):
    for name in ("sot_tui", "tools", "docs/pictures"):
        shutil.copytree(ROOT / name, folder / name, ignore=shutil.ignore_patterns("__pycache__"))
    for name in ("pyproject.toml", "README.md", "LICENSE", ".gitignore", ".gitattributes"):
        shutil.copy(ROOT / name, folder)
    (folder / "sot_tui/COMMIT_TIME").write_text("$Format:%ct$\n")
    (folder / "sot_tui/COMMIT").write_text("$Format:%H$\n")  # filled in if the tests run in an archive
    git(folder, "init", "-q")
    return folder
