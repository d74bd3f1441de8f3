"""The pictures of README and docs/: each is what the product looks like now, and needs nothing from elsewhere."""

import os
import re
import subprocess
import sys
from pathlib import Path
from xml.etree import ElementTree as ET

import pytest
from rich.segment import Segment
from textual.strip import Strip

from tools.pictures.svg import Frame, draw_svg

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


@pytest.mark.timeout(900)
def test_retaken_pictures_equal_the_committed_ones(tmp_path: Path) -> None:
    """When they are not: `make pictures`, and look at each before it is committed."""
    assert take(tmp_path) == NAMES
    for name in NAMES:
        assert (tmp_path / f"{name}.svg").read_text("utf-8") == (PICTURES / f"{name}.svg").read_text("utf-8"), name


@pytest.mark.parametrize("name", NAMES)
def test_picture_fetches_nothing_and_names_no_machine(name: str) -> None:
    text = (PICTURES / f"{name}.svg").read_text(encoding="utf-8")
    assert set(re.findall(r"\w+://[^\s\"')]+", text)) == {"http://www.w3.org/2000/svg"}
    assert not re.search(r"<script|@import|@font-face|url\((?!#)|href=|/tmp/|sot-pictures", text)


@pytest.mark.parametrize("name", NAMES)
def test_no_simulated_task_lacks_its_report(name: str) -> None:
    assert "no report" not in (PICTURES / f"{name}.svg").read_text(encoding="utf-8")


def test_every_picture_is_shown_on_a_page_with_alt_text() -> None:
    readme = (ROOT / "README.md").read_text(encoding="utf-8")
    pages = readme + "".join(page.read_text(encoding="utf-8") for page in (ROOT / "docs").rglob("*.md"))
    told = re.findall(r'<img alt="[^"]{20,}" src="(?:docs/|\.\./)pictures/([\w-]+)\.svg"', pages)
    assert sorted(set(told)) == NAMES
    assert "docs/pictures/tour.svg" in "\n".join(readme.splitlines()[:24])


def test_a_recording_starts_on_its_first_frame_and_shows_the_next_at_its_time() -> None:
    same = Strip([Segment("a < b")])
    first = Frame([same, Strip([Segment("first")])], "One", secs=1)
    second = Frame([same, Strip([Segment("later")])], "Two", secs=3)
    svg = draw_svg([first, second])
    groups = ET.fromstring(svg).findall("{*}g")
    assert [(group.get("opacity"), [text.text for text in group.findall("{*}text")]) for group in groups] == [
        ("1", ["a < b", "first", "One"]),
        ("0", ["a < b", "later", "Two"]),
    ]
    assert "@keyframes frame1{25.00%,to{opacity:1}}" in svg
    assert "#frame1{animation:frame1 4s step-end infinite}" in svg
