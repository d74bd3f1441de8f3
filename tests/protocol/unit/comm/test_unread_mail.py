"""The cached unread count, the saved position in a long message, and the notice of new mail."""

from pathlib import Path

import pytest

from sot_tui.cli.shared import paged_poll
from sot_tui.comm import frames, inbox, notice_claims, unread_cache
from sot_tui.comm.poll_pages import PollOutputPage
from tests.protocol.unit.mailing_session import session
from tests.support.mailbox import TS

__all__ = ["session"]

pytestmark = pytest.mark.guard


def test_replaced_large_inbox_is_counted_again(session):
    for recipient, unread in (("other", 0), ("h", 1)):
        line = frames.encode_frame("peer", recipient, "", "x" * (unread_cache.TAIL_BYTES + 9 * unread), TS)
        Path(session.home.inbox_path("h")).write_bytes(line)
        assert inbox.count_unread(session.home, "h").unread == unread


@pytest.mark.parametrize("later_offset", [0, 999], ids=["finished", "past the end"])
def test_long_message_is_shown_whole_if_its_saved_offset_no_longer_applies(session, later_offset):
    mail = (session.home, session.environ, "h", 0, [b"first second\n"])
    paged_poll.save_read_position(*mail, PollOutputPage(b"", 0, 6))
    assert b"first" not in paged_poll.build_next_poll_page(*mail, 1000).text
    paged_poll.save_read_position(*mail, PollOutputPage(b"", 0, later_offset))
    assert paged_poll.build_next_poll_page(*mail, 1000).text == b"first second\n"


@pytest.mark.parametrize("cursor", ["3", "2030-01-01T00:00:00Z"])
def test_unread_mail_is_counted_again_if_new_lines_change_what_the_cursor_means(session, cursor):
    line = frames.encode_frame("peer", "h", "", "x" * unread_cache.TAIL_BYTES, TS)
    Path(session.home.cursor_path("h")).write_text(cursor)
    inbox.append_lines(session.home, "h", line)
    inbox.count_unread(session.home, "h")
    inbox.append_lines(session.home, "h", line * 2)
    assert inbox.count_unread(session.home, "h").unread == 0


def test_mail_notice_is_not_repeated_when_the_session_gets_a_new_id(session):
    count = inbox.UnreadCount(1, total=1, newest=1)
    assert notice_claims.try_claim(session.home, "old", count)
    notice_claims.copy_claim(session.home, "old", "new")
    assert not notice_claims.try_claim(session.home, "new", count)
