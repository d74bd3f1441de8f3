"""Sending by route 1: who may be sent to, who may append, and the one result line."""

import json
from pathlib import Path

import pytest

from sot_tui.base.clock import SystemClock, format_timestamp
from sot_tui.base.errors import UsageError
from sot_tui.client import routes
from sot_tui.client.routes import NO_DAEMON, NO_LOCK_HERE, SendFailure, SendSuccess
from sot_tui.comm.home import CommHome
from tests.protocol.golden.tables import rows
from tests.support.mailbox import MachineWithId, mail_home

NOW = 1_767_323_045.0


class StillClock(SystemClock):
    """A clock that stands."""

    def now(self) -> float:
        return NOW


def home_with(path: Path, **agents: object) -> CommHome:
    home = mail_home(path, clock=StillClock(), procs=MachineWithId())
    (path / "registry.json").write_text(json.dumps({"protocol_version": 1, "agents": agents}))
    return home


def entry(seen: object = format_timestamp(NOW - 60), host: object = "box") -> dict[str, object]:
    return {"host": host, "last_seen": seen}


def inbox_of(path: Path, handle: str) -> bytes | None:
    found = path / "inbox" / f"{handle}.jsonl"
    return found.read_bytes() if found.exists() else None


def test_send_to_a_listed_live_handle_files_the_frame(comm_home: Path) -> None:
    home = home_with(comm_home, b=entry())
    assert routes.send_message(home, "a", "alpha", "b", "hello there") == SendSuccess("filed -> @b")
    line = f'{{"from":"a","to":"b","repo":"alpha","msg":"hello there","ts":"{format_timestamp(NOW)}"}}\n'
    assert inbox_of(comm_home, "b") == line.encode()


def test_copy_of_a_broadcast_names_no_receiver(comm_home: Path) -> None:
    home = home_with(comm_home, b=entry())
    assert routes.send_message(home, "a", "alpha", "b", "all", broadcast=True) == SendSuccess("filed -> @b")
    assert b'"to":""' in (inbox_of(comm_home, "b") or b"")


def test_send_that_cuts_a_partial_line_is_filed_with_a_note(comm_home: Path) -> None:
    home = home_with(comm_home, b=entry())
    (comm_home / "inbox" / "b.jsonl").write_bytes(b"partial")
    note = "note: cut 7 bytes of an unterminated line a dead writer left in @b's inbox"
    assert routes.send_message(home, "a", "alpha", "b", "x") == SendSuccess("filed -> @b", note)


@pytest.mark.parametrize("host", ["", None, 7, ["box"]])
def test_entry_without_a_host_is_treated_as_not_listed(comm_home: Path, host: object) -> None:
    home = home_with(comm_home, b=entry(host=host))
    assert routes.send_message(home, "a", "alpha", "b", "x") == SendFailure(f"FAILED -> @b: {NO_DAEMON}")


@pytest.mark.parametrize("agents", [{}, {"b": "no object"}, {"b": None}, {"B": entry()}])
def test_send_to_an_unlisted_handle_says_that_no_daemon_was_found(comm_home: Path, agents: dict[str, object]) -> None:
    home = home_with(comm_home, **agents)
    assert routes.send_message(home, "a", "alpha", "b", "x") == SendFailure(f"FAILED -> @b: {NO_DAEMON}")
    assert inbox_of(comm_home, "b") is None


@pytest.mark.parametrize("row", rows("live"), ids=lambda row: row["last_seen"])
def test_send_files_only_for_the_live_rows_of_the_golden_table(comm_home: Path, row: dict[str, object]) -> None:
    """LVC-03: whichever way a message travels, it is `filed` only if the recipient is live."""
    seen = str(row["last_seen"])
    if seen.startswith("{NOW"):
        seen = format_timestamp(NOW + int(seen.removeprefix("{NOW").removesuffix("s}")))
    home = home_with(comm_home, b=entry(seen))
    sent = routes.send_message(home, "a", "alpha", "b", "x")
    assert sent == (
        SendSuccess("filed -> @b") if row["live"] else SendFailure("FAILED -> @b: no live session holds @b")
    )
    assert (inbox_of(comm_home, "b") is not None) == row["live"]


def test_send_to_a_receiver_that_was_never_seen_is_refused(comm_home: Path) -> None:
    home = home_with(comm_home, b={"host": "box"})
    assert routes.send_message(home, "a", "alpha", "b", "x") == SendFailure("FAILED -> @b: no live session holds @b")


@pytest.mark.parametrize("record", [None, "none\n", "nfs4 server:/export\nm1\n", "local m2\nm1\n"])
def test_send_does_not_append_if_the_record_is_not_this_machines(comm_home: Path, record: str | None) -> None:
    home = home_with(comm_home, b=entry())
    path = comm_home / "inbox-lock-manager"
    path.unlink()
    if record is not None:
        path.write_text(record)
    assert routes.send_message(home, "a", "alpha", "b", "x") == SendFailure(f"FAILED -> @b: {NO_LOCK_HERE}")
    assert inbox_of(comm_home, "b") is None


@pytest.mark.parametrize("registry", [None, b"", b"not json", b"[]", b'{"agents":[]}'])
def test_nothing_is_sent_if_the_registry_cannot_be_read(comm_home: Path, registry: bytes | None) -> None:
    home = home_with(comm_home, b=entry())
    path = comm_home / "registry.json"
    path.unlink()
    if registry is not None:
        path.write_bytes(registry)
    assert routes.send_message(home, "a", "alpha", "b", "x") == SendFailure(
        "FAILED -> @b: the registry could not be read, so identity @a is unverified; nothing was sent"
    )
    assert inbox_of(comm_home, "b") is None


@pytest.mark.parametrize("to", ["", "a/b", "../x", ".", "..", "x" * 65, "né", "a b", "a\n"])
def test_send_to_an_invalid_handle_is_refused_before_anything_is_read(comm_home: Path, to: str) -> None:
    home = home_with(comm_home)
    sent = routes.send_message(home, "a", "alpha", to, "x")
    assert isinstance(sent, SendFailure)
    assert sent.message.startswith(f"FAILED -> @{to}: not a handle: ")


def test_send_reports_a_held_lock_in_the_contracts_sentence(comm_home: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    import fcntl

    home = home_with(comm_home, b=entry())
    monkeypatch.setenv("SOT_INBOX_LOCK_WAIT_SECS", "0")
    with open(comm_home / "inbox" / "b.lock", "w") as holder:
        fcntl.flock(holder, fcntl.LOCK_SH)
        assert routes.send_message(home, "a", "alpha", "b", "x") == SendFailure(
            "FAILED -> @b: the inbox lock for @b was held for 0s — nothing was appended"
        )


def test_send_with_an_invalid_bound_is_a_usage_error_and_appends_nothing(
    comm_home: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    home = home_with(comm_home, b=entry())
    monkeypatch.setenv("SOT_INBOX_LOCK_WAIT_SECS", "soon")
    with pytest.raises(UsageError, match="SOT_INBOX_LOCK_WAIT_SECS"):
        routes.send_message(home, "a", "alpha", "b", "x")
    assert inbox_of(comm_home, "b") is None
