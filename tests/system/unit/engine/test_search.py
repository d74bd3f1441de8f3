"""The search over all inboxes: every hit once, part by part, nothing moved, nothing left out in silence."""

import os
from pathlib import Path

import pytest

from sot_tui.comm import cursor, frames
from sot_tui.comm.home import CommHome
from sot_tui.engine.client import HEAD_CHARS, InboxMessage, MessageKind, SearchMail
from sot_tui.engine.mail import search
from sot_tui.engine.mail.user_store import UserMailStore
from tests.support.mailbox import TS, mail_home


def put(path: Path, handle: str, *lines: bytes, at: float = 1_700_000_000) -> None:
    inbox = path / "inbox" / f"{handle}.jsonl"
    inbox.write_bytes(b"".join(lines))
    os.utime(inbox, (at, at))


def said(sender: str, to: str, text: str, repo: str = "r") -> bytes:
    return frames.encode_frame(sender, to, repo, text, TS)


def searched(
    home: CommHome, words: str = "", sender: str = "", owner: str = ""
) -> tuple[list[InboxMessage], list[str], int]:
    store = UserMailStore(home, f"{home.path}-state")
    found: list[InboxMessage] = []
    notes: list[str] = []
    command = SearchMail(tuple(words.split()), sender, owner)
    parts = 0
    while True:
        part = search.search_next_mail_chunk(home, store, command)
        found += part.messages
        notes += part.notes
        parts += 1
        if part.next is None:
            return found, notes, parts
        assert part.next != command.position
        command = SearchMail(command.words, sender, owner, part.next)


@pytest.fixture
def home(comm_home: Path) -> CommHome:
    made = mail_home(comm_home)
    put(
        comm_home,
        "anna",
        said("bob", "anna", "The SCHEMA is on main"),
        said("me", "anna", "schema? which\none"),
        said("carl", "", "to all: schema day"),
        b"no message, schema\n",
        at=100,
    )
    put(comm_home, "bob", said("anna", "bob", "numbers please", "Analysis"), said("me", "bob", "Straße ü"), at=300)
    put(comm_home, "me", said("anna", "me", "done"), said("bob", "me", 'a "quoted" word'), at=200)
    (comm_home / "read" / "anna.cursor").write_text(
        cursor.format_cursor(1, said("bob", "anna", "The SCHEMA is on main"))
    )
    return made


def places(letters: list[InboxMessage]) -> list[tuple[str, int]]:
    return [(letter.inbox, letter.line) for letter in letters]


@pytest.mark.parametrize(
    ("words", "wanted"),
    [
        ("schema", [("anna", 4), ("anna", 3), ("anna", 2), ("anna", 1)]),
        ("SCHEMA main", [("anna", 1)]),
        ("schema from:me", [("anna", 2)]),
        ("from:@carl", [("anna", 3)]),
        ("to:bob", [("bob", 2), ("bob", 1)]),
        ("analysis", [("bob", 1)]),
        ("straße", [("bob", 2)]),
        ("Ü", [("bob", 2)]),
        ('"quoted"', [("me", 2)]),
        ("nobody wrote this", []),
        ("", [("bob", 2), ("bob", 1), ("me", 2), ("me", 1), ("anna", 4), ("anna", 3), ("anna", 2), ("anna", 1)]),
    ],
)
def test_search_finds_every_message_with_all_the_words_and_the_newest_inbox_first(
    home: CommHome, words: str, wanted: list[tuple[str, int]]
) -> None:
    found, notes, _ = searched(home, words)
    assert places(found) == wanted
    assert notes == []


def test_search_hit_says_what_is_known_about_it(home: CommHome) -> None:
    found, _, _ = searched(home, "schema")
    assert [(letter.kind, letter.read) for letter in found] == [
        (MessageKind.UNPARSED, False),
        (MessageKind.BROADCAST, False),
        (MessageKind.DIRECTED, False),
        (MessageKind.DIRECTED, True),
    ]
    assert found[2] == InboxMessage(
        2,
        MessageKind.DIRECTED,
        "me",
        "anna",
        "r",
        "schema? which\none",
        TS,
        read=False,
        inbox="anna",
        mark=cursor.compute_line_checksum(said("me", "anna", "schema? which\none")),
        chars=17,
    )


def test_search_by_sender_finds_what_it_sent_to_anybody(home: CommHome) -> None:
    found, _, _ = searched(home, sender="me")
    assert places(found) == [("bob", 2), ("anna", 2)]


def test_search_by_owner_gives_its_inbox_first_and_then_what_it_sent(home: CommHome) -> None:
    found, _, _ = searched(home, owner="me")
    assert places(found) == [("me", 2), ("me", 1), ("bob", 2), ("anna", 2)]


def test_search_also_finds_a_line_that_spells_its_characters_as_escapes(home: CommHome, comm_home: Path) -> None:
    """Any sign may be written `\\u0061`; a writer that is not `jq -c` does so."""
    line = rb'{"from":"\u006de","to":"anna","repo":"","msg":"sch\u0065ma and \"more\"","ts":""}' + b"\n"
    put(comm_home, "anna", line)
    assert places(searched(home, "schema")[0]) == [("anna", 1)]
    assert ("anna", 1) in places(searched(home, sender="me")[0])


def test_search_of_a_big_inbox_goes_in_parts_and_finds_each_hit_once(
    home: CommHome, comm_home: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(search, "PART_BYTES", 70_000)
    put(comm_home, "big", *(said("x", "big", f"number {at} {'needle' if at % 999 == 0 else ''}") for at in range(5000)))
    found, notes, parts = searched(home, "needle")
    assert places(found) == [("big", at + 1) for at in (4995, 3996, 2997, 1998, 999, 0)]
    assert parts >= 5
    assert notes == []


def test_search_gives_the_newest_of_too_many_hits_and_says_so(
    home: CommHome, comm_home: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(search, "PART_BYTES", 3000)
    monkeypatch.setattr(search, "MAX_HITS_PER_INBOX", 70)
    put(comm_home, "big", *(said("x", "big", f"schema {at} " + "x" * 3000) for at in range(1, 301)))
    found, notes, _ = searched(home, "schema")
    assert places(found)[:70] == [("big", at) for at in range(300, 230, -1)]
    assert len(found) == 74
    assert notes == ["@big: only the newest 70 are shown"]


def test_each_part_of_a_search_covers_only_some_of_many_inboxes(home: CommHome, comm_home: Path) -> None:
    for at in range(200):
        put(comm_home, f"h{at}", said("x", f"h{at}", "the needle"))
    found, _, parts = searched(home, "needle")
    assert len(found) == 200
    assert parts >= 4


def test_search_names_an_unreadable_inbox_and_covers_the_others(home: CommHome, comm_home: Path) -> None:
    (comm_home / "inbox" / "dir.jsonl").mkdir()
    (comm_home / "inbox" / "a file of nobody.jsonl").write_text("schema\n")
    (comm_home / "inbox" / "anna.lock").write_text("schema")
    found, notes, _ = searched(home, "schema")
    assert len(found) == 4
    assert notes == ["the inbox of @dir could not be read: Is a directory"]


def test_search_reports_a_missing_inbox_folder(comm_home: Path) -> None:
    home = mail_home(comm_home)
    (comm_home / "inbox").rmdir()
    assert searched(home) == ([], ["the folder of the inboxes could not be read: No such file or directory"], 1)


def test_long_hit_includes_only_its_beginning(home: CommHome, comm_home: Path) -> None:
    put(comm_home, "anna", said("bob", "anna", "x" * 50_000 + " needle"))
    (letter,) = searched(home, "needle")[0]
    assert (len(letter.text), letter.chars, letter.is_complete) == (HEAD_CHARS, 50_007, False)


def test_search_moves_no_cursor(home: CommHome, comm_home: Path) -> None:
    before = {path: (path.stat().st_mtime_ns, path.stat().st_mode) for path in comm_home.rglob("*")}
    searched(home, "schema")
    assert {path: (path.stat().st_mtime_ns, path.stat().st_mode) for path in comm_home.rglob("*")} == before


@pytest.mark.parametrize("word", ["vi\u1ec7t", "vie\u0323\u0302t"], ids=ascii)
def test_word_is_found_whether_its_accents_are_composed_or_not(home: CommHome, comm_home: Path, word: str) -> None:
    put(comm_home, "linh", said("bob", "linh", "Vi\u1ec7t"), said("bob", "linh", "Vie\u0323\u0302t"))
    assert places(searched(home, word)[0]) == [("linh", 2), ("linh", 1)]
