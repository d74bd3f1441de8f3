"""The user's cursor passes only lines that were shown, and every count of their new mail agrees."""

import fcntl
import json
import os
import tempfile
from copy import replace
from pathlib import Path

import pytest
from hypothesis import HealthCheck, given, settings, strategies as st

from sot_tui.base.clock import format_timestamp
from sot_tui.cli import dispatch
from sot_tui.engine import fleet_events
from sot_tui.engine.client import MarkMessagesShown
from sot_tui.engine.commands import CommandContext
from sot_tui.engine.mail import commands as mail_commands, user_store
from sot_tui.engine.mail.mail_service import create_mail_service
from sot_tui.fleet import opened_mail, unopened_mail
from sot_tui.fleet.values.engine import EngineRole
from tests.mail.unit.conftest import Mailroom
from tests.mail.unit.users_mail import ME, UsersMail
from tests.support.fake_system import EPOCH

__all__ = ["mail_commands"]  # importing it registers its handlers
pytestmark = pytest.mark.guard

QUESTION = "[question 0123abcd] Which?"


@pytest.fixture
def run_verb(monkeypatch, capfd):
    def run(desk, *arguments):
        with monkeypatch.context() as patch:
            patch.setenv("SOT_COMM_HOME", desk.home.path)
            assert dispatch.main(list(arguments)) == 0
        return capfd.readouterr().out

    return run


def test_cursor_waits_at_a_message_that_was_not_shown_and_then_catches_up(desk):
    for sender in ("api", "web", "api"):
        desk.send(sender, ME)
    assert desk.show("api").succeeded
    assert (desk.read_cursor(), desk.count_both_ways()) == (1, (1, 1))
    desk.show("web")
    assert (desk.read_cursor(), desk.count_both_ways()) == (3, (0, 0))


def test_answered_question_counts_as_shown_but_another_with_its_id_does_not(desk):
    desk.send("api", ME, QUESTION)
    desk.send("web", ME)
    desk.send("api", ME, f"{QUESTION} And why?")
    desk.show("web")
    assert desk.read_cursor() == 0
    desk.answer("0123abcd")
    assert [message.opened for message in desk.read_pair("api").messages] == [True, False]
    desk.show("web")
    assert (desk.read_cursor(), desk.count_both_ways()) == (2, (1, 1))


def test_mail_behind_an_ignored_broadcast_never_becomes_new_again(desk, monkeypatch):
    monkeypatch.setattr(user_store, "MARKS_LIMIT", 3)
    desk.send("web", ME, to="")
    for _ in range(10):
        desk.send("api", ME)
        desk.show("api")
    desk.restart()
    assert (desk.read_cursor(), desk.count_both_ways()) == (0, (0, 0))
    (broadcast,) = (summary.latest for summary in desk.list_threads().threads if summary.has_unshown)
    desk.service.mark_shown(ME, [broadcast])
    desk.restart()
    assert (desk.read_cursor(), len(desk.store.list_opened_marks(ME))) == (11, 3)


def test_json_keeps_the_protocols_numbers_while_needs_leave_out_what_was_read(desk, run_verb):
    desk.send("docs", ME, to="")
    desk.send("api", ME, second=1)
    desk.send("web", ME, second=2)
    desk.show("api")
    listed = json.loads(run_verb(desk, "list", "--json"))
    (mail,) = (agent["mail"] for agent in listed["agents"] if agent["handle"] == ME)
    assert (mail["unread"], mail["waiting"], mail["oldest"]) == (2, 0, format_timestamp(EPOCH + 1))
    assert [need["since"] for need in listed["needs_you"]] == [format_timestamp(EPOCH + 2)]
    assert len(json.loads(run_verb(desk, "needs", "--json"))["needs"]) == 1
    desk.show("web")
    assert json.loads(run_verb(desk, "needs", "--json"))["needs"] == []


def test_message_that_was_read_ahead_is_not_new_while_the_inbox_is_unreadable(desk):
    desk.send("web", ME, to="")
    desk.send("api", ME)
    desk.show("api")
    fleet = desk.fleet.replace(mail={ME: desk.count()})
    desk.inbox(ME).unlink()
    desk.inbox(ME).mkdir()
    assert fleet_events._apply_mail_counts(fleet, {ME: desk.count()}).get_mail(ME).unseen_count == 0


def test_message_counts_once_if_a_poll_could_not_save_the_cursor(desk):
    desk.send("api", ME)
    desk.send("api", ME, QUESTION)
    desk.poll(saves_cursor=False)
    assert desk.count_both_ways() == (1, 1)


def test_message_that_was_polled_while_it_was_shown_does_not_stay_new(desk):
    desk.send("api", ME)
    desk.poll()
    polled = unopened_mail.read_unopened_messages(desk.home, desk.state)
    desk.show("api")
    unopened_mail.write_unopened_messages(desk.home, desk.state, polled)
    assert desk.count_both_ways() == (0, 0)


def test_message_that_is_polled_during_a_listing_stays_new(desk, monkeypatch):
    def poll_first(handle):
        desk.send("web", ME)
        desk.poll()
        return get_unopened(handle)

    get_unopened = desk.store.get_unopened_messages
    desk.send("api", ME)
    with monkeypatch.context() as patch:
        patch.setattr(desk.store, "get_unopened_messages", poll_first)
        desk.list_threads()
    assert desk.count_both_ways() == (2, 2)


def test_line_that_has_replaced_a_shown_one_is_new(desk):
    desk.send("api", ME)
    page = desk.read_pair("api")
    desk.inbox(ME).write_bytes(b"")
    desk.send("api", ME, "another one")
    desk.service.mark_shown(ME, page.messages)
    assert (desk.read_cursor(), desk.count_both_ways()) == (0, (1, 1))


def test_locked_inbox_can_be_read_and_its_cursor_catches_up_later(desk, monkeypatch):
    monkeypatch.setenv("SOT_INBOX_READ_WAIT_SECS", "0")
    desk.send("api", ME)
    with desk.inbox(ME).with_suffix(".lock").open("w") as lock:
        fcntl.flock(lock, fcntl.LOCK_EX)
        assert desk.show("api").succeeded
    assert (desk.read_cursor(), desk.count_both_ways()) == (0, (0, 0))
    desk.send("web", ME)
    desk.show("web")
    assert desk.read_cursor() == 2


def test_cursor_that_cannot_be_saved_is_reported(desk):
    desk.send("api", ME)
    Path(desk.home.cursor_path(ME)).mkdir()
    assert "could not be written" in desk.show("api").message


@pytest.mark.parametrize("mark", ["", "1-1\napi 1 1-1", "\ud800", "1" * 9000], ids=range(4))
def test_malformed_mark_is_not_stored(desk, mark):
    desk.send("api", ME)
    (message,) = desk.read_pair("api").messages
    desk.service.mark_shown(ME, [replace(message, mark=mark)])
    assert opened_mail.read_marks_file(desk.home, desk.store.folder) == ""


def test_agents_mail_cannot_be_marked(desk):
    desk.send("web", "api")
    assert not desk.service.mark_shown("api", desk.read_pair("web", "api").messages).succeeded
    assert os.listdir(desk.home.cursor_folder) == []


@pytest.mark.parametrize("role", EngineRole)
async def test_only_the_host_marks_messages(desk, stopped_engine, role):
    desk.send("api", ME)
    core = stopped_engine.core
    core.provide(create_mail_service, desk.service)
    core.fleet = desk.fleet.replace(role=role)
    await CommandContext(core).run_command(MarkMessagesShown(desk.read_pair("api").messages))
    assert desk.read_cursor() == (1 if role is EngineRole.HOST else 0)


@pytest.mark.parametrize("role", EngineRole)
def test_only_the_host_forgets_the_polled_messages_of_a_replaced_inbox(desk, role):
    desk.send("api", ME)
    desk.poll()
    desk.inbox(ME).write_bytes(b"another line\n")
    desk.fleet = desk.fleet.replace(role=role)
    assert [summary.unread for summary in desk.list_threads().threads] == [0]
    assert len(desk.store.get_unopened_messages(ME)) == (0 if role is EngineRole.HOST else 1)


# -- any mix

ARRIVALS = ("plain", "question", "broadcast", "damaged", "torn", "to an agent")
STEPS = st.tuples(
    st.sampled_from([*ARRIVALS, "show", "show", "show", "answer", "poll", "restart"]),
    st.sampled_from(["api", "unlisted"]),
    st.integers(0, 30),
)


def deliver(desk, kind, sender, second, question_id):
    if kind == "damaged":
        desk.append(ME, b"not JSON\n")
    elif kind == "torn":
        desk.append(ME, f'{{"from":"{sender}","to":"{ME}","repo":"r","msg":"cut'.encode())
    elif kind == "broadcast":
        for handle in (ME, "api"):
            desk.send(sender, handle, second=second, to="")
    elif kind == "question":
        desk.send(sender, ME, f"[question {question_id}] Which?", second)
    else:
        desk.send(sender, ME if kind == "plain" else "api", second=second)


@settings(suppress_health_check=[HealthCheck.function_scoped_fixture, HealthCheck.too_slow])
@given(steps=st.lists(STEPS, min_size=8, max_size=20))
def test_counts_agree_and_no_cursor_passes_an_unshown_line(tmp_path, monkeypatch, run_verb, steps):
    monkeypatch.setenv("SOT_SELF_HOST", "box")
    desk = UsersMail(Mailroom(Path(tempfile.mkdtemp(dir=tmp_path), "comm")))
    desk.append(ME, b"")
    shown = set()
    for kind, sender, number in steps:
        total = desk.inbox(ME).read_bytes().count(b"\n")
        messages = [message for entry in desk.list_threads().threads for message in desk.read(entry.thread).messages]
        assert sorted(message.line for message in messages if message.inbox == ME) == list(range(1, total + 1))
        before = desk.read_cursor()
        if kind in ARRIVALS:
            deliver(desk, kind, sender, number, question_id=f"{total + 1:08}")
        elif kind == "show" and messages:
            chosen = messages[number % len(messages) :: -2]
            assert desk.service.mark_shown(ME, chosen).succeeded
            shown.update(message.line for message in chosen if message.inbox == ME)
            assert desk.read_cursor() + 1 not in shown
        elif kind == "answer" and (asked := desk.count().questions):
            question_id = asked[number % len(asked)].id
            desk.answer(question_id)
            shown.add(int(question_id))
        elif kind == "poll":
            desk.poll()
            before = total
        elif kind == "restart":
            desk.restart()
        assert desk.read_cursor() >= before
        assert shown.issuperset(range(before + 1, desk.read_cursor() + 1))
        assert set(os.listdir(desk.home.cursor_folder)) <= {f"{ME}.cursor"}
        in_threads, in_top_bar = desk.count_both_ways()
        assert in_threads == in_top_bar
    assert json.loads(run_verb(desk, "list", "--json"))["counts"]["mail"] == desk.count().unseen_count
