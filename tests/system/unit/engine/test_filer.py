"""What comes for one inbox while lines are being filed there goes in together (docs/internals/departures.md)."""

import asyncio
import errno
import json
import os
from collections import Counter
from collections.abc import Callable, Iterator
from pathlib import Path
from typing import Any

import pytest

from sot_tui.base.clock import SystemClock, format_timestamp
from sot_tui.comm import inbox_lock
from sot_tui.comm.home import CommHome
from sot_tui.comm.inbox_lock import HeldInboxLock, LockMode
from sot_tui.engine.executors import GrowingThreadPool
from sot_tui.engine.mail.filer import DeliveryRequest, InboxDeliverer, InboxDeliveryFailure, InboxDeliverySuccess
from tests.protocol.faults.disks import CountingDisk, Step
from tests.support.mailbox import mail_home


class Flushes(CountingDisk):
    """A disk that counts the flushes of an inbox, and fails those whose numbers it is told."""

    def __init__(self) -> None:
        super().__init__()
        self.flushed = 0
        self.failing: set[int] = set()

    def step(self, step: Step, act: Callable[[], Any]) -> Any:
        if step.name == "flush":
            self.flushed += 1
            if self.flushed in self.failing:
                raise OSError(errno.EIO, os.strerror(errno.EIO))
        return super().step(step, act)


class Site:
    """A filer of one box, and the inbox it files into."""

    def __init__(self, home: CommHome, disk: Flushes, pool: GrowingThreadPool) -> None:
        self.home = home
        self.disk = disk
        self.log: list[tuple[str, bool]] = []
        self.filer = InboxDeliverer(
            home, os.environ, "atlas", pool.run, lambda words, good: self.log.append((words, good))
        )

    def send(self, *texts: str) -> list[asyncio.Task[InboxDeliverySuccess | InboxDeliveryFailure]]:
        """Hand messages over, each by a sender of its own."""
        return [asyncio.create_task(self.filer.deliver_message(DeliveryRequest("a", "h", text))) for text in texts]

    def there(self) -> list[str]:
        """Return the texts in the inbox."""
        return [json.loads(line)["msg"] for line in Path(self.home.inbox_path("h")).read_bytes().splitlines()]


@pytest.fixture
def site(comm_home: Path) -> Iterator[Site]:
    disk = Flushes()
    home = mail_home(comm_home, disk=disk)
    agents = {"h": {"host": "atlas", "last_seen": format_timestamp(SystemClock().now())}}
    Path(home.registry_path).write_text(json.dumps({"protocol_version": 1, "agents": agents}))
    pool = GrowingThreadPool("test", 8)
    yield Site(home, disk, pool)
    pool.close()


async def held_up(
    site: Site, first: str, *texts: str
) -> list[asyncio.Task[InboxDeliverySuccess | InboxDeliveryFailure]]:
    """Hand messages over while another process writes: the first waits for its lock, the others for the first."""
    held = inbox_lock.acquire_inbox_lock(site.home, "h", LockMode.WRITER, "none@m1", 0)
    assert isinstance(held, HeldInboxLock)
    sent = site.send(first)
    while not any(step.name == "lock" and step.args[1] == LockMode.WRITER.value for step in site.disk.steps):  # noqa: ASYNC110
        await asyncio.sleep(0.005)  # until a thread of the filer blocks for the lock
    sent += site.send(*texts)
    await asyncio.sleep(0)
    inbox_lock.release_inbox_lock(site.home, held)
    return sent


async def test_messages_waiting_for_one_inbox_share_one_flush(site: Site) -> None:
    sent = await held_up(site, "first", "b", "c", "d")
    assert await asyncio.gather(*sent) == [InboxDeliverySuccess()] * 4
    assert site.there() == ["first", "b", "c", "d"]
    assert site.disk.flushed == 2


async def test_failed_flush_refuses_all_its_messages_and_leaves_none(site: Site) -> None:
    site.disk.failing = {2}
    sent = await held_up(site, "first", "b", "c")
    failed = InboxDeliveryFailure("file_failed", "the append failed: Input/output error")
    assert await asyncio.gather(*sent) == [InboxDeliverySuccess(), failed, failed]
    assert site.there() == ["first"]
    assert Counter(site.log) == {(f"mail to @h was not filed: {failed.message}", False): 2}
    assert await asyncio.gather(*site.send("later")) == [InboxDeliverySuccess()]


async def test_other_senders_are_answered_if_one_is_gone(site: Site) -> None:
    first, gone, other = await held_up(site, "first", "gone", "other")
    first.cancel()
    gone.cancel()
    assert await other == InboxDeliverySuccess()
    assert site.there() == ["first", "gone", "other"]


async def test_each_sender_is_told_if_the_thread_crashes_and_the_next_message_is_filed(
    site: Site, monkeypatch: pytest.MonkeyPatch
) -> None:
    with monkeypatch.context() as broken:
        broken.setattr("sot_tui.comm.frames.encode_frame", lambda *_: 1 / 0)
        faults = await asyncio.gather(*site.send("a", "b"), return_exceptions=True)
    assert [type(fault) for fault in faults] == [ZeroDivisionError] * 2
    assert await asyncio.gather(*site.send("later")) == [InboxDeliverySuccess()]
