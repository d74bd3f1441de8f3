"""Numbers the events that the daemon broadcasts, and keeps the latest ones for clients that reconnect."""

from collections import deque
from collections.abc import Mapping

from sot_tui.client import rpc

REPLAY_EVENTS = 256
"""How many recent events are kept to replay to a client that reconnects."""
REPLAY_BYTES = 2 << 20
"""The maximum total size of the events kept for replay."""


class EventReplayBuffer:
    """The most recent broadcast events, as encoded frames."""

    def __init__(self) -> None:
        self.revision = 0
        """The number of the latest event."""
        self._frames: deque[tuple[int, bytes]] = deque()
        self._total_bytes = 0

    def add_event(self, op: str, payload: Mapping[str, object]) -> bytes:
        """Give an event the next sequence number, store it for replay, and return it encoded for sending."""
        self.revision += 1
        data = rpc.encode_frame(0, "evt", op, payload, self.revision)
        self._frames.append((self.revision, data))
        self._total_bytes += len(data)
        while self._frames and (len(self._frames) > REPLAY_EVENTS or self._total_bytes > REPLAY_BYTES):
            self._total_bytes -= len(self._frames.popleft()[1])
        return data

    def list_events_after(self, last_seen_revision: int) -> list[bytes] | None:
        """Return the encoded events that follow a sequence number, or None if some of them were already discarded."""
        missed = [data for revision, data in self._frames if revision > last_seen_revision]
        return missed if len(missed) == self.revision - last_seen_revision else None
