"""What waits for the person, from one run to the next: kept by comm home, and never made of what is no such list."""

import json
import os
from pathlib import Path
from types import SimpleNamespace

import pytest
from msgspec.structs import astuple

from sot_tui.base import paths
from sot_tui.base.disk import Disk
from sot_tui.base.errors import UnreadableError
from sot_tui.comm.home import CommHome
from sot_tui.fleet import unopened_mail
from sot_tui.fleet.unopened_mail import UnopenedMessage
from sot_tui.fleet.values.mail import InboxSummary, MailCountStatus
from tests.support.state_scene import scene

__all__ = ["scene"]

ONE = UnopenedMessage(3, "1-10", "2026-01-02T03:04:05Z")
TWO = UnopenedMessage(7, "2-10", "2026-01-02T03:04:06Z")


@pytest.fixture
def home(tmp_path: Path) -> CommHome:
    for name in ("comm", "other"):
        (tmp_path / name).mkdir()
    return CommHome(str(tmp_path / "comm"))


@pytest.fixture
def state(tmp_path: Path) -> str:
    return str(tmp_path / "state" / "tui")


def whole(state: str) -> dict[str, object]:
    found: dict[str, object] = json.loads(Path(state, unopened_mail.FILE).read_bytes())
    assert found.pop("format") == 1
    return found


def test_unopened_messages_are_read_back_and_addresses_without_any_are_left_out(home: CommHome, state: str) -> None:
    assert unopened_mail.read_unopened_messages(home, state) == {}
    unopened_mail.write_unopened_messages(home, state, {"a": [ONE, TWO], "b": []})
    assert unopened_mail.read_unopened_messages(home, state) == {"a": (ONE, TWO)}
    assert list(whole(state).values()) == [{"a": [list(ONE), list(TWO)]}]
    assert os.stat(state).st_mode & 0o777 == 0o700


def test_unopened_mail_of_two_comm_homes_is_kept_and_an_empty_list_is_removed(home: CommHome, state: str) -> None:
    other = home.replace(path=home.path.replace("comm", "other"))
    unopened_mail.write_unopened_messages(home, state, {"a": [ONE]})
    unopened_mail.write_unopened_messages(other, state, {"a": [TWO]})
    assert (unopened_mail.read_unopened_messages(home, state), unopened_mail.read_unopened_messages(other, state)) == (
        {"a": (ONE,)},
        {"a": (TWO,)},
    )
    unopened_mail.write_unopened_messages(home, state, {"a": []})
    assert list(whole(state)) == [other.path]


def test_only_valid_entries_of_the_unopened_mail_file_count(home: CommHome, state: str) -> None:
    os.makedirs(state)
    odd = [[0, "m", "t"], ["1", "m", "t"], [1, 2, "t"], [True, "m", "t"], [1, "m"], "x", list(ONE)]
    for said, found in (({"a": odd, "b": "x", "c": {}}, {"a": (ONE,)}), ([], {}), ("x", {})):
        Path(state, unopened_mail.FILE).write_text(json.dumps({home.path: said}))
        assert unopened_mail.read_unopened_messages(home, state) == found
    Path(state, unopened_mail.FILE).write_text("torn")
    assert unopened_mail.read_unopened_messages(home, state) == {}


def test_disk_failure_is_reported_and_keeps_the_old_unopened_mail(home: CommHome, state: str) -> None:
    class Full(Disk):
        def write(self, descriptor: int, data: bytes) -> None:
            raise OSError(28, "No space left on device", f"{descriptor} {len(data)}")

    unopened_mail.write_unopened_messages(home, state, {"a": [ONE]})
    with pytest.raises(UnreadableError) as raised:
        unopened_mail.write_unopened_messages(home.replace(disk=Full()), state, {"a": [TWO]})
    assert raised.value.message == f"{state}/{unopened_mail.FILE} could not be written: No space left on device"
    assert unopened_mail.read_unopened_messages(home, state) == {"a": (ONE,)}


def test_line_that_a_shortened_inbox_no_longer_has_is_not_counted_as_unopened() -> None:
    mail = InboxSummary(MailCountStatus.COUNTED, total=7)
    assert astuple(unopened_mail.with_unopened_message_count(mail, (ONE, TWO)))[5:7] == (2, ONE.at)
    assert astuple(unopened_mail.with_unopened_message_count(mail.replace(total=6), (ONE, TWO)))[5:7] == (1, ONE.at)
    assert astuple(unopened_mail.with_unopened_message_count(mail.replace(total=0), (ONE, TWO)))[5:7] == (0, "")
    assert astuple(
        unopened_mail.with_unopened_message_count(mail.replace(total=0, count_status=MailCountStatus.BUSY), (ONE, TWO))
    )[5:7] == (
        2,
        ONE.at,
    )


@pytest.mark.guard
def test_line_addressed_to_somebody_else_is_not_recorded_as_unopened_mail(scene):
    lines = [json.dumps({"from": "peer", "to": to, "msg": "hi"}).encode() for to in ("other", "me")]
    state = paths.tui_state_folder(scene.environ)
    unopened_mail.record_messages_as_unopened(scene.home, state, "me", SimpleNamespace(lines=lines, start=0))
    assert [message.line for message in unopened_mail.read_unopened_messages(scene.home, state)["me"]] == [2]
