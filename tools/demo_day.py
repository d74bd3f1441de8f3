"""The demo's day: the agent in each folder, the file that it works on, and what two of them write to each other."""

from __future__ import annotations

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

    behavior: Literal["asks", "works", "finishes", "rests", "crashes", "writes", "waits"]
    title: str
    prompt: str
    edit: Edit
    text: str
    """The command that it runs or asks permission for, or else its answer."""
    commits: bool = True


_CART = '''\
"""A customer's cart. All amounts are in cents."""


class Cart:
    def __init__(self, subtotal, coupon, gift_card=0):
        self.subtotal = subtotal
        self.coupon = coupon
        self.gift_card = gift_card

    def total(self):
        return self.coupon.apply(self.subtotal)
'''
_COUPON = '''\
"""Coupons that take a percentage off."""


def is_valid(coupon, now):
    return now < coupon.expires_at
'''
_RANK = '''\
"""Find the products that match a search."""

import difflib


def find(word, names):
    return [name for name in names if word == name]
'''
_INVOICE = '''\
"""Turn an order's lines into the parts of an invoice."""


def split(lines):
    parts = {}
    for line in lines:
        parts.setdefault("all", []).append(line)
    return parts
'''
_LEDGER = '''\
"""The record of all payments."""


def book(ledger, euros):
    ledger.append({"amount": euros})
'''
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
_MENU = '[languages]\nde = "Deutsch"\nen = "English"\n'
_CHANGELOG = "# Changelog\n\n## Unreleased\n\n- Orders can be tracked on a map.\n"
_PRICES = "# Prices\n\nBasic costs 8 euros a month, Plus 15 and Team 40.\n"

ROLES = {
    "infra": Role(
        "asks",
        "Clean build",
        "make clean leaves old files behind. Fix it.",
        Edit("Makefile", _MAKEFILE, "rm -f *.o", "rm -f *.o build/*.o"),
        "rm -r build && make build",
        commits=False,
    ),
    "docs": Role(
        "finishes",
        "Broken links",
        "Find and fix the broken links.",
        Edit("index.md", _INDEX, "[the guide](guide.html)", "[the guide](guide/index.html)"),
        "Every link works again.",
    ),
    "shop": Role(
        "works",
        "Coupon expiry",
        "Let coupons expire at midnight.",
        Edit("coupon.py", _COUPON, "now < coupon.expires_at", "now.date() <= coupon.expires_at.date()"),
        "pytest -q",
        commits=False,
    ),
    "shop-wt-checkout": Role(
        "waits",
        "Gift cards",
        "Add gift cards to the checkout.",
        Edit("cart.py", _CART, "apply(self.subtotal)", "apply(self.subtotal - self.gift_card)"),
        "for CI",
    ),
    "mobile": Role(
        "writes",
        "Next release",
        "Prepare the next release.",
        Edit("CHANGELOG.md", _CHANGELOG, "## Unreleased", "## 3.2.0"),
        "Release main or next?",
        commits=False,
    ),
    "billing": Role(
        "works",
        "Split invoices",
        "Split invoices by tax rate.",
        Edit("invoice.py", _INVOICE, 'setdefault("all", [])', "setdefault(line.tax_rate, [])"),
        "pytest -q",
        commits=False,
    ),
    "billing-wt-ledger": Role(
        "asks",
        "Cents",
        "Store amounts in cents.",
        Edit("ledger.py", _LEDGER, '{"amount": euros}', '{"cents": round(euros * 100)}'),
        "psql -f drop_amount_old.sql",
    ),
    "importer": Role(
        "crashes",
        "Nightly orders",
        "Import last night's orders.",
        Edit("orders.py", _ORDERS, "csv.reader(file)", "csv.DictReader(file)"),
        "python orders.py",
        commits=False,
    ),
    "docs-wt-french": Role(
        "rests",
        "",
        "Add French to the language menu.",
        Edit("menu.toml", _MENU, 'en = "English"', 'en = "English"\nfr = "Français"'),
        "French is in the menu.",
    ),
    "parser": Role(
        "works",
        "Faster parser",
        "Make the parser faster.",
        Edit("tokens.py", _TOKENS, '[match.group() for match in re.finditer(r"\\w+", text)]', "WORD.findall(text)"),
        "python bench.py",
        commits=False,
    ),
    "shop-wt-search": Role(
        "works",
        "Typos",
        "Let the search forgive typos.",
        Edit("rank.py", _RANK, "[name for name in names if word == name]", "difflib.get_close_matches(word, names)"),
        "pytest -q tests/search",
    ),
    "website": Role(
        "rests",
        "New prices",
        "Update the prices.",
        Edit("prices.md", _PRICES, "8 euros a month, Plus 15 and Team 40", "9 euros a month, Plus 17 and Team 45"),
        "All three plans show the new prices.",
        commits=False,
    ),
}
"""The role of the agent in each folder, in the order in which they start. A worktree comes after its project."""

GIFT_CARD_EXCHANGE = (
    (
        "Gift cards change `Cart.total`. Does that clash with your coupons?\n\n"
        "```python\ndef total(self):\n    return self.coupon.apply(self.subtotal - self.gift_card)\n```"
    ),
    (
        "Take the coupon off first, or a customer who pays with a card loses the discount:\n\n"
        "```python\nreturn max(0, self.coupon.apply(self.subtotal) - self.gift_card)\n```"
    ),
    "You are right, and I have changed it. Merge my branch once CI passes.",
)
"""What the agents in shop-wt-checkout and shop write to each other, in turns."""
GIFT_CARD_CORRECTION = Edit(
    "cart.py",
    _CART,
    "self.coupon.apply(self.subtotal - self.gift_card)",
    "max(0, self.coupon.apply(self.subtotal) - self.gift_card)",
)
"""What the agent in shop-wt-checkout changes before it sends the last message."""

TODO_LIST = "# To do\n\n- [ ] Say in the README how to run the tests\n- [ ] Log how long each step takes\n"
"""The `TODO.md` of every project, so that the user can plan a list in any of them."""


def list_files(project: str) -> dict[str, str]:
    """Return the text of each file that the agents of a project and of its worktrees begin with."""
    edits = (role.edit for folder, role in ROLES.items() if folder.partition("-wt-")[0] == project)
    return {edit.file: edit.source for edit in edits}
