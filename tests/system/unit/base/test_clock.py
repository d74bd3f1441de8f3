"""Stamps: written, read back, and told from what only looks like one."""

import math

import pytest
from hypothesis import given, strategies as st

from sot_tui.base import clock
from sot_tui.base.errors import UsageError
from tests.support.fake_system import JumpingClock

NEWEST = 253_402_300_799
"""The last second of the year 9999: what four digits can say."""


@given(st.floats(0, NEWEST))
@pytest.mark.slow
def test_stamp_reads_back_rounded_down_to_the_second(seconds: float) -> None:
    assert clock.parse_timestamp(clock.format_timestamp(seconds)) == math.floor(seconds)


def test_stamp_before_the_epoch_is_also_rounded_down() -> None:
    assert clock.format_timestamp(-0.5) == "1969-12-31T23:59:59Z"


SHAPES = [
    ("2026-05-29T18:04:00Z", True, True),
    ("2026-99-29T18:04:00Z", True, False),
    ("0000-01-01T00:00:00Z", True, False),
    ("0001-01-01T00:00:00Z", True, True),
    ("2026-12-31T23:59:60Z", True, True),  # a leap second
    ("2026-05-29T18:04:61Z", True, False),
    ("2026-05-29T18:60:00Z", True, False),
    ("2026-05-29T24:00:00Z", True, False),
    ("2026-05-29T18:04:00", False, False),
    ("2026-05-29 18:04:00Z", False, False),
    ("2026-05-29T18:04:0٣Z", False, False),
    ("2026-05-29T18:04:00Z ", False, False),
    ("", False, False),
]


@pytest.mark.parametrize(("text", "shaped", "dated"), SHAPES)
def test_stamp_format_and_valid_date_are_checked_separately(text: str, *, shaped: bool, dated: bool) -> None:
    for _ in range(2):  # what is kept of the first look says the same at the second
        assert clock.has_timestamp_format(text) is shaped
        assert (clock.parse_timestamp(text) is not None) is dated


@pytest.mark.parametrize("odd", [None, 20, ["2026-05-29T18:04:00Z"], {}, b"2026-05-29T18:04:00Z"])
def test_anything_else_is_not_a_stamp(odd: object) -> None:
    assert not clock.has_timestamp_format(odd)
    assert clock.parse_timestamp(odd) is None


def test_long_text_is_not_cached() -> None:
    """A registry may hold anything; what is kept of it is bounded in bytes too."""
    before = clock._parse_timestamp_cached.cache_info().currsize
    assert clock.parse_timestamp("2" * 10_000_000) is None
    assert not clock.has_timestamp_format("2" * 10_000_000)
    assert before == (clock._parse_timestamp_cached.cache_info().currsize)


@pytest.mark.parametrize(
    ("seconds", "text"),
    [(-9, "0s"), (59.9, "59s"), (60, "1m"), (3599, "59m"), (3600, "1h"), (86_399, "23h"), (86_400, "1d")],
)
def test_age_is_shown_in_the_largest_unit_that_it_reaches(seconds: float, text: str) -> None:
    assert clock.format_age(seconds) == text


def test_seconds_variable_accepts_a_day_and_one_more_is_a_usage_error() -> None:
    assert clock.read_env_seconds({"X": "86400"}, "X", 1.0) == clock.MAX_ENV_SECS
    with pytest.raises(UsageError, match="X is not a number of seconds from 0 to 86400"):
        clock.read_env_seconds({"X": "86400.1"}, "X", 1.0)


def test_sleep_lasts_the_requested_time() -> None:
    ours = clock.SystemClock()
    began = ours.monotonic()
    ours.sleep(0.02)
    assert ours.monotonic() - began >= 0.02


@pytest.mark.guard
@pytest.mark.parametrize("timestamp", [0, -1, 1e30])
def test_unknown_or_out_of_range_time_shows_no_date(timestamp):
    assert not clock.format_time(timestamp)


def test_wait_returns_the_first_true_result() -> None:
    jumping = JumpingClock()
    results = iter(["", "", "ready"])
    assert clock.wait_until(jumping, lambda: next(results), 10, 1) == "ready"
    assert jumping.slept == [1, 1]


@pytest.mark.parametrize("secs", [0, 3])
def test_wait_probes_once_more_at_its_deadline(secs: int) -> None:
    jumping = JumpingClock()
    probed_after = []
    assert not clock.wait_until(jumping, lambda: probed_after.append(sum(jumping.slept)), secs, 1)
    assert probed_after == list(range(secs + 1))
