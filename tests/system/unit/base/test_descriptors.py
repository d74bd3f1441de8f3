"""What a function opened it has closed, whatever came of it: a daemon does the same thousands of times a day."""

import errno
import os
from collections.abc import Callable
from pathlib import Path

import pytest

from sot_tui.base.disk import Disk
from sot_tui.client import daemon_lock
from sot_tui.comm import frames, inbox, inbox_pages, registry, scratch
from sot_tui.comm.home import CommHome
from sot_tui.comm.inbox import InboxReadFailed, MessagesAppended, UnreadCount, UnreadMessageBatch
from sot_tui.fleet import snoozes
from sot_tui.fleet.values.attention import AgentStateWhenSnoozed
from sot_tui.hooks import settings as hook_settings, turn_report
from sot_tui.identity import session_identity
from sot_tui.setup import scripts
from tests.support.fake_system import MountedDisk
from tests.support.mailbox import TS, mail_home
from tests.support.process_resources import list_open_files_below

pytestmark = pytest.mark.skipif(not os.path.isdir("/proc/self/fd"), reason="only Linux names what is open")

LINE = frames.encode_frame("b", "a", "beta", "hello", TS)


class Torn(MountedDisk):
    """A disk from which no inbox can be read, though each can be opened."""

    def read_at(self, descriptor: int, count: int, offset: int) -> bytes:
        if os.readlink(f"/proc/self/fd/{descriptor}").endswith(".jsonl"):
            raise OSError(errno.EIO, "Input/output error")
        return super().read_at(descriptor, count, offset)


class TornLater(Torn):
    """One from which an inbox can be read once, which finds the places, and then no more."""

    reads = 0

    def read_at(self, descriptor: int, count: int, offset: int) -> bytes:
        self.reads += 1
        return (
            super().read_at(descriptor, count, offset)
            if self.reads > 1
            else Disk.read_at(self, descriptor, count, offset)
        )


class Lockless(MountedDisk):
    """A disk without locks."""

    def lock(self, descriptor: int, operation: int) -> None:
        raise OSError(errno.ENOLCK, f"No locks available for {descriptor} {operation}")


def filed(home: CommHome) -> None:
    assert inbox.append_lines(home, "a", LINE) == MessagesAppended(0)


def polled(home: CommHome) -> None:
    batch = inbox.read_unread_batch(home, "a")
    assert isinstance(batch, UnreadMessageBatch)
    inbox.save_read_position(home, "a", UnreadMessageBatch([LINE[:-1]]))


def counted(home: CommHome) -> None:
    assert isinstance(inbox.count_unread(home, "a"), UnreadCount)
    assert isinstance(inbox.count_unread(home, "a", limit=1), UnreadCount)
    assert inbox.count_unread(home, "nobody") == UnreadCount(0)


def not_read(home: CommHome) -> None:
    torn = home.replace(disk=Torn())
    assert inbox.read_unread_batch(torn, "a") == InboxReadFailed("Input/output error")
    assert inbox.count_unread(torn, "a") == InboxReadFailed("Input/output error")
    assert inbox.count_unread(home.replace(disk=TornLater()), "a") == InboxReadFailed("Input/output error")


def engine(home: CommHome) -> None:
    held = daemon_lock.try_acquire_daemon_lock(home, os.environ)
    assert isinstance(held, daemon_lock.HeldDaemonLock)
    assert isinstance(daemon_lock.try_acquire_daemon_lock(home, os.environ), daemon_lock.DaemonLockHolder)
    assert daemon_lock.read_last_lock_holder(home, os.environ).pid
    daemon_lock.release_daemon_lock(home, held)
    refused = daemon_lock.try_acquire_daemon_lock(home.replace(disk=Lockless()), os.environ)
    assert isinstance(refused, daemon_lock.DaemonLockUnavailable)


def slot(home: CommHome) -> None:
    path = f"{home.session_identity_files_folder}/x.txt"
    session_identity.write_self_file(home, path, "h", session_identity.build_project_for_folder("/p"))
    assert session_identity.read_self_file_handle(home, path) == "h"


def settings(home: CommHome) -> None:
    path = f"{home.path}/settings.json"
    home.disk.write_new_file(path, b'{"a":1}')
    assert isinstance(
        hook_settings.edit_settings(home, path, lambda said: {**said, "b": 2}), hook_settings.SettingsFileRewritten
    )
    home.disk.unlink(path)


def looked_into(home: CommHome) -> None:
    assert isinstance(inbox_pages.read_inbox_page_without_marking_read(home, "a", 1), inbox_pages.InboxPage)
    assert isinstance(inbox_pages.read_inbox_page_without_marking_read(home, "a", 1, 2), inbox_pages.InboxPage)
    assert isinstance(inbox_pages.search_inbox_backwards(home, "a", None, 10, bool), inbox_pages.InboxSearchMatches)
    torn = home.replace(disk=Torn())
    assert inbox_pages.read_inbox_page_without_marking_read(torn, "a", 1) == InboxReadFailed("Input/output error")
    assert inbox_pages.search_inbox_backwards(torn, "a", None, 10, bool) == InboxReadFailed("Input/output error")


def stamped(home: CommHome) -> None:
    home.disk.write_new_file(home.registry_path, b'{"agents": {"h": {}}}')
    assert isinstance(registry.update_last_seen(home, "h"), registry.RegistryWriteSucceeded)
    home.disk.unlink(home.registry_path)


def small_files(home: CommHome) -> None:
    assert scratch.write_file(home, "x", "1")
    assert scratch.read_file(home, "x") == "1"
    assert snoozes.write_snoozes(home, os.environ, {"h": AgentStateWhenSnoozed("done")}) == ""
    assert snoozes.read_snoozes(home, os.environ).by_handle
    scripts.install_scripts(home, "1")
    scripts.install_scripts(home, "1")


def transcript(home: CommHome) -> None:
    path = f"{home.path}/transcript"
    home.disk.write_new_file(path, b'{"type":"assistant","message":{"role":"assistant","content":"SITREP: x"}}\n' * 2)
    assert turn_report.find_turn_report_marker(home, path, "", "", ()) is not None


def whole_files(home: CommHome) -> None:
    path = f"{home.path}/x"
    home.disk.write_new_file(path, b"12345")
    assert home.disk.read(path) == home.disk.read_with_size_limit(path, 5) == b"12345"
    with pytest.raises(OSError, match="File too large"):
        home.disk.read_with_size_limit(path, 4)
    home.disk.unlink(path)


def folders(home: CommHome) -> None:
    home.disk.flush_folder(home.path)
    home.disk.refresh_folder_cache(home.path)
    with pytest.raises(IsADirectoryError):
        home.disk.open(home.path, os.O_RDONLY)


@pytest.mark.parametrize(
    "act",
    [
        filed,
        polled,
        counted,
        not_read,
        engine,
        slot,
        settings,
        looked_into,
        stamped,
        small_files,
        transcript,
        whole_files,
        folders,
    ],
    ids=lambda act: act.__name__,
)
def test_finished_function_leaves_none_of_its_descriptors_open(
    comm_home: Path, act: Callable[[CommHome], None]
) -> None:
    home = mail_home(comm_home)
    (comm_home / "inbox" / "a.jsonl").write_bytes(LINE * 3)
    before = list_open_files_below(comm_home.parent)
    act(home)
    assert list_open_files_below(comm_home.parent) == before
