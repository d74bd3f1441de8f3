"""Checks on the documentation: generated pages are current, and all links and paths exist."""

import re
import subprocess
import sys
from collections import Counter
from pathlib import Path

import pytest

from sot_tui.agents.releases.versions import TESTED

ROOT = Path(__file__).parents[2]
PAGES = [*sorted(ROOT.glob("*.md")), *sorted((ROOT / "docs").rglob("*.md")), ROOT / "tests/protocol/clauses.md"]
_TEST_INPUT = (ROOT / "tests" / "data", ROOT / "tests/answers/questions", ROOT / "tests" / "compat" / "data")
"""These name the files of invented projects, or of earlier releases."""
_DOCS_PATH = re.compile(r"(?<![\w/.-])docs/[\w/-]*(?:\.(?:md|toml|svg)\b|/(?![\w{]))")
_LINK = re.compile(r'\]\(([^)\s]+)\)|(?:src|srcset)="([^"]+)"')


def _anchors(page: Path) -> set[str]:
    """Return the anchors that GitHub generates for a page's headings."""
    headings = re.findall(r"^#+ (.+)$", page.read_text(encoding="utf-8"), re.MULTILINE)
    return {re.sub(r"[^\w\- ]", "", heading.lower()).replace(" ", "-") for heading in headings}


@pytest.mark.parametrize("page", PAGES, ids=lambda page: str(page.relative_to(ROOT)))
def test_every_link_has_a_target(page: Path) -> None:
    links = ["".join(groups) for groups in _LINK.findall(page.read_text(encoding="utf-8"))]
    broken = []
    for link in links:
        name, _, anchor = link.partition("#")
        at = page.parent / name if name else page
        if "://" not in link and not (at.exists() and (not anchor or anchor in _anchors(at))):
            broken.append(link)
    assert broken == []


@pytest.mark.parametrize("top", ["sot_tui", "tests", "tools", "bench", "Makefile", "pyproject.toml", "CONTRIBUTING.md"])
def test_every_page_named_in_the_source_exists(top: str) -> None:
    files = [ROOT / top] if (ROOT / top).is_file() else (ROOT / top).rglob("*.*")
    missing = [
        f"{path.relative_to(ROOT)}: {name}"
        for path in files
        if path.suffix in {"", ".py", ".md", ".toml", ".txt"} and not any(map(path.is_relative_to, _TEST_INPUT))
        for name in _DOCS_PATH.findall(path.read_text(encoding="utf-8"))
        if not (ROOT / name).exists()
    ]
    assert missing == []


def test_pages_agree_with_the_products_tables() -> None:
    """If this fails, run `make docs`."""
    command = [sys.executable, str(ROOT / "tools" / "pages.py"), "--check"]
    ran = subprocess.run(command, capture_output=True, text=True, check=False)
    assert (ran.returncode, ran.stdout) == (0, "")


def test_table_names_the_agent_versions_that_the_live_tests_pin() -> None:
    page = (ROOT / "docs/reference/versions.md").read_text(encoding="utf-8").lower()
    tested = dict(re.findall(r"(?m)^\| (\w+)[^|]*\| tested with (\S+)", page))
    assert {agent: tested.get(agent) for agent in TESTED} == TESTED


def test_no_folder_of_code_or_pages_has_more_than_thirty_files() -> None:
    tops = (ROOT / name for name in ("sot_tui", "tests", "tools", "bench", "docs"))
    files = (path for top in tops for path in top.rglob("*.*") if path.suffix in {".py", ".md", ".tcss", ".toml"})
    counts = Counter(path.parent for path in files if not path.is_relative_to(ROOT / "tests" / "data"))
    assert [folder for folder, count in counts.items() if count > 30] == []
