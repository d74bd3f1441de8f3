"""Mail is sent and read only under the user's verified address, and an unreadable inbox is never shown as empty."""

import asyncio
import os
from copy import replace
from pathlib import Path

import pytest

from sot_tui.agents.sessions.session import Session
from sot_tui.base.errors import RefusedError
from sot_tui.comm import inbox, notice_claims, registry
from sot_tui.engine.client import (
    AnswerAgentRequest,
    CommandOutcome,
    MessageKind,
    ReadInbox,
    SearchMail,
    SendBroadcast,
    SendMessage,
    YesNoUnknown,
)
from sot_tui.engine.commands import HANDLERS, CommandContext, CommandHandler
from sot_tui.engine.mail import commands as mail_commands, operator, search
from sot_tui.engine.mail.mail_service import MailService, create_mail_service
from sot_tui.engine.mail.user_store import UserMailStore
from sot_tui.fleet.values.engine import EngineRole
from sot_tui.fleet.values.mail import InboxSummary
from sot_tui.fleet.values.registry import RegistryEntry
from sot_tui.fleet.values.requests import PendingAgentRequest

__all__ = ["mail_commands"]  # importing it registers its handlers
pytestmark = pytest.mark.guard

ME = "operator-box"
POLL = ReadInbox(ME, poll=True)
LONG_AGO = "2001-01-01T00:00:00Z"


@pytest.fixture
def store(mail, tmp_path):
    return UserMailStore(mail.home, f"{tmp_path}/tui")


@pytest.fixture
def service(mail, store):
    service = MailService(mail.home, os.environ, store)
    service.user = operator.get_user_identity(mail.home, os.environ, "")
    assert operator.register_user_address(mail.home, os.environ, service.user) == ME
    return service


@pytest.mark.parametrize("fault", ["not joined", "taken over", "unreadable", "refused"])
def test_no_mail_is_sent_or_read_until_the_users_address_is_verified(mail, service, monkeypatch, fault):
    mail.deliver(ME)
    if fault == "not joined":
        service.user = None
    elif fault == "taken over":
        mail.register(ME, root="/another/project")
    elif fault == "unreadable":
        mail.registry.write_text("{broken")
    else:
        refused = operator.verify_user_address(mail.home, os.environ, service.user).replace(refusal="it may not")
        monkeypatch.setattr(operator, "verify_user_address", lambda *_: refused)
        assert operator.remove_offline_address(mail.home, os.environ, service.user, "old").message == "it may not"
    assert service.send("api", "hello").message.startswith("FAILED -> @api")
    assert not service.broadcast(SendBroadcast("hello")).succeeded
    page = service.read_inbox_page(POLL)
    assert (mail.read("api"), page.messages, bool(page.error)) == ([], (), True)


def test_no_file_is_touched_for_an_address_that_is_a_path_or_somebody_elses(mail, service):
    mail.deliver("api")
    mail.register("../api")
    path = "../inbox/api"
    assert not service.send(path, "hello").succeeded
    assert service.broadcast(SendBroadcast("hello", (path,))).left == (path,)
    for command in (ReadInbox(path), ReadInbox("api", poll=True)):
        assert service.read_inbox_page(command).error
    assert (service.read_inbox_page(ReadInbox("api")).total, mail.read("api")) == (1, ["hello"])


def test_retry_of_a_broadcast_goes_only_to_the_agent_that_missed_it(mail, service):
    mail.register("web", last_seen=LONG_AGO)
    first = service.broadcast(SendBroadcast("hello"))
    assert (first.succeeded, first.left) == (False, ("web",))
    mail.register("web")
    assert service.broadcast(SendBroadcast("hello", first.left)).succeeded
    assert [mail.read(handle) for handle in ("api", "web", ME)] == [["hello"], ["hello"], []]


def test_unreadable_or_busy_inbox_is_reported(mail, service, store, monkeypatch):
    mail.deliver(ME)
    (message,) = service.read_inbox_page(ReadInbox(ME)).messages
    mail.inbox(ME).unlink()
    mail.inbox(ME).symlink_to(mail.inbox(ME).name)  # a loop stops root too
    results = (*map(service.read_inbox_page, (POLL, ReadInbox(ME))), service.write_editor_file(message))
    assert all("could not be read" in result.error for result in results)
    assert "could not be read" in search.search_next_mail_chunk(mail.home, store, SearchMail(("hello",))).notes[0]
    monkeypatch.setattr(inbox, "read_unread_batch", lambda *_: inbox.InboxBusy("it is being written"))
    assert service.read_inbox_page(POLL).busy


def test_failed_count_is_retried_even_if_nothing_has_changed(mail, service, monkeypatch):
    mail.deliver("api")
    with monkeypatch.context() as patch:
        patch.setattr(mail.home.disk, "read_at", lambda *_: os.read(-1, 1))
        assert service.count_mail_in_changed_inboxes(["api"], ["api"])["api"].unread == 0
    assert service.count_mail_in_changed_inboxes(["api"], ["api"])["api"].unread == 1


@pytest.mark.parametrize("replacements", [[], ["another"]])
def test_message_of_a_replaced_inbox_does_not_pass_its_place_or_flag_to_another(mail, service, replacements):
    mail.deliver(ME)
    page = service.read_inbox_page(POLL)
    service.mark_message_batch_read(page.batch)
    assert service.read_inbox_page(POLL).waiting == (1,)
    mail.inbox(ME).write_text("")
    for text in replacements:
        mail.deliver(ME, text)
    assert "no longer there" in service.read_message_body(page.messages[0]).error
    assert service.read_inbox_page(POLL).waiting == ()


def test_batch_whose_cursor_is_not_saved_is_reported_and_counts_once(mail, service, store, monkeypatch):
    mail.deliver(ME)
    monkeypatch.setattr(inbox, "save_read_position", lambda *_: inbox.ReadPositionNotSaved("the disk is full"))
    outcome = service.mark_message_batch_read(service.read_inbox_page(POLL).batch)
    assert (outcome.succeeded, store.get_unopened_messages(ME)) == (False, ())


def test_batch_listed_by_an_earlier_engine_moves_no_cursor(mail, service, store):
    mail.deliver(ME)
    later = MailService(mail.home, os.environ, store)
    later.user = service.user
    later.read_inbox_page(POLL)
    later.mark_message_batch_read(service.read_inbox_page(POLL).batch)
    assert inbox.count_unread(mail.home, ME).unread == 1


def test_counting_mail_in_a_read_only_window_creates_no_file(mail, service):
    mail.deliver("api")
    before = set(mail.registry.parent.rglob("*"))
    service.read_only = True
    assert service.count_mail_in_changed_inboxes(["api"], ["api"])["api"].unread == 1
    assert set(mail.registry.parent.rglob("*")) == before


def test_message_that_was_opened_or_is_not_for_the_user_does_not_wait_for_them(mail, service, store):
    for fields in ({}, {}, {"to": ""}, {"to": "api"}, {"sender": ME}):
        mail.deliver(ME, **fields)
    page = service.read_inbox_page(POLL)
    assert [message.kind for message in page.messages[2:]] == [MessageKind.BROADCAST, *[MessageKind.OTHER] * 2]
    store.mark_message_opened(page.messages[0])
    service.mark_message_batch_read(page.batch)
    assert service.read_inbox_page(POLL).waiting == (2,)
    store.mark_message_opened(page.messages[1])
    assert service.read_inbox_page(POLL).waiting == ()


def test_control_characters_of_a_message_are_escaped_in_the_editor_file(mail, service):
    mail.deliver(ME, "text\x1b[2J", sender="anna\x1b[2J")
    (message,) = service.read_inbox_page(ReadInbox(ME)).messages
    assert "\x1b" not in Path(service.write_editor_file(message).path).read_text()


def test_search_says_when_it_leaves_out_hits(mail, store, monkeypatch):
    monkeypatch.setattr(search, "MAX_HITS_PER_INBOX", 1)
    for sender in ("anna", "anna", "bert"):
        mail.deliver("api", "anna", sender=sender)
    result = search.search_next_mail_chunk(mail.home, store, SearchMail(sender="anna"))
    assert ([message.line for message in result.messages], len(result.notes)) == ([2], 1)
    mail.inbox("api").parent.rename(mail.registry.with_name("moved"))
    assert "could not be read" in search.search_next_mail_chunk(mail.home, store, SearchMail()).notes[0]


def test_users_own_address_and_online_addresses_are_not_removed(mail, service):
    for handle, reason in ((ME, "this is you"), ("api", "live again")):
        assert reason in operator.remove_offline_address(mail.home, os.environ, service.user, handle).message
    assert set(registry.read_registry(mail.home).entries_by_handle) == {ME, "api"}
    mail.registry.write_text("{broken")
    with pytest.raises(RefusedError):
        operator.register_user_address(mail.home, os.environ, service.user)


# -- the commands ------------------------------------------------------------------------------------------------------


@pytest.fixture
def engine(stopped_engine, mail, service):
    stopped_engine.core.home = mail.home
    stopped_engine.run_command = CommandContext(stopped_engine.core).run_command
    stopped_engine.core.provide(create_mail_service, service)
    return stopped_engine


@pytest.mark.parametrize("command", [SendMessage("api", "hello"), SendBroadcast("hello")])
async def test_message_waits_until_the_user_has_joined(engine, service, command):
    user = service.user
    service.user = None
    async with engine.core.joining:
        sending = asyncio.create_task(engine.run_command(command))
        await asyncio.sleep(1)
        service.user = user
    assert (await sending).succeeded


async def test_reply_that_quotes_an_open_question_answers_it(engine, monkeypatch):
    async def answer(_context, command):
        answers.append(command)
        return CommandOutcome(succeeded=True)

    answers = []
    question = PendingAgentRequest("0123abcd", "api", "mail", 0, "question", "Which?", (), ())
    monkeypatch.setitem(HANDLERS, AnswerAgentRequest, CommandHandler(answer, None, False))
    engine.core.fleet = engine.core.fleet.replace(operator=ME, mail={ME: InboxSummary(questions=(question,))})
    await engine.run_command(SendMessage("api", "> [question 0123abcd] Which?\nThis one"))
    assert answers == [AnswerAgentRequest("0123abcd", (), "This one")]


async def test_no_cursor_can_be_moved_while_another_engine_is_the_host(engine, mail):
    mail.deliver(ME)
    engine.core.fleet = engine.core.fleet.replace(role=EngineRole.VIEWER)
    page = await engine.run_command(POLL)
    assert (page.total, page.batch) == (1, 0)


async def test_message_is_not_shown_as_announced_if_the_last_notice_was_for_other_mail(engine, mail):
    async def told(total):
        notice_claims.release_claim(mail.home, "one")
        notice_claims.try_claim(mail.home, "one", inbox.UnreadCount(1, total))
        page = await engine.run_command(replace(POLL, handle="api", poll=False))
        return [message.was_woken is YesNoUnknown.YES for message in page.messages]

    mail.deliver("api")
    mail.deliver("api")
    engine.core.update_fleet(
        registry_entries={"api": RegistryEntry("api", "box")}, sessions={"api": Session("claude", "one")}
    )
    assert (await told(1), await told(3)) == ([True, False], [False, False])
