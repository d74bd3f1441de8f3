"""A cache for functions of a fleet or one of its mappings. Those cannot be hashed, so `lru_cache` does not apply."""

from collections.abc import Callable
from functools import wraps


def cache_last_result[Snapshot, Result](function: Callable[[Snapshot], Result]) -> Callable[[Snapshot], Result]:
    """Reuse the last result while the function is called with the same immutable object."""
    last: tuple[Snapshot, Result] | None = None

    @wraps(function)
    def cached(snapshot: Snapshot) -> Result:
        nonlocal last
        # The window's thread and the engine's both call this, so the pair is read once and replaced whole.
        pair = last
        if pair is None or pair[0] is not snapshot:
            pair = (snapshot, function(snapshot))
            last = pair
        return pair[1]

    return cached
