"""Quiet hours: which pushes are held back, their queue, and the digest that summarises them afterwards.

Held pushes are sent as one digest when the hours end, because a pause in delivery must be temporary and visible to the
user (NFA-01). The settings can let pushes about blocked agents through.

The queue is a file, so it survives restarts. Hooks, `notifyd` and the engine all append to it. The first process to
find that quiet hours are over sends the digest under a lock, and clears the queue only once the server has accepted it.
A push that cannot be queued is sent at once rather than lost.
"""

import os
import time
from collections.abc import Callable, Iterator, Mapping, Sequence
from contextlib import contextmanager, suppress

from sot_tui.base import config, jsonline, paths
from sot_tui.base.clock import wait_until
from sot_tui.base.config import Config
from sot_tui.base.plurals import pluralize
from sot_tui.base.records import Record
from sot_tui.notify import decision_log, text
from sot_tui.notify.decide import BLOCKED, DONE, INFO, PushNotification
from sot_tui.notify.decision_log import PushSendResult
lazy from sot_tui.base.json_values import decode_stored, encode_value
lazy from sot_tui.comm.home import CommHome
lazy from sot_tui.notify import engine_pushes

DIGEST_LINES = 12
"""A digest lists this many of the newest pushes, and only counts the rest."""
LINE_BYTES = 120
"""The size limit of each digest line, which keeps a digest well under ntfy's 4096 bytes."""

_URGENCY_ORDER = (BLOCKED, DONE, INFO)
FILE_NAME = "held-pushes.jsonl"
"""The queue's file name in the state folder. It has one JSON object per line."""
FILE_BYTES = 1 << 22
"""Once the queue is this large, further pushes are sent. A large fleet uses about 1% of it in a night."""
WAIT_SECS = 2.0
"""How long to wait for the queue's lock while another process sends the digest."""
RELEASE_SECS = 15.0
"""How often the notify server checks whether quiet hours are over."""


class QuietHours(Record):
    """The user's quiet hours, in minutes since midnight."""

    start: int
    end: int
    """Exclusive. If it is less than `start`, the period ends on the next day."""
    blocked_passes: bool
    """Whether pushes about a blocked agent are still sent."""


def read_quiet_hours(settings: Config) -> QuietHours | None:
    """Return the quiet hours from the settings, or None if there are none."""
    span = settings.get_time_range("quiet_hours")
    return QuietHours(*span, settings.get_bool("quiet_blocked")) if span else None


def is_quiet_time(hours: QuietHours | None, minute: int) -> bool:
    """Return whether a minute of the day is within quiet hours. The start is inclusive and the end exclusive."""
    if hours is None:
        return False
    if hours.start < hours.end:
        return hours.start <= minute < hours.end
    return minute >= hours.start or minute < hours.end  # the period crosses midnight


def should_hold_for_quiet_hours(hours: QuietHours | None, urgency: str, minute: int) -> bool:
    """Return whether quiet hours hold back a push of this urgency at this minute of the day."""
    passes = hours is not None and hours.blocked_passes and urgency == BLOCKED
    return is_quiet_time(hours, minute) and not passes


def to_minutes_since_local_midnight(seconds: float) -> int:
    """Convert a Unix time to minutes since local midnight."""
    local = time.localtime(seconds)
    return local.tm_hour * 60 + local.tm_min


def format_quiet_hours(hours: QuietHours) -> str:
    """Format quiet hours as `HH:MM-HH:MM`."""
    return "-".join(f"{minute // 60:02}:{minute % 60:02}" for minute in (hours.start, hours.end))


def build_digest_of_held_pushes(held: Sequence[PushNotification], host: str, reason: str = "") -> PushNotification:
    """Summarise the held pushes in one notification, with the highest urgency among them."""
    lines = [text.truncate_end(f"{push.title}: {push.body}", LINE_BYTES) for push in held[-DIGEST_LINES:]]
    omitted = len(held) - len(lines)
    if omitted:
        lines.insert(0, f"and {omitted} before these")
    urgency = next((level for level in _URGENCY_ORDER if any(push.urgency == level for push in held)), INFO)
    count = pluralize(len(held), "notification")
    return PushNotification(f"{count} held back {reason or 'in quiet hours'} · {host}", "\n".join(lines), urgency)


class DigestSendResult(Record):
    """The result of sending a digest of held pushes."""

    push_count: int
    """How many pushes the digest covers."""
    notice: PushNotification
    delivered: bool


class HeldPushQueue:
    """Holds pushes back during quiet hours and later sends them as a digest. Thread-safe."""

    def __init__(self, home: CommHome, state_dir: str, hours: QuietHours | None, name: str = FILE_NAME) -> None:
        self._home = home
        self._state_dir = state_dir
        self._hours = hours
        self.path = f"{state_dir}/{name}"

    def get_quiet_hours(self) -> QuietHours | None:
        return self._hours

    def is_in_quiet_hours(self) -> bool:
        return is_quiet_time(self.get_quiet_hours(), to_minutes_since_local_midnight(self._home.clock.now()))

    def send_or_hold_push(
        self, post: Callable[[PushNotification], PushSendResult], notice: PushNotification
    ) -> PushSendResult:
        """Send a push through `post`, or queue it for the digest during quiet hours."""
        if self.should_hold(notice.urgency) and self.queue_for_digest(notice):
            return PushSendResult(delivered=False, postponed=decision_log.HELD_BACK)
        return post(notice)

    def should_hold(self, urgency: str) -> bool:
        """Return whether pushes of this urgency are being held back now."""
        return should_hold_for_quiet_hours(
            self.get_quiet_hours(), urgency, to_minutes_since_local_midnight(self._home.clock.now())
        )

    def queue_for_digest(self, notice: PushNotification) -> bool:
        """Queue a push for the digest. Return whether that succeeded."""
        line = jsonline.encode_compact(encode_value(notice)).encode("utf-8", "replace")
        try:
            paths.make_folder(self._home.disk, self._state_dir)
            with self._try_lock(WAIT_SECS) as is_locked:
                return is_locked and self._append_line_to_queue_file(line)
        except OSError:
            return False

    def count_held_pushes(self) -> int | None:
        """Return the number of held pushes, or None if the queue cannot be read."""
        try:
            return len(self._read_held_pushes())
        except OSError:
            return None

    def send_digest(
        self, host: str, send: Callable[[PushNotification], PushSendResult], about: str = ""
    ) -> DigestSendResult | None:
        """Send the held pushes as one digest if quiet hours are over. Return None if nothing is due.

        Raises OSError if the queue cannot be read, rather than treating it as empty.
        """
        if not self._home.disk.exists(self.path) or self.is_in_quiet_hours():
            return None
        with self._try_lock(0.0) as is_locked:
            if not is_locked:  # another process is sending the digest
                return None
            notices = self._read_held_pushes()
            if not notices:
                return None
            reason = "by the server's limit" if about else ""
            digest = build_digest_of_held_pushes(notices, host, reason)
            sent = send(digest)
            # The queue is kept after a failed send, so that a later digest covers the same pushes.
            if sent.delivered:
                self._home.disk.unlink(self.path)
            decision_log.log_engine_push_result(
                self._home, self._state_dir, about or engine_pushes.DIGEST, digest, sent
            )
            return DigestSendResult(len(notices), digest, sent.delivered)

    @contextmanager
    def _try_lock(self, wait_secs: float) -> Iterator[bool]:
        """Lock the queue for the block. Yields False if the lock is not acquired within `wait_secs`."""
        disk = self._home.disk
        with disk.opened(f"{self.path}.lock", os.O_RDWR | os.O_CREAT | os.O_NOFOLLOW) as descriptor:
            yield wait_until(self._home.clock, lambda: disk.try_lock(descriptor), wait_secs)

    def _append_line_to_queue_file(self, line: bytes) -> bool:
        disk = self._home.disk
        with disk.opened(self.path, os.O_RDWR | os.O_APPEND | os.O_CREAT) as descriptor:
            size = disk.size(descriptor)
            if size + len(line) >= FILE_BYTES:
                return False
            # A crash may have left the last line unfinished. End it, so that it does not spoil the new one.
            if size and disk.read_at(descriptor, 1, size - 1) != b"\n":
                line = b"\n" + line
            disk.write(descriptor, line + b"\n")
            disk.flush(descriptor)
        return True

    def _read_held_pushes(self) -> list[PushNotification]:
        """Read the queue, skipping invalid lines, such as one left unfinished by a crash."""
        notices = []
        for line in (self._home.disk.read_if_exists(self.path, FILE_BYTES) or b"").split(b"\n"):
            with suppress(jsonline.StrictJsonError, ValueError):
                notices.append(decode_stored(PushNotification, jsonline.decode_object(line)))
        return notices


class _SettingsReloadingPushQueue(HeldPushQueue):
    """The queue of pushes held during quiet hours. It rereads the hours on each use, so changes apply at once."""

    def __init__(self, home: CommHome, environ: Mapping[str, str], state_dir: str) -> None:
        super().__init__(home, state_dir, None)
        self._environ = environ

    def get_quiet_hours(self) -> QuietHours | None:
        settings = config.load_config(self._environ, self._home.disk)
        # Keep the last known hours if the settings file is unreadable or half written.
        if not settings.unreadable:
            self._hours = read_quiet_hours(settings)
        return self._hours


def open_held_push_queue(home: CommHome, environ: Mapping[str, str], state_dir: str) -> HeldPushQueue:
    """Return the queue of held pushes, following the quiet hours in the user's current settings."""
    return _SettingsReloadingPushQueue(home, environ, state_dir)
