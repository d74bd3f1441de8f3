"""The repositories of the demo, and the work that its agents have done in them."""

from __future__ import annotations

from typing import TYPE_CHECKING

from sot_tui.work import git

if TYPE_CHECKING:
    from pathlib import Path

_MAKEFILE = "build:\n\tpython -m build\n\nclean:\n\trm -f *.o\n"
_MODULE = '''\
"""Load, find and save entries."""

import json
from pathlib import Path

cache = {}


def find(path: Path, name: str) -> dict | None:
    """Return the entry with this name, if there is one."""
    found = load(path)
    for entry in found:
        if entry["name"] == name:
            return entry
    return None


def load(path: Path) -> list[dict]:
    cache[path] = json.loads(path.read_text())
    return cache[path]


def save(path: Path, entries: list[dict]) -> None:
    path.write_text(json.dumps(entries, indent=2))
    cache.pop(path, None)


def total(items: list[dict]) -> int:
    amount = 0
    for item in list(items):
        amount += item["amount"]
    return amount
'''
_TEST = """\
from {} import total


def test_an_item_without_an_amount_counts_as_zero():
    assert total([dict(amount=3), dict()]) == 3
"""
_EDITS = {
    "rm -f *.o": "rm -f *.o build/*.o",
    "dict | None": "dict",
    "if there is one": "or raise LookupError",
    "found = load(path)": "found = cache.get(path) or load(path)",
    "return None": "raise LookupError(name)",
    "in list(items)": "in items",
    'item["amount"]': 'item.get("amount", 0)',
}


def make_sample_files(names: list[str]) -> dict[str, str]:
    """Return the text of each file, in the form that `make_changes` expects."""
    return {name: _MAKEFILE if name == "Makefile" else _MODULE for name in names}


def create_repository(path: Path, files: dict[str, str]) -> None:
    """Create a repository that is up to date with its origin. Without git, create a plain folder."""
    path.mkdir(parents=True)
    (path / "README.md").write_text(f"# {path.name}\n", encoding="utf-8")
    for file, text in files.items():
        (path / file).parent.mkdir(exist_ok=True)
        (path / file).write_text(text, encoding="utf-8")
    origin = str(path.parent.parent / "origins" / path.name)
    for command in ("init", "symbolic-ref HEAD refs/heads/main", "add .", "commit -m Start"):
        git.run(str(path), *command.split())
    for arguments in (
        ("init", "--bare", origin),
        ("remote", "add", "origin", origin),
        ("push", "-u", "origin", "main"),
    ):
        git.run(str(path), *arguments)


def make_changes(path: Path, file: str, task: str, *, commit: bool) -> None:
    """Change a file, and add a test for it."""
    text = (path / file).read_text(encoding="utf-8")
    for old, new in _EDITS.items():
        text = text.replace(old, new)
    (path / file).write_text(text, encoding="utf-8")
    if file.endswith(".py"):
        (path / "tests").mkdir(exist_ok=True)
        (path / f"tests/test_{file}").write_text(_TEST.format(file.removesuffix(".py")), encoding="utf-8")
    if commit:
        git.run(str(path), "add", ".")
        git.run(str(path), "commit", "-m", task)
