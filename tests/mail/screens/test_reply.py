"""Replying below a conversation, answering by number, and stepping into an exchange between two agents."""

import pytest
from textual.events import AppBlur, AppFocus

from sot_tui.comm.questions import NO_ANSWER, UNANSWERED, AgentToAgentQuestion, QuestionReply
from sot_tui.screens.mail.quoting import quote_message
from sot_tui.screens.terminals import question as dialogs
from tests.support.screens.fleets import inbox_message
from tests.support.screens.mail_fixtures import (
    IDLE,
    ME,
    STALE,
    body,
    compose_area,
    mail_to,
    open_mail,
    page_texts,
    read_inbox,
    type_ahead,
)
from tests.support.screens.real_engine import joined_dashboard, put_entries


def received(comm_home, handle):
    return [line["msg"] for line in read_inbox(comm_home, handle)]


def ask(home, question_id, text):
    mail_to(home, ME, AgentToAgentQuestion(question_id, "anna", ME, text, ("main", "next")).body, age=5)


async def test_keys_typed_ahead_become_two_messages(comm_home, monkeypatch):
    monkeypatch.setattr("sot_tui.screens.mail.screen._KEYS_WAIT_SECS", 60)
    mail_to(put_entries(comm_home, anna=IDLE), ME, "hello", age=5)
    async with joined_dashboard(comm_home) as opened:
        type_ahead(opened, *"mrbq1", "enter", *"c", "up", "x", "ctrl+s", *"two", "ctrl+s", "ctrl+s")
        await opened.until(lambda: opened.widget_text("#message") == "Not sent: the message is empty")
        assert received(comm_home, "anna") == ["bxq1\nc", "two"]
        await opened.pilot.press("escape")
        assert opened.app.dashboard.drafts.list_unsent() == []


async def test_reply_to_an_earlier_message_quotes_it(comm_home):
    mail_to(put_entries(comm_home, anna=IDLE), ME, "which branch?\n\nmain or wt\x1b?", "never mind")
    async with joined_dashboard(comm_home) as opened:
        await open_mail(opened, ME)
        await opened.pilot.press("enter", "k", "r")
        await opened.until(lambda: opened.widget_text("#reply-note") == "In reply to: which branch?")
        await opened.pilot.press(*"main", "ctrl+s")
        await opened.until(lambda: received(comm_home, "anna"))
        head, rest = received(comm_home, "anna")[0].split("\n", 1)
        assert head.startswith("@anna wrote at 2")
        assert rest == "> which branch?\n>\n> main or wt␛?\n\nmain"


def test_quote_of_a_long_message_has_its_beginning_and_says_there_is_more():
    text = "\n".join(f"line {at}" for at in range(50))
    quote = quote_message(inbox_message(1, "anna", text, 10), ME).split("\n")
    assert quote[1] == "> line 0"
    assert quote[30:] == ["> line 29", "> […]", "", ""]


async def test_user_steps_in_as_themselves_and_only_tab_changes_the_recipient(comm_home):
    home = put_entries(comm_home, anna=IDLE, bob=IDLE)
    mail_to(home, "bob", "I will drop the column", age=50)
    async with joined_dashboard(comm_home) as opened:
        await open_mail(opened, "bob")
        await opened.pilot.press("r", *"no")
        mail_to(home, "anna", "go ahead", sender="bob")
        await opened.until(lambda: "go ahead" in body(opened))
        assert "from You to anna" in opened.screen_text()
        await opened.pilot.press("tab")
        await opened.until(lambda: "from You to bob" in opened.screen_text())
        await opened.pilot.press("ctrl+s")
        await opened.until(lambda: "You, bob" in opened.widget_text("#thread-title") and page_texts(opened))
        sent = read_inbox(comm_home, "bob")[-1]
        assert (sent["from"], [sent["msg"]]) == (ME, page_texts(opened))
        assert sent["msg"].startswith("@anna wrote to @bob at ")
        assert sent["msg"].endswith("> I will drop the column\n\nno")
        assert "> anna wrote: I will drop the column\n  no" in body(opened)
        assert received(comm_home, "anna") == ["go ahead"]


async def test_each_conversation_keeps_its_draft_over_a_restart(comm_home):
    home = put_entries(comm_home, anna=IDLE, bob=IDLE, carl=IDLE)
    mail_to(home, "bob", "one")
    mail_to(home, "bob", "two", sender="carl", age=100)
    async with joined_dashboard(comm_home) as opened:
        await open_mail(opened, "bob")
        await opened.pilot.press("r", "escape")
        assert opened.app.dashboard.drafts.list_unsent() == []
        type_ahead(opened, "r", "x", "escape", "j", "r", "y")
        await opened.until(lambda: compose_area(opened).text == "y")
    async with joined_dashboard(comm_home) as opened:
        await opened.until(lambda: len(opened.app.dashboard.drafts.list_unsent()) == 2)
        await open_mail(opened, "bob")
        assert compose_area(opened).text == "x"
        assert "Draft: y" in opened.screen_text()
        type_ahead(opened, "j", "r", "z", "ctrl+s")
        await opened.until(lambda: received(comm_home, "carl"))
        assert received(comm_home, "carl")[0].endswith(":\n> two\n\nyz")


async def test_reply_that_is_not_delivered_says_why_and_can_be_sent_again(comm_home):
    mail_to(put_entries(comm_home, anna=STALE), ME, "hello", age=5)
    async with joined_dashboard(comm_home) as opened:
        await open_mail(opened, ME)
        await opened.pilot.press("r")
        await opened.until(lambda: "is offline" in opened.widget_text("#reply-note"))
        await opened.pilot.press(*"hi", "ctrl+s", "escape")
        await opened.until(lambda: "Not delivered: FAILED -> @anna: no live" in opened.widget_text("#reply-note"))
        put_entries(comm_home, anna=IDLE)
        await opened.pilot.press("r", "ctrl+s")
        await opened.until(lambda: page_texts(opened) == ["hello", "hi"] and not opened.widget_text("#reply-note"))


@pytest.mark.parametrize("sender", ["no handle!", ME])
async def test_reply_without_a_possible_recipient_says_why(comm_home, sender):
    mail_to(put_entries(comm_home, anna=IDLE), ME, "hello", sender=sender)
    async with joined_dashboard(comm_home) as opened:
        await open_mail(opened, ME)
        await opened.pilot.press("r")
        await opened.until(lambda: opened.widget_text("#message") == "There is nobody here to reply to")


async def test_number_answers_the_question_in_sight_once_it_could_be_read(comm_home, monkeypatch):
    async def press(key, words):
        await opened.pilot.press(key)
        await opened.until(lambda: words in opened.widget_text("#message"), words)

    home = put_entries(comm_home, anna=IDLE)
    ask(home, "0000000a", "Build which?")
    ask(home, "0000000b", "Release which?")
    async with joined_dashboard(comm_home) as opened:
        await open_mail(opened, ME)
        assert "You owe an answer" in opened.widget_text("#thread-title")
        assert "1 2 answer" in opened.widget_text("#keys")
        assert body(opened).count("Press a number") == 1
        monkeypatch.setattr(dialogs, "READ_SECS", 600)
        await press("2", "only just appeared")
        monkeypatch.setattr(dialogs, "READ_SECS", -600)
        await press("3", "has no answer 3")
        assert received(comm_home, "anna") == []
        await opened.pilot.press("2")
        await opened.until(lambda: "You answer" in body(opened) and body(opened).count("your answer") == 1)
        assert "> Build which?\n  next" in body(opened)
        await opened.pilot.press("enter", "k", "r", *"both", "ctrl+s")
        await opened.until(lambda: "owe" not in opened.widget_text("#thread-title"))
        answers = [text.split("\n")[0] for text in received(comm_home, "anna")]
        assert answers == ["[answer 0000000a 2] next", "[answer 0000000b] both"]


async def test_question_that_arrives_above_an_open_and_empty_box_is_answered_from_it(comm_home):
    home = put_entries(comm_home, anna=IDLE)
    mail_to(home, ME, "hello", age=50)
    async with joined_dashboard(comm_home) as opened:
        await open_mail(opened, ME)
        await opened.pilot.press("r")
        ask(home, "0000000a", "Build which?")
        await opened.until(lambda: opened.widget_text("#reply-note") == "This answers: Build which?")
        await opened.pilot.press("1", "ctrl+s")
        await opened.until(lambda: received(comm_home, "anna"))
        assert received(comm_home, "anna")[0].startswith("[answer 0000000a 1] main")


async def test_reply_to_a_later_message_leaves_a_question_open(comm_home):
    home = put_entries(comm_home, anna=IDLE)
    ask(home, "0000000a", "Build which?")
    mail_to(home, ME, "the build is green")
    async with joined_dashboard(comm_home) as opened:
        await open_mail(opened, ME)
        await opened.pilot.press("r", *"ok", "ctrl+s")
        await opened.until(lambda: "Delivered" in opened.widget_text("#message"))
        assert received(comm_home, "anna") == ["ok"]
        assert opened.app.machine_state.answered == {}


async def test_space_leads_to_a_new_question(comm_home):
    home = put_entries(comm_home, anna=IDLE, bob=IDLE)
    ask(home, "0000000a", "Build which?")
    mail_to(home, "bob", "between agents")
    async with joined_dashboard(comm_home) as opened:
        opened.nav.select("bob")
        await opened.pilot.press("m")
        await opened.until(lambda: "between agents" in body(opened))
        assert "1 question for you" in opened.widget_text("#mail-title")
        await opened.pilot.press("space")
        await opened.until(lambda: "Build which?" in body(opened))


async def test_declining_closes_an_undeliverable_question_only_once_its_asker_is_removed(comm_home, monkeypatch):
    monkeypatch.setattr(dialogs, "READ_SECS", -600)
    ask(put_entries(comm_home, anna=STALE), "0000000a", "Build which?")
    async with joined_dashboard(comm_home) as opened:
        await open_mail(opened, ME)
        await opened.pilot.press("0")
        await opened.until(lambda: "stays open" in opened.widget_text("#message"))
        put_entries(comm_home, anna=None)
        await opened.until(lambda: "0 closes it" in body(opened))
        await opened.pilot.press("0")
        await opened.until(lambda: "was not notified" in opened.widget_text("#message"))
        await opened.until(lambda: not opened.fleet.get_mail(ME).questions)


async def test_reply_to_own_broadcast_writes_to_all(comm_home):
    mail_to(put_entries(comm_home, anna=IDLE), "anna", "freeze", sender=ME, to="")
    async with joined_dashboard(comm_home) as opened:
        await open_mail(opened, ME)
        await opened.pilot.press("r")
        await opened.until(lambda: "Write to all agents" in opened.screen_text())


async def test_box_keeps_its_text_through_a_change_of_window_and_the_deletion_of_its_draft(comm_home):
    mail_to(put_entries(comm_home, anna=STALE), ME, "hello")
    async with joined_dashboard(comm_home) as opened:
        drafts = opened.app.dashboard.drafts
        await open_mail(opened, ME)
        await opened.pilot.press("r", "a", "ctrl+s")
        await opened.until(lambda: "FAILED" in opened.widget_text("#message"))
        opened.app.post_message(AppBlur())
        await opened.until(lambda: not opened.app.app_focus)
        opened.app.post_message(AppFocus())
        await opened.until(lambda: compose_area(opened).has_focus)
        await drafts.delete(*drafts.list_unsent())  # as the drafts screen does, which a click on the top bar opens
        await opened.pilot.press("b", "escape")
        await opened.until(lambda: [draft.text for draft in drafts.list_unsent()] == ["ab"])


async def test_reply_to_a_notice_of_no_answer_goes_to_the_asker_and_quotes_the_question(comm_home):
    home = put_entries(comm_home, anna=IDLE, bob=IDLE)
    question = AgentToAgentQuestion("0000000a", "anna", "bob", "Build which?", ())
    mail_to(home, "bob", question.body, age=50)
    mail_to(home, "anna", QuestionReply(UNANSWERED, NO_ANSWER).format_body(question), sender="bob")
    async with joined_dashboard(comm_home) as opened:
        await open_mail(opened, "bob")
        await opened.pilot.press("r")
        await opened.until(lambda: opened.widget_text("#reply-note") == "In reply to: Build which?")
        assert "from You to anna" in opened.screen_text()
