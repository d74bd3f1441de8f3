"""The pictures of README and docs/: each is what the product looks like now, and needs nothing from elsewhere."""

from __future__ import annotations

import os
import re
import subprocess
import sys
from pathlib import Path

import pytest

ROOT = Path(__file__).resolve().parents[3]
PICTURES = ROOT / "docs" / "pictures"
NAMES = sorted(path.stem for path in PICTURES.glob("*.svg"))


def take(into: Path, *names: str) -> list[str]:
    """Take pictures in a process of its own, with other words and folders than a person's; return what was made."""
    others = {"TZ": "Asia/Tokyo", "NO_COLOR": "1", "SOT_SELF_HOST": "elsewhere", "COLUMNS": "40", "LANG": "C"}
    command = [sys.executable, "-m", "tools.pictures", "--into", str(into), *names]
    done = subprocess.run(command, cwd=ROOT, env=os.environ | others, capture_output=True, text=True, check=False)
    assert done.returncode == 0, done.stdout + done.stderr
    return sorted(path.stem for path in into.glob("*.svg"))


def test_pictures_when_they_are_taken_anew_then_they_are_the_ones_that_lie_here(tmp_path: Path) -> None:
    """When they are not: `make pictures`, and look at each before it is committed."""
    assert take(tmp_path) == NAMES
    for name in NAMES:
        assert (tmp_path / f"{name}.svg").read_text("utf-8") == (PICTURES / f"{name}.svg").read_text("utf-8"), name


@pytest.mark.parametrize("name", NAMES)
def test_picture_when_it_is_looked_at_then_it_fetches_nothing_and_names_no_machine(name: str) -> None:
    text = (PICTURES / f"{name}.svg").read_text(encoding="utf-8")
    assert set(re.findall(r"\w+://[^\s\"')]+", text)) == {"http://www.w3.org/2000/svg"}
    assert not re.search(r"@import|@font-face|url\((?!#)|href=|/tmp/|sot-pictures", text)


def test_pictures_when_the_pages_are_opened_then_each_is_shown_with_words_for_it() -> None:
    readme = (ROOT / "README.md").read_text(encoding="utf-8")
    pages = readme + "".join(page.read_text(encoding="utf-8") for page in (ROOT / "docs").rglob("*.md"))
    told = re.findall(r'<img alt="[^"]{20,}" src="(?:docs/|\.\./)pictures/([\w-]+)\.svg"', pages)
    also = re.findall(r'srcset="docs/pictures/([\w-]+)\.svg"', pages)
    assert sorted([*told, *also]) == NAMES
    assert "docs/pictures/nav.svg" in "\n".join(readme.splitlines()[:25])
