"""The demo's night: a small project with real tests, its list of tasks, and what the agent of each task does.

Only the agents are scripted. The engine plans the list, creates the worktrees and runs the check as it always does.
"""

from typing import NamedTuple

PROJECT = "bakery"
CHECK = "python3 -m unittest"
FILES = {
    ".gitignore": "__pycache__/\n",
    "README.md": "# bakery\n\nOrders, coupons and receipts. All amounts are in cents.\n",
    "prices/2024.csv": "rye,380\nbaguette,210\n",
    "prices/2025.csv": "rye,410\nbaguette,230\n",
    "prices/current.csv": "rye,440\nbaguette,250\n",
    "coupons.py": '''\
"""Coupons that take a percentage off an order."""


def discount(cents, percent):
    return cents * percent // 100
''',
    "delivery.py": '''\
"""What a delivery costs."""

FEE = 350


def fee(order_cents):
    return FEE
''',
    "receipt.py": '''\
"""The text of a receipt."""


def footer():
    return "Thank you!"
''',
    "vat.py": '''\
"""Value added tax."""

PERCENT = 7


def vat(cents):
    return cents * PERCENT // 100
''',
    "tests/__init__.py": "",
    "tests/test_orders.py": """\
import unittest

import coupons
import delivery
import vat


class OrderTest(unittest.TestCase):
    def test_a_coupon_takes_its_percentage_off(self):
        self.assertEqual(coupons.discount(2000, 10), 200)

    def test_a_small_order_pays_for_delivery(self):
        self.assertEqual(delivery.fee(440), 350)

    def test_vat_is_seven_percent(self):
        self.assertEqual(vat.vat(1000), 70)
""",
}


class Turn(NamedTuple):
    """What an agent does in one turn."""

    answer: str
    subject: str = ""
    """The subject of its commit."""
    files: tuple[tuple[str, str | None], ...] = ()
    """Each file that it changes, with the new text. None deletes the file."""

    @property
    def report(self) -> str:
        """The answer in the form that a task's briefing asks for. A turn that changes nothing ends in a question."""
        return f"SITREP: {self.answer}" if self.files else f"SITREP-QUESTION: {self.answer}"


class NightTask(NamedTuple):
    text: str
    first_turn: Turn
    second_turn: Turn | None = None
    """What the agent does when the user answers it, or sends its failure back."""
    message: str = ""
    """What it tells the task `recipient` before it finishes."""
    recipient: str = ""


def _edit(file: str, old: str, new: str) -> tuple[str, str]:
    return file, FILES[file].replace(old, new)


def _add_test(module: str, name: str, *assertions: str) -> tuple[str, str]:
    header = f"import unittest\n\nimport {module}\n\n\nclass {module.title()}Test(unittest.TestCase):\n"
    body = "".join(f"        self.{assertion}\n" for assertion in assertions)
    return f"tests/test_{module}.py", f"{header}    def test_{name}(self):\n{body}"


_RECEIPT_TASK = "Print a coupon on each receipt"
_EXPIRY = """\
VALID_DAYS = 30


def is_valid(age_days):
    return age_days <= VALID_DAYS


def discount(cents, percent, age_days=0):
    if not is_valid(age_days):
        return 0
"""
TASKS = (
    NightTask(
        "Remove the old price list",
        Turn("There are two old price lists, from 2024 and 2025. Should I remove both?"),
        Turn(
            "This is a demo, so I took that as a yes and removed both lists.",
            "Remove the price lists of 2024 and 2025",
            (("prices/2024.csv", None), ("prices/2025.csv", None)),
        ),
    ),
    NightTask(
        "Round VAT to the nearest cent",
        Turn(
            "VAT is now rounded to the nearest cent, and no longer cut off.",
            "Round VAT to the nearest cent",
            (
                _edit("vat.py", "cents * PERCENT // 100", "round(cents * PERCENT / 100)"),
                _add_test("vat", "half_a_cent_is_rounded_up", "assertEqual(vat.vat(150), 11)"),
            ),
        ),
        Turn(
            "Python's `round` takes half a cent to the even number. I now round half up, in whole numbers.",
            "Round half a cent up",
            (_edit("vat.py", "cents * PERCENT // 100", "(cents * PERCENT + 50) // 100"),),
        ),
    ),
    NightTask(
        "Let coupons expire after 30 days",
        Turn(
            "Coupons now expire after 30 days. The last day still counts, and an expired coupon takes nothing off.",
            "Let coupons expire after 30 days",
            (
                _edit("coupons.py", "\ndef discount(cents, percent):\n", _EXPIRY),
                _add_test(
                    "coupons",
                    "a_coupon_expires_after_its_last_day",
                    "assertEqual(coupons.discount(2000, 10, age_days=30), 200)",
                    "assertEqual(coupons.discount(2000, 10, age_days=31), 0)",
                ),
            ),
        ),
        message="Coupons now expire after 30 days. Please say so on the receipt.",
        recipient=_RECEIPT_TASK,
    ),
    NightTask(
        _RECEIPT_TASK,
        Turn(
            "Each receipt now ends with a coupon. It says that it is valid for 30 days, as the other task asked.",
            "Print a coupon on each receipt",
            (
                _edit("receipt.py", "Thank you!", "Thank you! BREAD10 takes 10 % off, and is valid for 30 days."),
                _add_test("receipt", "the_footer_has_a_coupon", 'assertIn("BREAD10", receipt.footer())'),
            ),
        ),
    ),
    NightTask(
        "Deliver large orders for free",
        Turn(
            "Delivery is now free for orders of 30 euros or more.",
            "Deliver orders from 30 euros for free",
            (
                _edit("delivery.py", "return FEE", "return 0 if order_cents >= 3000 else FEE"),
                _add_test("delivery", "a_large_order_is_free", "assertEqual(delivery.fee(3000), 0)"),
            ),
        ),
    ),
)
