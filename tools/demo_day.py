"""The demo's day: the agent in each folder, and the file that it works on."""

from typing import Literal, NamedTuple


class Edit(NamedTuple):
    """The change that an agent makes to one file."""

    file: str
    source: str
    """The file's text before the change."""
    old: str
    new: str


class Role(NamedTuple):
    """The script of one simulated agent."""

    behavior: Literal["asks", "works", "finishes", "rests", "crashes", "writes"]
    title: str
    prompt: str
    edit: Edit
    text: str
    """The command that it runs or asks permission for, or else its answer."""
    commits: bool = False


_ORDERS = '''\
"""Import the orders that the shop has exported."""

import csv


def read_orders(file):
    return list(csv.reader(file))
'''
_TOKENS = '''\
"""Split source text into tokens."""

import re

WORD = re.compile(r"\\w+")


def split(text):
    return [match.group() for match in re.finditer(r"\\w+", text)]
'''
_MAKEFILE = "build:\n\tpython -m build\n\nclean:\n\trm -f *.o\n"
_INDEX = "# Welcome\n\nStart with [the guide](guide.html).\n\nThen read [the reference](reference/index.html).\n"
_CHANGELOG = "# Changelog\n\n## Unreleased\n\n- Orders can be tracked on a map.\n"
_PRICES = "# Prices\n\nBasic costs 8 euros a month, Plus 15 and Team 40.\n"

ROLES = {
    "infra": Role(
        "asks",
        "Clean build",
        "make clean leaves old files behind. Fix it.",
        Edit("Makefile", _MAKEFILE, "rm -f *.o", "rm -f *.o build/*.o"),
        "rm -r build && make build",
    ),
    "docs": Role(
        "finishes",
        "Broken links",
        "Find and fix the broken links.",
        Edit("index.md", _INDEX, "[the guide](guide.html)", "[the guide](guide/index.html)"),
        "Every link works again.",
        commits=True,
    ),
    "mobile": Role(
        "writes",
        "Next release",
        "Prepare the next release.",
        Edit("CHANGELOG.md", _CHANGELOG, "## Unreleased", "## 3.2.0"),
        "Release main or next?",
    ),
    "importer": Role(
        "crashes",
        "Nightly orders",
        "Import last night's orders.",
        Edit("orders.py", _ORDERS, "csv.reader(file)", "csv.DictReader(file)"),
        "python orders.py",
    ),
    "parser": Role(
        "works",
        "Faster parser",
        "Make the parser faster.",
        Edit("tokens.py", _TOKENS, '[match.group() for match in re.finditer(r"\\w+", text)]', "WORD.findall(text)"),
        "python bench.py",
    ),
    "website": Role(
        "rests",
        "New prices",
        "Update the prices.",
        Edit("prices.md", _PRICES, "8 euros a month, Plus 15 and Team 40", "9 euros a month, Plus 17 and Team 45"),
        "All three plans show the new prices.",
    ),
}
"""The role of the agent in each folder, in the order in which they start."""

TODO_LIST = "# To do\n\n- [ ] Say in the README how to run the tests\n- [ ] Log how long each step takes\n"
"""The `TODO.md` of every project, so that the user can plan a list in any of them."""
