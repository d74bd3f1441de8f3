"""The engine lists threads and reads their pages, whatever the inboxes hold."""

import errno
import json
from copy import replace
from pathlib import Path

import pytest

from sot_tui.base.clock import format_timestamp
from sot_tui.comm import frames, inbox_index, questions
from sot_tui.comm.threads import ThreadId, ThreadKind, identify_thread
from sot_tui.engine.client import MessageKind, SearchMail, ThreadPage, ThreadStart
from sot_tui.engine.mail import search, threads
from tests.mail.unit.users_mail import ME
from tests.support.fake_system import EPOCH

NOW = format_timestamp(EPOCH)
LINE = frames.encode_frame("web", "api", "r", "whole", NOW)
DAMAGED = ThreadId(ThreadKind.DAMAGED, ("api",))
BOTH_WAYS = pytest.mark.parametrize(("one", "other"), [("api", "web"), ("web", "api")])


def texts(page):
    assert not page.error
    return [message.text for message in page.messages]


def previews(listed):
    assert not listed.error
    return [summary.latest.text for summary in listed.threads]


def exchange(desk, count, one="api", other="web"):
    for number in range(count):
        desk.send(one, other, str(number), number)
        one, other = other, one


# -- order


def test_unread_threads_come_first_and_then_the_newest(desk):
    desk.send("web", ME, "unread", 1)
    desk.send("api", "web", "older", 3599)
    desk.send(ME, "api", "> quoted\nnewer\nmore", 3600)
    assert previews(desk.list_threads()) == ["unread", "newer", "older"]
    listed = desk.list_threads(party="api", limit=1)
    assert (previews(listed), listed.left_out) == (["newer"], 1)


@BOTH_WAYS
def test_of_two_threads_from_one_second_the_one_filed_later_is_newer(desk, one, other):
    desk.send(one, ME, "first")
    desk.send(other, ME, "second")
    assert previews(desk.list_threads()) == ["second", "first"]


@BOTH_WAYS
def test_sides_take_turns_within_a_second_and_the_list_agrees(desk, one, other):
    desk.send(one, other, "a", 0)
    for sender, recipient, text in ((other, one, "b"), (one, other, "c"), (other, one, "d")):
        desk.send(sender, recipient, text, 1)
    assert texts(desk.read_pair(one, other)) == list("abcd")
    assert previews(desk.list_threads()) == ["d"]


@BOTH_WAYS
@pytest.mark.parametrize("separators", [(",", ":"), (", ", ": ")])
def test_answer_follows_a_question_from_the_same_second(desk, one, other, separators):
    desk.send(one, other, "[question 0123abcd] Which?")
    answer = {"from": other, "to": one, "repo": "r", "msg": "[answer 0123abcd] This", "ts": NOW}
    desk.append(one, json.dumps(answer, separators=separators).encode() + b"\n")
    assert [message.sender for message in desk.read_pair(one, other).messages] == [one, other]


@pytest.mark.parametrize("time", ["9999-01-01T00:00:00Z", "1970-01-01T00:00:00Z", "2026-99-01T00:00:00Z", "soon", ""])
def test_wrong_time_does_not_disorder_the_other_messages(desk, time):
    desk.send("api", "web", "first", -1)
    desk.append("web", frames.encode_frame("api", "web", "r", "odd", time))
    exchange(desk, 4)
    assert texts(desk.read_pair("api", "web")) == ["first", "odd", *"0123"]


def test_broadcast_is_shown_once_for_each_time_that_it_was_sent(desk):
    for second in (0, 5, 500):
        desk.send("web", "api", "stop", second, to="")
        desk.send("web", ME, "stop", second + 1, to="")
    desk.send("web", "docs", "stop", 900, to="")
    (summary,) = desk.list_threads().threads
    assert (summary.unread, summary.has_unshown) == (0, True)
    copies = [(message.inbox, message.line, message.opened) for message in desk.read(summary.thread).messages]
    assert copies == [(ME, 1, False), (ME, 2, False), (ME, 3, False), ("docs", 1, True)]


# -- paging


def test_pages_lead_through_the_whole_thread(desk):
    exchange(desk, 9)
    page = desk.read_pair("api", "web", start=ThreadStart.FIRST, reach=3)
    pages = [page]
    for _ in range(2):
        page = desk.read_pair("api", "web", around=page.messages[-1], reach=3)
        pages.append(page)
    described = [(page.earlier, "".join(texts(page)), page.later) for page in pages]
    assert described == [(0, "0123", 5), (0, "0123456", 2), (3, "345678", 0)]


def test_page_opens_at_the_first_message_that_was_not_shown(desk):
    exchange(desk, 8, "api", ME)
    desk.service.mark_shown(ME, desk.read_pair("api").messages[:3])
    assert texts(desk.read_pair("api", reach=0)) == ["4"]
    assert texts(desk.read_pair("api", start=ThreadStart.LAST, reach=0)) == ["7"]
    desk.show("api")
    assert texts(desk.read_pair("api", reach=0)) == ["7"]


@pytest.mark.parametrize("change", [{"line": -1}, {"line": 10**30}, {"line": 1}, {"inbox": "../api"}, {"mark": ""}])
def test_page_around_a_message_that_is_not_there_opens_at_its_time(desk, change):
    exchange(desk, 9)
    around = replace(desk.read_pair("api", "web").messages[4], **change)
    assert texts(desk.read_pair("api", "web", around=around, reach=0)) == ["4"]


def test_page_around_a_message_of_another_thread_stays_in_its_own(desk):
    exchange(desk, 2)
    desk.send("docs", "api", "other")
    (around,) = desk.read_pair("docs", "api").messages
    assert texts(desk.read_pair("api", "web", around=around)) == ["0", "1"]


def test_numbers_out_of_range_are_limited(desk, monkeypatch):
    exchange(desk, 9)
    desk.send("docs", "api")
    assert (desk.list_threads(limit=-1).left_out, desk.list_threads(limit=10**30).left_out) == (2, 0)
    assert texts(desk.read_pair("api", "web", reach=-5)) == ["8"]
    monkeypatch.setattr(threads, "MAX_REACH", 1)
    assert texts(desk.read_pair("api", "web", reach=10**30)) == ["7", "8"]


@pytest.mark.parametrize("kind", ThreadKind)
def test_thread_that_does_not_exist_is_empty(desk, kind):
    exchange(desk, 2)
    for parties in ((), ("../inbox/api", "web"), ("api", "docs", "web"), ("\0",)):
        assert desk.read(ThreadId(kind, parties)) == ThreadPage()


def test_index_has_the_same_long_text_as_the_inbox_until_that_is_cut_back(desk):
    desk.send("api", ME, "long " * 30_000)
    (message,) = desk.read_pair("api").messages
    assert desk.reader.find_body(message) == desk.service.read_message_body(message)
    desk.inbox(ME).write_bytes(LINE)
    assert desk.reader.find_body(message) is None


# -- damage


@pytest.mark.parametrize("line", [b"", b"\xff\0", b"[1]", b"[" * 9000, LINE[:50]], ids=range(5))
def test_damaged_line_is_shown_as_text_and_spoils_no_other(desk, line):
    desk.append("api", LINE + line + b"\n" + LINE)
    assert texts(desk.read(DAMAGED)) == [line.decode(errors="replace")[:4000]]
    assert texts(desk.read_pair("api", "web")) == ["whole", "whole"]


def test_search_hit_that_is_damaged_in_its_middle_opens_with_both_sides(desk):
    desk.append("api", LINE.replace(b"whole", b'bro"ken'))
    desk.send("api", "web", "what?", 1)
    (hit,) = search.search_next_mail_chunk(desk.home, desk.store, SearchMail(("bro",))).messages
    page = desk.read(hit.thread, around=hit)
    assert [message.kind for message in page.messages] == [MessageKind.UNPARSED, MessageKind.DIRECTED]


@pytest.mark.parametrize("block_bytes", [7, len(LINE), 1000])
def test_line_appears_only_once_it_is_complete(desk, monkeypatch, block_bytes):
    monkeypatch.setattr(inbox_index, "_BLOCK_BYTES", block_bytes)
    desk.append("api", LINE + LINE[:-1])
    assert texts(desk.read_pair("api", "web")) == ["whole"]
    desk.append("api", b"\n" + LINE)
    assert texts(desk.read_pair("api", "web")) == ["whole"] * 3


@pytest.mark.parametrize("field", ["from", "to", "repo", "msg", "ts"])
def test_huge_field_does_not_make_a_huge_reply(desk, field):
    desk.append("api", json.dumps(json.loads(LINE) | {field: "x" * 1_000_000}).encode() + b"\n")
    (summary,) = desk.list_threads().threads
    (message,) = desk.read(summary.thread).messages
    assert message.thread == summary.thread
    assert max(len(repr(summary)), len(repr(message))) < 5000


@pytest.mark.parametrize(
    ("before", "after", "expected"),
    [
        (LINE * 2, LINE, ["whole"]),
        (LINE * 2, LINE + LINE[:-1], ["whole"]),
        (LINE + b"\n", b"", []),
        (LINE, LINE.replace(b"whole", b"other") + LINE, ["other", "whole"]),
    ],
    ids=["a line", "a newline", "with an empty line", "and grown again"],
)
def test_inbox_that_was_cut_back_is_read_again(desk, before, after, expected):
    desk.append("api", before)
    desk.read_pair("api", "web")
    desk.inbox("api").write_bytes(after)
    assert texts(desk.read_pair("api", "web")) == expected


def test_inbox_that_was_replaced_or_removed_is_read_again(desk, tmp_path):
    desk.append("api", LINE * 2)
    desk.read_pair("api", "web")
    (tmp_path / "new").write_bytes(LINE.replace(b"whole", b"other") + LINE)
    (tmp_path / "new").replace(desk.inbox("api"))
    assert texts(desk.read_pair("api", "web")) == ["other", "whole"]
    desk.inbox("api").unlink()
    assert previews(desk.list_threads()) == []


@pytest.mark.parametrize("handle", ["api", ME])
@pytest.mark.parametrize("is_indexed", [False, True])
def test_unreadable_inbox_is_named_and_hides_no_other(desk, monkeypatch, handle, is_indexed):
    def refuse(path, flags):
        if path == str(desk.inbox(handle)):
            raise PermissionError(errno.EACCES, "Permission denied")
        return real_open(path, flags)

    real_open = desk.home.disk.open
    desk.send("web", handle, "hidden", 1)
    desk.send("web", "docs", "readable")
    if is_indexed:
        desk.list_threads(limit=0)
    with monkeypatch.context() as patch:
        patch.setattr(desk.home.disk, "open", refuse)
        listed = desk.list_threads()
        assert previews(listed) == ["readable"]
        assert listed.notes == (f"the inbox of @{handle} could not be read: Permission denied",)
        assert desk.read(identify_thread("web", handle)).notes == listed.notes
    assert previews(desk.list_threads()) == ["hidden", "readable"]


def test_unreadable_log_of_answers_hides_no_thread(desk):
    desk.send("api", ME)
    Path(questions.reply_log_path(desk.home, ME)).mkdir(parents=True)
    listed = desk.list_threads()
    assert (previews(listed), len(listed.notes)) == (["hello"], 1)


def test_unreadable_folder_is_an_error_and_not_an_empty_list(desk, tmp_path):
    folder = Path(desk.home.inbox_folder)
    folder.rename(tmp_path / "moved")
    folder.touch()
    assert "could not be read" in desk.list_threads().error
    assert "could not be read" in desk.read_pair("api").error


@pytest.mark.parametrize(("cursor", "read"), [("2", 2), (NOW, 1), ("2 1-1", 1), ("99", 0), ("", 0)])
def test_old_and_stale_cursors_mean_what_they_mean_to_poll(desk, cursor, read):
    for second in range(3):
        desk.send("api", ME, second=second)
    desk.read_pair("api")
    Path(desk.home.cursor_path(ME)).write_text(cursor)
    assert sum(message.read for message in desk.read_pair("api").messages) == read
    assert desk.count_both_ways() == (3 - read, 3 - read)
    desk.show("api")
    assert desk.read_cursor() == 3
