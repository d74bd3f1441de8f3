"""Caches the unread count of each large inbox, so that the next count reads only the appended lines.

An inbox changes only at its end, by an append or a truncation (RT1-04, RT1-05). So a cached count stays valid while
three things are unchanged: the file's identity, the stored cursor, and the last bytes that were counted. The cache is
in memory only. On a miss, everything is counted again.
"""

from sot_tui.base.records import Record
lazy from sot_tui.comm.home import CommHome

TAIL_BYTES = 1 << 16
"""How many bytes before the end of a count are compared. Smaller inboxes are not cached."""
_MAX_ENTRIES = 4096


class CachedUnreadCount(Record):
    """The cached result of counting the unread messages in the first `end` bytes of an inbox.

    `total`, `unread`, `oldest` and `newest` mean the same as in `inbox.UnreadCount`.
    """

    fingerprint: tuple[object, ...] = ()
    end: int = 0
    total: int = 0
    unread: int = 0
    oldest: str = ""
    newest: int = 0


_cache: dict[str, CachedUnreadCount] = {}


def compute_inbox_fingerprint(home: CommHome, descriptor: int, cursor: bytes, end: int) -> tuple[object, ...]:
    """Return a fingerprint of an inbox up to byte `end`, used to check that its cached unread count is still valid.

    The fingerprint is empty for a small inbox, whose count is not cached.
    """
    if end < TAIL_BYTES:
        return ()
    tail = home.disk.read_at(descriptor, TAIL_BYTES, end - TAIL_BYTES)
    return home.disk.fstat(descriptor).st_ino, cursor, hash(tail)


def load_cached_count(home: CommHome, handle: str, descriptor: int, cursor: bytes) -> CachedUnreadCount:
    """Return an inbox's cached unread count, or an empty count if none is cached or the cached one is out of date."""
    count = _cache.get(home.inbox_path(handle), CachedUnreadCount())
    if count.fingerprint == compute_inbox_fingerprint(home, descriptor, cursor, count.end):
        return count
    return CachedUnreadCount()


def store_cached_count(home: CommHome, handle: str, count: CachedUnreadCount) -> None:
    """Cache an inbox's unread count. Does nothing for a small inbox, whose count has an empty fingerprint."""
    if len(_cache) >= _MAX_ENTRIES:
        _cache.clear()
    if count.fingerprint:
        _cache[home.inbox_path(handle)] = count
