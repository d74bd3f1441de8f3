"""Which files belong to the check, and the base's tests, run with real pytest on work that changes them."""

from contextlib import nullcontext
from types import SimpleNamespace

import pytest

from sot_tui.base.errors import RefusedError
from sot_tui.fleet.checks.wording import check_as_json, describe_check, explain_check, needs_a_look
from sot_tui.git.checks import changed_tests, hunks
from sot_tui.git.checks.changed_tests import CheckFiles
from sot_tui.git.checks.output import list_failed_tests
from sot_tui.git.checks.results import CheckState
from tests.checks.workshop import make_plan
from tests.planned.stand_ins import commit, git, make_repository
from tests.support.programs import QUOTED_PYTHON

CART = "def total(prices):\n    return sum(prices)\n"
BROKEN = CART.replace("(prices)\n", "(prices[1:])\n")
TESTS = "from cart import total\n\n\ndef test_none():\n    assert total([]) == 0\n\n\ndef test_two():\n    assert total([2, 3]) == 5\n"  # noqa: E501
HOOK = "def pytest_collection_modifyitems(items):\n    del items[1:]\n"


@pytest.fixture
def cart(project, shop):
    project.save(project.work, {"cart.py": CART, "test_cart.py": TESTS})
    shop.use(check=f"PYTEST_DISABLE_PLUGIN_AUTOLOAD=1 {QUOTED_PYTHON} -m pytest -q")
    return shop


@pytest.mark.parametrize(
    ("name", "text"),
    [
        ("test_cart.py", TESTS.replace("== 5", "== 3")),
        pytest.param(
            "test_cart.py", TESTS.replace("test_two():\n", "test_two():\n    return\n"), marks=pytest.mark.stress
        ),
        pytest.param("test_cart.py", f"{TESTS}\n\ndef test_two():\n    pass\n", marks=pytest.mark.stress),
        ("conftest.py", HOOK),
        pytest.param("setup.cfg", "[tool:pytest]\npython_functions = test_n\n", marks=pytest.mark.stress),
    ],
    ids=["expectation", "early return", "added test of the same name", "added hook", "added setting"],
)
def test_pass_names_the_tests_of_the_base_that_fail_on_the_work(cart, name, text):
    cart.add("a", {"cart.py": BROKEN, name: text})
    check = cart.check("a").check
    assert (describe_check(check), check.changed_tests, needs_a_look(check)) == (
        "passed · 1 test changed",
        (name,),
        True,
    )
    assert check_as_json(check, None)["base_tests"]["failed"] == ["test_cart.py::test_two"]
    assert explain_check(check) == f"The original tests fail on this work: test_cart.py::test_two. Changed {name}"


@pytest.mark.guard
@pytest.mark.parametrize(
    "tests",
    [TESTS.replace("[2, 3]", "[1, 4]"), f"{TESTS}\n\ndef test_one():\n    assert total([1])\n"],
    ids=["edit", "more"],
)
def test_changed_test_gives_no_warning_if_its_old_version_still_passes(cart, tests):
    cart.add("a", {"test_cart.py": tests})
    check = cart.check("a").check
    assert (describe_check(check), needs_a_look(check)) == ("check passed", False)
    assert explain_check(check) == "Changed test_cart.py; the original tests still pass"


CRATE = """\
pub fn total(a: i32, b: i32) -> i32 {
    a + b
}

#[cfg(test)]
#[allow(unused)]
mod tests {
    #[test]
    fn two() {
        assert_eq!(super::total(2, 3), 5);
    }
}
"""


@pytest.mark.parametrize(
    ("edits", "changed", "is_doubtful"),
    [
        ({"a + b": "b", "5);": "3);"}, ("lib.rs",), True),
        ({"a + b": "b + a", "(2, 3)": "(1, 4)"}, ("lib.rs",), False),
        ({"a + b": "b + a"}, (), False),
    ],
    ids=["expectation", "harmless edit", "only code"],
)
def test_tests_inside_a_rust_file_are_tried_as_the_base_has_them(project, shop, edits, changed, is_doubtful):
    project.save(project.work, {"lib.rs": CRATE})
    # This stands for a compiler: a `total` that drops `a` gives 3, and any other gives 5.
    shop.use(check="if grep -qx '    b' lib.rs; then grep -q '), 3);' lib.rs; else grep -q '), 5);' lib.rs; fi")
    text = CRATE
    for old, new in edits.items():
        text = text.replace(old, new)
    shop.add("a", {"lib.rs": text})
    check = shop.check("a").check
    assert check.state is CheckState.PASSED
    assert check.changed_tests == changed
    assert needs_a_look(check) is is_doubtful


def test_work_that_only_adds_a_test_file_runs_the_tests_once(cart):
    cart.add("a", {"test_more.py": ""})
    check = cart.check("a").check
    assert (describe_check(check), check.changed_tests, check.evidence.base_tests) == ("check passed", (), None)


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


@pytest.mark.guard
def test_every_way_to_weaken_the_check_is_named_and_undone_for_the_bases_tests(tmp_path, context, monkeypatch):
    def run_tests(_plan, _tree, swapped):
        undone.append(git(top, "diff", "--name-only", "HEAD", swapped).split())
        return SimpleNamespace(failure=failures.pop(), lines=["FAILED test_a.py::test_\x1b"], has_no_tests=False)

    names = ("package.json", "pytest.ini", "test_a.py", "test_b.py", "verify", "Cargo.toml", "test_c.py")
    before = dict.fromkeys(names, "import a, b\n")
    added = {"package.json": '"test": "true"\n', "test_a.py": "@skip\n"}
    top = make_repository(tmp_path / "shop", before)
    undone = []
    failures = ["", "exit 1"]
    commit(top, {name: before[name] + added.get(name, "more\n") for name in names} | {"test_b.py": "import a\n"})
    changed = changed_tests.find_changed_tests(str(top), "./verify", "HEAD~", "HEAD")
    assert set(changed) == set(names) - {"Cargo.toml"}
    monkeypatch.setattr(changed_tests, "Workbench", lambda _: nullcontext(SimpleNamespace(run_tests=run_tests)))
    failed, passed = (changed_tests.run_base_tests(context, make_plan(top)) for _ in range(2))
    assert (failed.names, failed.failure, passed.failure) == (("test_a.py::test_␛",), "FAILED test_a.py::test_␛", "")
    assert undone[0] == list(changed)
    with pytest.raises(RefusedError):
        hunks.read_edit(str(top), SimpleNamespace(name="a", old_mode="100644", old_id="1" * 40, mode="000000", id=""))


@pytest.mark.parametrize(
    "command",
    [
        "bash tools/ci.sh",
        "ruff check && sh tools/ci.sh",
        "python3 tools/ci.sh",
        "uv run python tools/ci.sh",
        "sh -e tools/ci.sh",
        "/bin/bash -euo pipefail 'tools/ci.sh'",
        "bash -lc './tools/ci.sh --all'",
        "python -u -W error tools/ci.sh",
        "uv run --frozen tools/ci.sh",
        "CI=1 TZ='Etc/GMT 0' ./tools/ci.sh",
        "env CI=1 timeout 10m tools/ci.sh",
        "cd . && . tools/ci.sh",
    ],
)
@pytest.mark.guard
def test_script_that_the_check_runs_is_part_of_the_check(command):
    assert CheckFiles(command).is_setting("tools/ci.sh")


@pytest.mark.guard
def test_makefile_is_part_of_the_check_even_if_a_variable_precedes_make():
    assert CheckFiles("CI=1 make test").is_setting("Makefile")


@pytest.mark.parametrize(
    "command", ["bash -n app", "ruby -c app", "node --check app", "node --test app", "ruff check . app", "mypy app"]
)
@pytest.mark.guard
def test_file_that_the_check_only_reads_counts_as_checked_code(command):
    assert "app" not in CheckFiles(command)
