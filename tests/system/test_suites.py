"""The table that chooses the suite of each test."""

import pytest

from tests.support.suites import ENTRIES, ROOT, choose_suite, has_only_slow_tests, may_have_slow_tests


def test_every_entry_of_the_table_exists():
    """Otherwise a renamed journey would silently drop out of `make test`."""
    for entry in ENTRIES:
        path, _, name = entry.partition("::")
        assert (ROOT / path).exists(), entry
        assert not name or f"def {name}(" in (ROOT / path).read_text(encoding="utf-8"), entry


@pytest.mark.parametrize(
    ("test_id", "markers", "expected"),
    [
        ("big/deep/a.py::one", set(), "slow"),
        ("big/small.py::one", {"e2e"}, "quick"),
        ("big/small.py::long[a/b::c]", set(), "slow"),
        ("bigger/a.py::one", set(), "quick"),
        ("bigger/a.py::one", {"e2e"}, "slow"),
        ("bigger/a.py::one", {"stress"}, "hunt"),
        ("big/rare.py::one", set(), "hunt"),
        ("big/rare.py::one", {"guard"}, "quick"),
        ("big/rare.py::one", {"root"}, "hunt"),
        ("big/small.py::one", {"guard", "root"}, "slow"),
    ],
)
def test_most_specific_of_overlapping_entries_decides(test_id, markers, expected):
    entries = {"big": "slow", "big/small.py": "quick", "big/small.py::long": "slow", "big/rare.py": "hunt"}
    assert choose_suite(test_id, markers, entries) == expected


def test_file_with_a_journey_or_a_guard_is_collected():
    names = ("merges/test_day_terminal.py", "checks/test_what_is_checked.py", "merges/test_merge_model.py")
    assert [has_only_slow_tests(ROOT / "tests" / name) for name in names] == [False, False, True]


@pytest.mark.parametrize(
    ("name", "expected"),
    [
        ("merges/test_merge_model.py", True),  # by the table
        ("servers/test_landing.py", True),  # by a mark
        ("system/e2e/test_demo_readme.py", True),  # by the entry of one test
        ("system/test_docs.py", False),
        ("system/e2e/test_hostile_matrix.py", False),  # only the hunt runs it
    ],
)
def test_slow_stage_imports_only_files_that_may_have_a_slow_test(name, expected):
    assert may_have_slow_tests(ROOT / "tests" / name) == expected
