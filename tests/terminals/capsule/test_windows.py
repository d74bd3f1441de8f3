"""Of the windows that watch a terminal, only the one that had the last key resizes it."""

import pytest

from tests.support.polling import until

pytestmark = pytest.mark.e2e


@pytest.fixture
def windows(row):
    first = row.start_and_connect("cat")
    return first, row.connect()


def watch(window, name, columns, idle_ms):
    """Ask for a width, and return the one that the terminal then has."""
    window.ask("resize", cols=columns, lines=30, who=name, watching=True, idle_ms=idle_ms)
    return window.ask("status")["cols"]


@pytest.mark.guard
def test_window_with_the_later_key_gets_its_size(windows):
    laptop, desk = windows
    assert watch(laptop, "laptop", 80, 60_000) == 80
    assert watch(desk, "desk", 120, 600_000) == 80
    assert watch(desk, "desk", 120, None) == 80
    assert watch(desk, "desk", 120, 0) == 120
    assert watch(laptop, "laptop", 90, 60_000) == 120
    assert watch(desk, "desk", 130, 5_000) == 130


@pytest.mark.guard
def test_watcher_does_not_resize_while_someone_types(windows):
    laptop, desk = windows
    laptop.ask("focus", has_focus=True)
    laptop.ask("resize", cols=80, lines=30, who="laptop")
    assert watch(desk, "desk", 120, 0) == 80
    laptop.ask("focus", has_focus=False)
    assert watch(desk, "desk", 120, 60_000) == 80
    assert watch(desk, "desk", 120, 0) == 120


def test_window_without_a_key_takes_over_from_one_that_has_closed(windows):
    laptop, desk = windows
    assert watch(laptop, "laptop", 80, 0) == 80
    laptop.close()
    until(lambda: watch(desk, "desk", 120, None) == 120, "the new window has its size")
