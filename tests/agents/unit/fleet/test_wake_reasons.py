"""Why rows are not woken, as the daemon keeps it for others: read while it is fresh, and made of nothing else."""

from __future__ import annotations

import json
import os
from typing import TYPE_CHECKING

import pytest

from sot_tui.base import paths
from sot_tui.base.disk import Disk
from sot_tui.base.errors import UnreadableError
from sot_tui.comm.home import CommHome
from sot_tui.fleet import wake_reasons
from sot_tui.fleet.values import MailNoticeFailure
from tests.support.fake_system import EPOCH, JumpingClock

if TYPE_CHECKING:
    from pathlib import Path

WHY = MailNoticeFailure("a person is typing in the row", EPOCH - 5)


@pytest.fixture
def home(comm_home: Path) -> CommHome:
    return CommHome(str(comm_home), clock=JumpingClock())


def put(text: str) -> None:
    paths.make_tui_state_folder(Disk(), os.environ)
    with open(paths.mail_wake_blockers_file_path(os.environ), "w", encoding="utf-8") as file:
        file.write(text)


def test_reasons_when_written_then_whoever_asks_soon_reads_them_of_its_own_comm_home(home: CommHome) -> None:
    assert wake_reasons.read_mail_notice_failures(home, os.environ) == {}
    wake_reasons.write_mail_notice_failures(home, os.environ, {"h": WHY})
    assert wake_reasons.read_mail_notice_failures(home, os.environ) == {"h": WHY}
    assert wake_reasons.read_mail_notice_failures(home._replace(path="/elsewhere"), os.environ) == {}
    wake_reasons.write_mail_notice_failures(home, os.environ, {})
    assert wake_reasons.read_mail_notice_failures(home, os.environ) == {}


def test_reasons_when_nobody_keeps_them_any_more_then_they_say_nothing(home: CommHome) -> None:
    clock = home.clock
    assert isinstance(clock, JumpingClock)
    wake_reasons.write_mail_notice_failures(home, os.environ, {"h": WHY})
    clock.advance(wake_reasons.FRESH_SECS)
    assert wake_reasons.read_mail_notice_failures(home, os.environ) == {"h": WHY}
    clock.advance(0.001)
    assert wake_reasons.read_mail_notice_failures(home, os.environ) == {}


def test_reasons_when_the_file_holds_something_else_then_only_what_is_one_counts(home: CommHome) -> None:
    odd = {"a": "x", "b": {}, "c": {"reason": 1, "since": 1}, "d": {"reason": "x", "since": "1"}, "h": WHY._asdict()}
    put(json.dumps({"at": EPOCH, home.path: odd}))
    assert wake_reasons.read_mail_notice_failures(home, os.environ) == {"h": WHY}
    others: list[object] = [{"at": EPOCH, home.path: []}, {"at": "x", home.path: odd}, {home.path: odd}, []]
    for whole in others:
        put(json.dumps(whole))
        assert wake_reasons.read_mail_notice_failures(home, os.environ) == {}


def test_write_when_the_disk_fails_then_it_is_said_and_what_stood_stands(home: CommHome) -> None:
    class Full(Disk):
        def write(self, descriptor: int, data: bytes) -> None:
            raise OSError(28, "No space left on device", f"{descriptor} {len(data)}")

    wake_reasons.write_mail_notice_failures(home, os.environ, {"h": WHY})
    with pytest.raises(UnreadableError) as raised:
        wake_reasons.write_mail_notice_failures(home._replace(disk=Full()), os.environ, {})
    assert (
        raised.value.message
        == f"{paths.mail_wake_blockers_file_path(os.environ)} could not be written: No space left on device"
    )
    assert wake_reasons.read_mail_notice_failures(home, os.environ) == {"h": WHY}
