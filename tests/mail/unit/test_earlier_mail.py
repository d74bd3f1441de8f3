"""A new agent gets nothing that was meant for an earlier one with its address. Terminals are simulated."""

import json
from pathlib import Path

import pytest

from sot_tui.agents.conversations import PastConversation
from sot_tui.base.clock import format_timestamp
from sot_tui.base.errors import RefusedError
from sot_tui.client import replying
from sot_tui.comm import frames, inbox, questions, registry
from sot_tui.comm.names import NOTICE_SENDER
from sot_tui.comm.registry_lock import RegistryLockTimeout
from sot_tui.engine.client import ReadInbox, SearchMail
from sot_tui.engine.mail import earlier_mail, search
from tests.mail.unit.users_mail import ME
from tests.support.fake_system import EPOCH
from tests.terminals.rows.fake_capsules import bench, monitored

__all__ = ["bench", "monitored"]

pytestmark = pytest.mark.guard

PAST = PastConversation("11111111-2222-4333-8444-555555555555", "")
AGENT = {"agent": "claude", "agent_name": "shop"}


def leave_mail(bench):
    line = frames.encode_frame("docs", "shop", "r", "drop the table", format_timestamp(bench.clock.now()))
    Path(bench.home.inbox_path("shop")).write_bytes(line)


def count_unread(bench):
    return inbox.count_unread(bench.home, "shop").unread


def ask(mail, asker, to):
    question = questions.AgentToAgentQuestion("0123abcd", asker, to, "which table?", ())
    mail.deliver(to, question.body, sender=asker)
    return question


def start_new_agent(mail, started_at=None):
    earlier_mail.settle_earlier_mail(mail.home, {}, "shop", started_at or {})


@pytest.mark.parametrize(
    ("past", "unread"), [(None, 0), (PAST.replace(fork=True), 0), (PAST, 1)], ids=["new", "forked", "resumed"]
)
async def test_only_a_resumed_agent_gets_the_mail_of_a_removed_one(bench, past, unread):
    await bench.create(**AGENT)
    leave_mail(bench)
    await bench.rows.stop_and_remove_terminal("shop")
    await bench.create(**AGENT, past=past)
    assert count_unread(bench) == unread


async def test_restarted_agent_keeps_its_mail_and_a_replacement_does_not_get_it(bench):
    first = await bench.create(**AGENT)
    entry = {"host": "box", "workspace_id": bench.row.id}
    registry.update_registry(
        bench.home, lambda book: book.entries_by_handle.update(shop=entry) or True, RegistryLockTimeout.RULED
    )
    leave_mail(bench)
    first.exit()
    await bench.poll()
    await bench.rows.restarts.restart_agent(bench.row.id)
    assert count_unread(bench) == 1
    bench.started[-1].exit()
    await bench.poll()
    await bench.create(**AGENT, replaces_ended=True)
    assert count_unread(bench) == 0


async def test_agent_is_not_started_if_the_old_mail_would_reach_it(bench):
    leave_mail(bench)
    bench.disk.broken["replace"] = "shop.cursor"
    refused = await bench.try_create(**AGENT)
    assert "has an earlier agent's mail" in refused.message
    assert bench.started == []


def test_address_in_use_keeps_its_mail(mail):
    mail.register("shop")
    mail.deliver("shop")
    start_new_agent(mail)
    assert inbox.count_unread(mail.home, "shop").unread == 1


@pytest.mark.usefixtures("desk")
def test_each_sender_is_told_once_by_sot_tui(mail):
    mail.deliver("shop", "read long ago", sender="api")
    inbox.save_read_position(mail.home, "shop", inbox.read_unread_batch(mail.home, "shop"))
    for sender in ("api", "api", ME, "gone", NOTICE_SENDER):
        mail.deliver("shop", sender=sender)
    mail.deliver("shop", "a broadcast", sender="api", to="")
    start_new_agent(mail)
    start_new_agent(mail)
    notice = json.loads(mail.inbox("api").read_text())
    assert notice["from"] == NOTICE_SENDER
    assert notice["msg"].startswith("@shop never read your 2 messages since")
    assert mail.read(ME)[0].startswith("@shop never read your message of")


def test_successor_of_a_sender_is_not_told(mail):
    mail.deliver("shop", sender="api")
    start_new_agent(mail, {"api": EPOCH + 5})
    assert mail.read("api") == []


def test_skipped_message_stays_in_its_thread_and_is_never_shown_as_read(mail, desk):
    mail.deliver("shop", "old order", sender="api")
    start_new_agent(mail)
    mail.deliver("shop", "new order", sender="api")
    inbox.save_read_position(mail.home, "shop", inbox.read_unread_batch(mail.home, "shop"))
    listings = (
        desk.read_pair("api", "shop").messages,
        desk.service.read_inbox_page(ReadInbox("shop", poll=False)).messages,
        search.search_next_mail_chunk(mail.home, desk.store, SearchMail(("order",))).messages,
    )
    for messages in listings:
        fates = {message.text: (message.read, message.was_skipped) for message in messages}
        assert fates == {"old order": (False, True), "new order": (True, False)}


@pytest.mark.parametrize("asker", ["api", "gone"])
def test_question_to_the_earlier_agent_is_closed_even_if_it_was_read(mail, asker):
    question = ask(mail, asker, "shop")
    inbox.save_read_position(mail.home, "shop", inbox.read_unread_batch(mail.home, "shop"))
    start_new_agent(mail)
    assert questions.read_open_questions(mail.home, "shop") == []
    if asker == "api":
        assert questions.find_reply(mail.home, question).kind == questions.UNANSWERED


@pytest.mark.parametrize("recipient", ["api", ME])
@pytest.mark.usefixtures("desk")
def test_answer_to_the_earlier_agent_does_not_reach_the_new_one(mail, recipient):
    mail.inbox("shop").touch()
    question = ask(mail, "shop", recipient)
    start_new_agent(mail)
    mail.register("shop")
    with pytest.raises(RefusedError, match="closed"):
        replying.send_reply_to_mail_question(mail.home, {}, "r", question, question.parse_answer("walrus"))
    assert mail.read("shop") == []
