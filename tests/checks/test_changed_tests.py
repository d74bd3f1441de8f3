"""The base's tests, run on work that changes tests or their settings, with real pytest."""

import sys

import pytest

from sot_tui.fleet.checks.wording import check_as_json, describe_check
from sot_tui.work.checks.output import list_failed_tests

CART = "def total(prices):\n    return sum(prices)\n"
BROKEN = CART.replace("(prices)\n", "(prices[1:])\n")
TESTS = "from cart import total\n\n\ndef test_none():\n    assert total([]) == 0\n\n\ndef test_two():\n    assert total([2, 3]) == 5\n"  # noqa: E501
HOOK = "def pytest_collection_modifyitems(items):\n    del items[1:]\n"


@pytest.fixture
def cart(project, shop):
    project.save(project.work, {"cart.py": CART, "test_cart.py": TESTS})
    shop.use(check=f"PYTEST_DISABLE_PLUGIN_AUTOLOAD=1 {sys.executable} -m pytest -q")
    return shop


@pytest.mark.parametrize(
    ("name", "text"),
    [
        ("test_cart.py", TESTS.replace("== 5", "== 3")),
        ("test_cart.py", TESTS.replace("test_two():\n", "test_two():\n    return\n")),
        ("conftest.py", HOOK),
        ("setup.cfg", "[tool:pytest]\npython_functions = test_n\n"),
    ],
    ids=["expectation", "early return", "added hook", "added setting"],
)
def test_pass_when_the_bases_tests_fail_on_it_then_they_are_named(cart, name, text):
    cart.add("a", {"cart.py": BROKEN, name: text})
    check = cart.check("a").check
    assert (describe_check(check), check.changed_tests, check.needs_a_look) == (
        "passed · 1 test changed",
        (name,),
        True,
    )
    assert check_as_json(check)["base_tests"]["failed"] == ["test_cart.py::test_two"]


@pytest.mark.guard
def test_changed_test_when_its_old_version_still_passes_then_it_needs_no_look(cart):
    cart.add("a", {"test_cart.py": TESTS.replace("[2, 3]", "[1, 4]")})
    check = cart.check("a").check
    assert (describe_check(check), check.needs_a_look) == ("passed · tests changed", False)


def test_work_that_adds_tests_and_extends_an_import_gets_no_warning(cart):
    tests = TESTS.replace("import total", "import (\n    TAX,\n    total,\n)") + "\n\ndef test_tax():\n    assert TAX\n"
    cart.add("a", {"cart.py": f"{CART}TAX = 2\n", "test_cart.py": tests, "test_more.py": ""})
    assert describe_check(cart.check("a").check) == "check passed"


@pytest.mark.parametrize(
    ("line", "name"),
    [
        ("FAILED tests/test_a.py::test_b[x y] - assert 1 == 2", "tests/test_a.py::test_b[x y]"),
        ("FAIL: test_b (a.T.test_b)", "test_b (a.T.test_b)"),
        ("    --- FAIL: TestTax/half (0.00s)", "TestTax/half"),
        ("test tax::half ... FAILED", "tax::half"),
        ("not ok 2 - rounds up", "rounds up"),
        (" FAIL  a.test.ts > tax > rounds", "a.test.ts > tax > rounds"),
        ("✖ rounds up (1.2ms)", "rounds up"),
    ],
)
def test_failed_test_is_named_once(line, name):
    assert list_failed_tests(["1 failed", line, line]) == [name]
