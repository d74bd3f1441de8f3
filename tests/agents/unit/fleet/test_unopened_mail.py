"""What waits for the person, from one run to the next: kept by comm home, and never made of what is no such list."""

from __future__ import annotations

import json
import os
from pathlib import Path

import pytest

from sot_tui.base.disk import Disk
from sot_tui.base.errors import UnreadableError
from sot_tui.comm.home import CommHome
from sot_tui.fleet import unopened_mail
from sot_tui.fleet.unopened_mail import UnopenedMessage
from sot_tui.fleet.values import InboxSummary, MailCountStatus

ONE, TWO = UnopenedMessage(3, "1-10", "2026-01-02T03:04:05Z"), UnopenedMessage(7, "2-10", "2026-01-02T03:04:06Z")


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


def test_waits_when_written_then_they_are_read_back_and_who_has_none_is_not_named(home: CommHome, state: str) -> None:
    assert unopened_mail.read_unopened_messages(home, state) == {}
    unopened_mail.write_unopened_messages(home, state, {"a": [ONE, TWO], "b": []})
    assert unopened_mail.read_unopened_messages(home, state) == {"a": (ONE, TWO)}
    assert list(whole(state).values()) == [{"a": [list(ONE), list(TWO)]}]
    assert os.stat(state).st_mode & 0o777 == 0o700


def test_waits_of_another_comm_home_when_written_then_both_stand_and_an_empty_one_goes(
    home: CommHome, state: str
) -> None:
    other = home._replace(path=home.path.replace("comm", "other"))
    unopened_mail.write_unopened_messages(home, state, {"a": [ONE]})
    unopened_mail.write_unopened_messages(other, state, {"a": [TWO]})
    assert (unopened_mail.read_unopened_messages(home, state), unopened_mail.read_unopened_messages(other, state)) == (
        {"a": (ONE,)},
        {"a": (TWO,)},
    )
    unopened_mail.write_unopened_messages(home, state, {"a": []})
    assert list(whole(state)) == [other.path]


def test_waits_when_the_file_holds_something_else_then_only_what_is_one_counts(home: CommHome, state: str) -> None:
    os.makedirs(state)
    odd = [[0, "m", "t"], ["1", "m", "t"], [1, 2, "t"], [True, "m", "t"], [1, "m"], "x", list(ONE)]
    for said, found in (({"a": odd, "b": "x", "c": {}}, {"a": (ONE,)}), ([], {}), ("x", {})):
        Path(state, unopened_mail.FILE).write_text(json.dumps({home.path: said}))
        assert unopened_mail.read_unopened_messages(home, state) == found
    Path(state, unopened_mail.FILE).write_text("torn")
    assert unopened_mail.read_unopened_messages(home, state) == {}


def test_write_when_the_disk_fails_then_it_is_said_and_what_stood_stands(home: CommHome, state: str) -> None:
    class Full(Disk):
        def write(self, descriptor: int, data: bytes) -> None:
            raise OSError(28, "No space left on device", f"{descriptor} {len(data)}")

    unopened_mail.write_unopened_messages(home, state, {"a": [ONE]})
    with pytest.raises(UnreadableError) as raised:
        unopened_mail.write_unopened_messages(home._replace(disk=Full()), state, {"a": [TWO]})
    assert raised.value.message == f"{state}/{unopened_mail.FILE} could not be written: No space left on device"
    assert unopened_mail.read_unopened_messages(home, state) == {"a": (ONE,)}


def test_counted_when_an_inbox_has_become_shorter_then_a_line_it_has_no_more_waits_for_nobody() -> None:
    mail = InboxSummary(MailCountStatus.COUNTED, total=7)
    assert unopened_mail.with_unopened_message_count(mail, (ONE, TWO))[5:7] == (2, ONE.at)
    assert unopened_mail.with_unopened_message_count(mail._replace(total=6), (ONE, TWO))[5:7] == (1, ONE.at)
    assert unopened_mail.with_unopened_message_count(mail._replace(total=0), (ONE, TWO))[5:7] == (0, "")
    assert unopened_mail.with_unopened_message_count(mail._replace(total=0, trust=MailCountStatus.BUSY), (ONE, TWO))[
        5:7
    ] == (
        2,
        ONE.at,
    )
