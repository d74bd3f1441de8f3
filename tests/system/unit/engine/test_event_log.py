"""The event log: which events are worth a line, in which words; bounded in memory and on the disk."""

import errno
import os
from pathlib import Path

import pytest

from sot_tui.base import log_file, paths
from sot_tui.base.disk import Disk
from sot_tui.base.errors import UnreadableError
from sot_tui.comm.home import CommHome
from sot_tui.engine import event_log
from sot_tui.engine.client import EventLogEntry, EventTopic
from sot_tui.engine.event_log import EventLogBuffer, EventLogLineContent
from sot_tui.engine.fleet_events import (
    EngineRoleDecided,
    FleetEvent,
    FleetFieldsUpdated,
    LogOnlyEvent,
    RegistryLoaded,
    RegistryLoadFailed,
    RegistryLockInspected,
    ServiceFailed,
    ServiceRecovered,
    UnreadCountsUpdated,
    apply_event_to_fleet,
)
from sot_tui.fleet.values.engine import EngineRole
from sot_tui.fleet.values.fleet import Fleet
from sot_tui.fleet.values.mail import InboxSummary, MailCountStatus
from sot_tui.fleet.values.registry import RegistryEntry
from sot_tui.fleet.values.registry_lock import RegistryLockPhase, RegistryLockState
from tests.support.fake_system import MountedDisk

HELD = RegistryLockState(
    RegistryLockPhase.HELD, record="r", holder="box pid 1 start 2", age_s=0.5, verdict="alive: pid 1 runs"
)
FREE = RegistryLockState(RegistryLockPhase.FREE)
VIEWS = EngineRoleDecided(EngineRole.VIEWER, "pid 4 runs it")
UNREAD = RegistryLoadFailed(missing=False, reason="it is empty")
READ = RegistryLoaded(frozendict({"a": RegistryEntry("a")}), 1, 10.0)


def lines(*events: FleetEvent) -> list[EventLogLineContent]:
    """Return what is told while these events come in."""
    fleet = Fleet(home="/comm")
    said = []
    for event in events:
        after = apply_event_to_fleet(fleet, event)
        line = event_log.describe_event(fleet, event, after)
        said += [line] if line else []
        fleet = after
    return said


CASES = [
    pytest.param(
        [LogOnlyEvent(EventTopic.MAIL, "filed -> @b")],
        [EventLogLineContent(EventTopic.MAIL, "filed -> @b")],
        id="what-happened-says-itself",
    ),
    pytest.param(
        [ServiceFailed("watch", "gone; next try in 0.5 s", 1.0), ServiceFailed("watch", "gone; next try in 1 s", 2.0)],
        [
            EventLogLineContent(EventTopic.DUTY, "watch: gone; next try in 0.5 s", succeeded=False),
            EventLogLineContent(EventTopic.DUTY, "watch: gone; next try in 1 s", succeeded=False),
        ],
        id="each-try-of-a-duty",
    ),
    pytest.param(
        [ServiceFailed("watch", "gone", 1.0), ServiceFailed("watch", "gone", 2.0)],
        [EventLogLineContent(EventTopic.DUTY, "watch: gone", succeeded=False)],
        id="the-same-fault-once",
    ),
    pytest.param(
        [ServiceFailed("watch", "gone", 1.0), ServiceRecovered("watch"), ServiceRecovered("watch")],
        [
            EventLogLineContent(EventTopic.DUTY, "watch: gone", succeeded=False),
            EventLogLineContent(EventTopic.DUTY, "watch: it works again"),
        ],
        id="a-duty-that-works-again",
    ),
    pytest.param([ServiceRecovered("look")], [], id="a-duty-that-works"),
    pytest.param([READ, READ], [], id="a-registry-that-is-read"),
    pytest.param(
        [READ, UNREAD, UNREAD, READ],
        [
            EventLogLineContent(EventTopic.REGISTRY, "it could not be read: it is empty", succeeded=False),
            EventLogLineContent(EventTopic.REGISTRY, "it can be read again"),
        ],
        id="an-unreadable-spell",
    ),
    pytest.param([RegistryLockInspected(HELD, 1.0), RegistryLockInspected(FREE, 2.0)], [], id="a-lock-of-a-moment"),
    pytest.param(
        [
            RegistryLockInspected(HELD, 1.0),
            RegistryLockInspected(HELD, 3.5),
            RegistryLockInspected(HELD, 9.0),
            RegistryLockInspected(FREE, 10.0),
        ],
        [
            EventLogLineContent(
                EventTopic.LOCK,
                "the registry lock is held for 2s by box pid 1 start 2: alive: pid 1 runs",
                succeeded=False,
            ),
            EventLogLineContent(EventTopic.LOCK, "the registry lock that was held by box pid 1 start 2 is free again"),
        ],
        id="a-wedged-lock",
    ),
    pytest.param(
        [
            RegistryLockInspected(HELD, 1.0),
            RegistryLockInspected(HELD, 3.5),
            RegistryLockInspected(HELD.replace(record="s", holder="x pid 3"), 4.0),
        ],
        [
            EventLogLineContent(
                EventTopic.LOCK,
                "the registry lock is held for 2s by box pid 1 start 2: alive: pid 1 runs",
                succeeded=False,
            ),
            EventLogLineContent(
                EventTopic.LOCK,
                "the registry lock that was held by box pid 1 start 2 is held by x pid 3 now",
            ),
        ],
        id="a-lock-that-changes-hands",
    ),
    pytest.param(
        [VIEWS, FleetFieldsUpdated({"operator": "me"}), VIEWS, EngineRoleDecided(EngineRole.HOST)],
        [
            EventLogLineContent(EventTopic.ENGINE, "pid 4 runs it"),
            EventLogLineContent(EventTopic.ENGINE, "started, watching /comm"),
        ],
        id="a-viewer-that-takes-over",
    ),
    pytest.param(
        [
            UnreadCountsUpdated({"a": InboxSummary(MailCountStatus.COUNTED, 3)}),
            FleetFieldsUpdated({"event_count": 4, "snoozes": {}}),
        ],
        [],
        id="what-the-nav-shows-anyway",
    ),
]


@pytest.mark.parametrize(("events", "said"), CASES)
def test_line_for_an_event_says_what_was_done_or_decided(
    events: list[FleetEvent], said: list[EventLogLineContent]
) -> None:
    assert lines(*events) == said


def test_full_buffer_keeps_the_newest_lines_and_keeps_counting() -> None:
    book = EventLogBuffer()
    for number in range(event_log.MEMORY_LINES + 5):
        book.add(EventLogLineContent(EventTopic.MAIL, f"line {number}"), 1.0)
    assert book.last_number == event_log.MEMORY_LINES + 5
    assert len(book.get_lines_after(0)) == len(book.get_unwritten_lines()) == event_log.MEMORY_LINES
    assert book.get_lines_after(book.last_number - 2) == (
        EventLogEntry(book.last_number - 1, 1.0, EventTopic.MAIL, f"line {book.last_number - 2}"),
        EventLogEntry(book.last_number, 1.0, EventTopic.MAIL, f"line {book.last_number - 1}"),
    )
    book.mark_lines_written_to_file(book.last_number - 1)
    assert [line.number for line in book.get_unwritten_lines()] == [book.last_number]
    assert len(book.get_lines_after(0)) == event_log.MEMORY_LINES


@pytest.fixture
def home(comm_home: Path) -> CommHome:
    return CommHome(str(comm_home))


def line(text: str) -> EventLogEntry:
    return EventLogEntry(1, 1_780_000_000.0, EventTopic.DUTY, text, succeeded=False)


def read(more: str = "") -> str:
    with open(paths.events_log_path(os.environ) + more, encoding="utf-8") as file:
        return file.read()


def test_each_line_in_the_file_has_time_kind_and_text_and_no_control_characters(home: CommHome) -> None:
    event_log.append_to_event_log(home, os.environ, [line("watch: gone")])
    event_log.append_to_event_log(home, os.environ, [line("\x1b]2;x\x07 two\nlines")])
    assert read() == "2026-05-28T20:26:40Z duty watch: gone\n2026-05-28T20:26:40Z duty ␛]2;x␇ two␊lines\n"
    assert os.stat(paths.events_log_path(os.environ)).st_mode & 0o777 == 0o600
    assert not home.path.startswith(paths.daemon_state_folder(os.environ))


def test_file_is_rotated_once_at_its_size_limit(home: CommHome) -> None:
    event_log.append_to_event_log(home, os.environ, [line("first")])
    half = line("x" * 1990)
    many = [half] * (log_file.FILE_BYTES // 2100)
    for _ in range(3):
        event_log.append_to_event_log(home, os.environ, many)
        assert os.path.getsize(paths.events_log_path(os.environ)) <= log_file.FILE_BYTES
    assert sorted(os.listdir(paths.tui_state_folder(os.environ))) == ["events.log", "events.log.1"]
    assert "first" not in read() + read(".1")
    assert os.stat(paths.events_log_path(os.environ) + ".1").st_mode & 0o777 == 0o600


@pytest.mark.parametrize("step", ["open", "write", "rename"])
def test_failed_step_of_writing_the_file_is_reported(home: CommHome, step: str) -> None:
    class Failing(MountedDisk):
        def __getattribute__(self, name: str) -> object:
            return self.fail if name == step else super().__getattribute__(name)

        def fail(self, *words: object) -> None:
            raise OSError(28, f"No space left on device {len(words)}")

    if step == "rename":
        event_log.append_to_event_log(home, os.environ, [line("x" * 1990)] * (log_file.FILE_BYTES // 2100))
    with pytest.raises(UnreadableError, match="could not be written: No space left on device"):
        event_log.append_to_event_log(
            home.replace(disk=Failing()), os.environ, [line("x" * 1990)] * (log_file.FILE_BYTES // 2100)
        )


def test_log_is_rotated_on_a_mount_without_locks(tmp_path) -> None:
    class WithoutLocks(Disk):
        def lock(self, *_: int) -> None:
            raise OSError(errno.ENOLCK, "No locks available")

    log = tmp_path / "events.log"
    log.write_text("old\n")
    log_file.append_with_rotation(WithoutLocks(), str(log), b"new\n", limit=5)
    assert log.read_text() == "new\n"
    assert (tmp_path / "events.log.1").read_text() == "old\n"
