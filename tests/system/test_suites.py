"""The table that chooses the tests of `make test`."""

import pytest

from tests.support.suites import ENTRIES, ROOT, has_only_slow_tests, is_slow


def test_every_entry_of_the_table_exists():
    """Otherwise a renamed journey would silently drop out of `make test`."""
    for entry in ENTRIES:
        path, _, name = entry.partition("::")
        assert (ROOT / path).exists(), entry
        assert not name or f"def {name}(" in (ROOT / path).read_text(encoding="utf-8"), entry


@pytest.mark.parametrize(
    ("test_id", "markers", "expected"),
    [
        ("big/deep/a.py::one", set(), True),
        ("big/small.py::one", {"e2e"}, False),
        ("big/small.py::long[a/b::c]", set(), True),
        ("bigger/a.py::one", set(), False),
        ("bigger/a.py::one", {"e2e"}, True),
        ("bigger/a.py::one", {"stress"}, True),
    ],
)
def test_most_specific_of_overlapping_entries_decides(test_id, markers, expected):
    assert is_slow(test_id, markers, {"big": True, "big/small.py": False, "big/small.py::long": True}) is expected


def test_file_with_a_journey_or_a_guard_is_collected():
    names = ("merging/test_day_terminal.py", "checks/test_what_is_checked.py", "merging/test_merge_model.py")
    assert [has_only_slow_tests(ROOT / "tests" / name) for name in names] == [False, False, True]
