"""Named points in the code at which tests can trigger race conditions.

`notify_test_of_race_point("lock.settled")` normally does nothing. A test sets a listener that stops or kills the
process at exactly that point, which reproduces a race without sleeping. Production code never sets a listener and must
not depend on one.
"""

from collections.abc import Callable

_listener: Callable[[str], None] | None = None


def notify_test_of_race_point(point: str) -> None:
    """Tell a test that execution has reached the place named `point`. Does nothing unless a test has set a listener."""
    if _listener is not None:
        _listener(point)


def set_race_point_listener(listener: Callable[[str], None] | None) -> None:
    """Set the function that is called at every race point; None removes it. For tests only."""
    global _listener  # noqa: PLW0603  (the only place that sets it)
    _listener = listener
