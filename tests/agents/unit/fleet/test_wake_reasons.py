"""Why rows are not woken, as the daemon keeps it for others: read while it is fresh, and made of nothing else."""

import json
import os
from pathlib import Path

import pytest
from msgspec.structs import asdict

from sot_tui.base import paths
from sot_tui.base.disk import Disk
from sot_tui.base.errors import UnreadableError
from sot_tui.comm.home import CommHome
from sot_tui.fleet import mail_notice_failures
from sot_tui.fleet.values.mail import MailNoticeFailure
from tests.support.fake_system import EPOCH, JumpingClock

WHY = MailNoticeFailure("a person is typing in the row", EPOCH - 5)


@pytest.fixture
def home(comm_home: Path) -> CommHome:
    return CommHome(str(comm_home), clock=JumpingClock())


def put(text: str) -> None:
    paths.make_tui_state_folder(Disk(), os.environ)
    with open(paths.mail_notice_failures_path(os.environ), "w", encoding="utf-8") as file:
        file.write(text)


def test_fresh_wake_reasons_are_read_back_for_their_own_comm_home(home: CommHome) -> None:
    assert mail_notice_failures.read_mail_notice_failures(home, os.environ) == {}
    mail_notice_failures.write_mail_notice_failures(home, os.environ, {"h": WHY})
    assert mail_notice_failures.read_mail_notice_failures(home, os.environ) == {"h": WHY}
    assert mail_notice_failures.read_mail_notice_failures(home.replace(path="/elsewhere"), os.environ) == {}
    mail_notice_failures.write_mail_notice_failures(home, os.environ, {})
    assert mail_notice_failures.read_mail_notice_failures(home, os.environ) == {}


def test_wake_reasons_are_ignored_once_nobody_keeps_them_up_to_date(home: CommHome) -> None:
    clock = home.clock
    assert isinstance(clock, JumpingClock)
    mail_notice_failures.write_mail_notice_failures(home, os.environ, {"h": WHY})
    clock.advance(mail_notice_failures.FRESH_SECS)
    assert mail_notice_failures.read_mail_notice_failures(home, os.environ) == {"h": WHY}
    clock.advance(0.001)
    assert mail_notice_failures.read_mail_notice_failures(home, os.environ) == {}


def test_only_valid_entries_of_the_wake_reasons_file_count(home: CommHome) -> None:
    odd = {"a": "x", "b": {}, "c": {"reason": 1, "since": 1}, "d": {"reason": "x", "since": "1"}, "h": asdict(WHY)}
    put(json.dumps({"at": EPOCH, home.path: odd}))
    assert mail_notice_failures.read_mail_notice_failures(home, os.environ) == {"h": WHY}
    others: list[object] = [{"at": EPOCH, home.path: []}, {"at": "x", home.path: odd}, {home.path: odd}, []]
    for whole in others:
        put(json.dumps(whole))
        assert mail_notice_failures.read_mail_notice_failures(home, os.environ) == {}


def test_disk_failure_is_reported_and_keeps_the_old_unopened_mail(home: CommHome) -> None:
    class Full(Disk):
        def write(self, descriptor: int, data: bytes) -> None:
            raise OSError(28, "No space left on device", f"{descriptor} {len(data)}")

    mail_notice_failures.write_mail_notice_failures(home, os.environ, {"h": WHY})
    with pytest.raises(UnreadableError) as raised:
        mail_notice_failures.write_mail_notice_failures(home.replace(disk=Full()), os.environ, {})
    assert (
        raised.value.message
        == f"{paths.mail_notice_failures_path(os.environ)} could not be written: No space left on device"
    )
    assert mail_notice_failures.read_mail_notice_failures(home, os.environ) == {"h": WHY}
