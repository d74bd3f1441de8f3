"""What the watch saves, and that nothing is missed for it."""

import asyncio
import os
import shutil
from contextlib import asynccontextmanager
from pathlib import Path

import pytest

from sot_tui.comm import frames, inbox, mounts
from sot_tui.comm.home import CommHome, ensure_comm_home
from sot_tui.engine.comm import home_watch
from sot_tui.engine.executors import SingleThreadExecutor
from sot_tui.engine.mail.mail_service import MailService
from sot_tui.engine.mail.user_store import UserMailStore
from sot_tui.engine.service_supervisor import cancel_and_wait
from tests.support.polling import eventually

NAMES = [f"a.{number}" for number in range(200)]


@pytest.fixture
def home(comm_home, monkeypatch):
    home = CommHome(str(comm_home))
    ensure_comm_home(home)
    mounts.write_lock_manager_file_if_hub(home, named_hub=True)
    monkeypatch.setattr(home_watch, "MAILBOXES_PER_SCAN", 0)
    monkeypatch.setattr(home_watch, "CHECK_SECS", 0.05)
    if mount := mounts.find_comm_home_mount(home):
        monkeypatch.setattr(home_watch, "_LOCAL_KINDS", {mount.fs_type})
    return home


@asynccontextmanager
async def watching(home):
    boxes = home_watch.MailboxChangeTracker()
    disk = SingleThreadExecutor("disk")
    begun = asyncio.Event()
    hint = asyncio.Event()
    task = asyncio.create_task(home_watch.watch_mail_folder(home, disk, hint.set, begun.set, boxes))
    try:
        await eventually(begun.is_set, "it watches")
        assert boxes.take_mailboxes_to_check(NAMES) == set(NAMES)
        yield boxes, hint, task
    finally:
        await cancel_and_wait(task)
        assert await disk.close(60)


async def test_only_mailboxes_with_reported_writes_are_due_and_all_are_once_the_watch_ends(home):
    async with watching(home) as (boxes, _, _):
        assert not boxes.take_mailboxes_to_check(NAMES)
        for name, path in (("a.7", home.inbox_path("a.7")), ("a.9", home.cursor_path("a.9"))):
            Path(path).touch()
            await eventually(lambda name=name: boxes.take_mailboxes_to_check(NAMES) == {name}, "it alone is due")
    assert boxes.take_mailboxes_to_check(NAMES) == boxes.take_mailboxes_to_check(NAMES) == set(NAMES)


async def test_all_mailboxes_are_due_at_every_check_if_writes_may_go_unreported(home, monkeypatch):
    monkeypatch.setattr(home_watch, "_LOCAL_KINDS", ())
    async with watching(home) as (boxes, hint, _):
        Path(home.inbox_path("a.7")).touch()
        await eventually(hint.is_set, "a hint")
        assert boxes.take_mailboxes_to_check(NAMES) == set(NAMES)


async def test_watch_ends_even_if_a_new_folder_has_the_old_ones_inode(home, monkeypatch):
    monkeypatch.setattr(home_watch, "_read_folder_inodes", lambda _: [])
    async with watching(home) as (_, _, task):
        shutil.rmtree(home.inbox_folder)
        os.mkdir(home.inbox_folder)
        await eventually(task.done, "its end")
        task.result()


def test_each_mailbox_gets_its_turn_without_an_event():
    boxes = home_watch.MailboxChangeTracker()
    boxes.mark_all_mailboxes_changed(reliable=True)
    boxes.take_mailboxes_to_check(NAMES)
    assert sorted(name for _ in range(4) for name in boxes.take_mailboxes_to_check(NAMES)) == sorted(NAMES)


def test_mailbox_that_is_not_due_is_counted_only_if_it_has_no_count_yet(home, tmp_path):
    room = MailService(home, os.environ, UserMailStore(home, str(tmp_path)))
    assert room.count_mail_in_changed_inboxes(["a", "../b"], ()).keys() == {"a"}
    inbox.append_lines(home, "a", frames.encode_frame("b", "a", "b", "hello", "2026-05-29T18:04:00Z"))
    assert not room.count_mail_in_changed_inboxes(["a"], ())
    assert room.count_mail_in_changed_inboxes(["a"], {"a"})["a"].unread == 1
