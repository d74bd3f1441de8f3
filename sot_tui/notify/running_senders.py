"""Records which ntfy topic each push-sending process uses, to warn the user if one uses an old topic.

A long-running engine or `notifyd` keeps the topic from the environment it was started in. Each writes a private file
with a fingerprint of its topic and the path of its settings file. The fingerprint is a hash, so the address and token
are never stored.
"""

from collections.abc import Mapping
from contextlib import suppress
from enum import Enum
lazy from hashlib import sha256

from sot_tui.base import paths
from sot_tui.base.json_file import JsonFile, stored_as
from sot_tui.base.records import Record
from sot_tui.notify import settings
from sot_tui.notify.settings import PushTarget
lazy from sot_tui.base.json_values import encode_value
lazy from sot_tui.comm.home import CommHome

NOTIFYD = "notifyd"
_ENGINE_FILE = "notifier.json"
_NOTIFYD_FILE = "notifyd.json"
_RECORD_BYTES = 1 << 16


class PushTopicMatch(Enum):
    """Whether a running process pushes to the same ntfy topic as the current environment would.

    The values are the words that `sot-tui info` prints.
    """

    AS_HERE = "as here"
    NOWHERE = "nowhere"
    ELSEWHERE = "elsewhere"
    SOMEWHERE = "somewhere"
    """The process has a topic, but this environment has none."""


class PushSenderProcess(Record):
    """A running engine or `notifyd` that is responsible for sending pushes."""

    pid: int
    what: str
    """`notifyd`, `dashboard` or `daemon`. Untrusted text."""
    sends: PushTopicMatch
    settings: str
    """The path of its settings file; empty if it is the same as ours. Untrusted text."""
    managed: bool
    """Whether a service manager started it."""


class _SenderRecord(Record):
    pid: int
    start: str
    what: str
    mark: str
    settings: str
    managed: bool = False


def resolve_engine_push_topic(home: CommHome, environ: Mapping[str, str], process_kind: str) -> PushTarget | None:
    """Return the ntfy topic that the engine should push to, or None if there is none.

    Also save a hash of the topic, so that status reports can tell if this process uses an outdated one.
    """
    target = settings.read_push_target(home, environ)
    with suppress(OSError):  # the record is only informational
        paths.make_tui_state_folder(home.disk, environ)
        _write_sender_record(home, f"{paths.tui_state_folder(environ)}/{_ENGINE_FILE}", environ, process_kind, target)
    return target


def record_notifyd_push_topic(
    home: CommHome, environ: Mapping[str, str], state_dir: str, target: PushTarget | None
) -> None:
    """Save a hash of the ntfy topic that this notify daemon pushes to, so that an outdated topic can be reported."""
    with suppress(OSError):  # the record is only informational
        _write_sender_record(home, f"{state_dir}/{_NOTIFYD_FILE}", environ, NOTIFYD, target)


def list_running_push_senders(home: CommHome, environ: Mapping[str, str]) -> tuple[PushSenderProcess, ...]:
    """Return the running processes that send pushes, and whether each uses the current topic and settings."""
    files = (
        f"{paths.tui_state_folder(environ)}/{_ENGINE_FILE}",
        f"{settings.notify_state_dir(environ)}/{_NOTIFYD_FILE}",
    )
    our_target = settings.read_push_target(home, environ)
    senders = (_read_sender_record(home, path, environ, our_target) for path in files)
    return tuple(sender for sender in senders if sender is not None)


def _write_sender_record(
    home: CommHome, path: str, environ: Mapping[str, str], process_kind: str, target: PushTarget | None
) -> None:
    pid = home.procs.pid()
    start = home.procs.read_process_start_time(pid) or ""
    # systemd.exec(5) gives the pid that it started, so a child that inherits the variable does not match.
    managed = environ.get("SYSTEMD_EXEC_PID") == str(pid)
    mark = _hash_topic_and_token(target, pid, start)
    record = _SenderRecord(pid, start, process_kind, mark, paths.settings_file(environ), managed)
    file = JsonFile(home.disk, path, _RECORD_BYTES)
    if file.read_or_default(stored_as(_SenderRecord), None) != record:
        file.write(encode_value(record))


def _read_sender_record(
    home: CommHome, path: str, environ: Mapping[str, str], our_target: PushTarget | None
) -> PushSenderProcess | None:
    """Read the file in which an engine or notify daemon recorded its push topic, and describe that process.

    Return None if the file is invalid or the process has exited.
    """
    record = JsonFile(home.disk, path, _RECORD_BYTES).read_or_default(stored_as(_SenderRecord), None)
    # A pid can be reused, so the start time must match too.
    if not record or record.pid <= 0 or home.procs.read_process_start_time(record.pid) != record.start:
        return None
    sends = _compare_sender_topic_with_ours(record.mark, _hash_topic_and_token(our_target, record.pid, record.start))
    settings_file = "" if record.settings == paths.settings_file(environ) else record.settings
    return PushSenderProcess(record.pid, record.what, sends, settings_file, record.managed)


def _compare_sender_topic_with_ours(theirs: str, ours: str) -> PushTopicMatch:
    if theirs == ours:
        return PushTopicMatch.AS_HERE
    if not theirs:
        return PushTopicMatch.NOWHERE
    return PushTopicMatch.ELSEWHERE if ours else PushTopicMatch.SOMEWHERE


def _hash_topic_and_token(target: PushTarget | None, pid: int, start: str) -> str:
    """Hash the ntfy topic and token, salted with the process's id and start time. Return "" without a topic."""
    if target is None:
        return ""
    return sha256("\0".join((str(pid), start, *target)).encode("utf-8", "surrogateescape")).hexdigest()
