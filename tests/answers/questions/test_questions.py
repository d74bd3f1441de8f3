"""`ask`, `answer` and `wait` between real processes, and questions in the list."""

import fcntl
import os
import re
from concurrent.futures import ThreadPoolExecutor

import pytest

from sot_tui.base.disk import Disk
from sot_tui.base.errors import RefusedError
from sot_tui.client import replying
from sot_tui.client.local_engine import EngineRefusal, LocalEngineClient
from sot_tui.comm import mounts, questions
from sot_tui.comm.home import ensure_comm_home, get_current_comm_home
from sot_tui.command_types.mail import SendMessage
from sot_tui.fleet import needs, open_questions
from sot_tui.fleet.values.fleet import Fleet
from sot_tui.fleet.values.mail import InboxSummary
from sot_tui.fleet.values.registry import RegistryEntry
from tests.answers.questions.conftest import read_event_log
from tests.answers.questions.question_sessions import COMMAND, QuestionSession
from tests.support.polling import until

pytestmark = pytest.mark.e2e


@pytest.fixture
def pair(machine):
    ensure_comm_home(get_current_comm_home())
    mounts.write_lock_manager_file_if_hub(get_current_comm_home(), named_hub=True)
    return QuestionSession(machine.folder, "a"), QuestionSession(machine.folder, "b")


def test_asker_gets_the_intended_answer_from_a_number_words_or_free_text(machine, pair):
    a, b = pair
    for words, meant in ((["2"], 'v"] 2'), (["7"], "7"), (["--text", "2"], "2"), (["the", "old\none"], "the old\none")):
        name = a.ask("@b", choices=("main\\", 'v"] 2'))
        assert b.run("answer", name, *words).returncode == 0
        assert a.wait("@b", name) == (0, "answered", meant)
    for done, why in ((b.run("answer", name, "1"), "already answered"), (a.run("answer", name, "1"), "no question")):
        assert (done.returncode, why in done.stderr) == (1, True)
    assert not list(machine.folder.glob("comm/read/*.cursor"))


@pytest.mark.parametrize(("conversation", "is_told"), [("c1", True), ("", False)])
def test_ask_prints_only_the_id_and_tells_an_agent_that_the_answer_wakes_it(pair, monkeypatch, conversation, is_told):
    monkeypatch.setenv("CLAUDE_CODE_SESSION_ID", conversation)
    asked = pair[0].run("ask", "@b", "which branch?")
    assert re.fullmatch(rf"{questions.ID_PATTERN}\n", asked.stdout)
    assert ("wakes you" in asked.stderr) is is_told
    assert asked.stdout.strip() not in asked.stderr


@pytest.mark.usefixtures("pair")
def test_refusal_that_callers_handle_has_a_code(machine):
    def send_as_user(to):
        with pytest.raises(EngineRefusal) as refusal:
            LocalEngineClient(get_current_comm_home(), os.environ).run(SendMessage(to, "hello"))
        return refusal.value.code

    assert send_as_user("a") == "not_running"
    machine.start()
    assert (send_as_user("a"), send_as_user("not joined/")) == ("not_joined", "")


def test_one_answer_is_filed_even_if_many_race_or_the_mark_is_lost(pair):
    def tries(words):
        try:
            return bool(replying.send_reply_to_mail_question(home, os.environ, "b", asked, asked.parse_answer(words)))
        except RefusedError:
            return False

    class ChecksLock(Disk):
        def open(self, path, flags):
            if path.endswith("a.lock"):  # about to file
                with open(questions.reply_log_path(home, "b")) as marks, pytest.raises(BlockingIOError):
                    fcntl.flock(marks, fcntl.LOCK_SH | fcntl.LOCK_NB)
            return super().open(path, flags)

    home = get_current_comm_home().replace(disk=ChecksLock())
    name = pair[0].ask("@b")
    asked = questions.read_questions(home, "b")[name]
    with ThreadPoolExecutor(8) as pool:
        assert sum(pool.map(tries, "12345678")) == 1
    os.unlink(questions.reply_log_path(home, "b"))
    assert not tries("9")
    assert questions.read_replied_question_ids(home, "b") == {name}


def test_turn_that_ends_without_an_answer_gets_one_reminder_and_the_asker_is_told_once(pair):
    a, b = pair
    name = a.ask("@b")
    assert "New sot-comm mail" in b.run_stop_hook()
    assert f"sot-tui answer {name}" in b.run_stop_hook()
    assert b.run_stop_hook() == b.run_stop_hook() == ""
    assert a.wait("@b", name) == (1, "unanswered", "its turn ended without an answer")
    assert a.run("poll").stdout.count("without an answer") == 1
    b.run("answer", name, "1")
    assert a.wait("@b", name) == (0, "answered", "main")


def test_wait_exits_with_the_code_for_each_state(machine, pair):
    a, b = pair
    name = a.ask("@b")
    QuestionSession(machine.folder, "c").run("send", "@a", f"[answer {name} 1] main")
    assert a.wait("@b", name, 0)[:2] == (124, "timeout")
    b.run("status", "blocked", "drop it?")
    assert a.wait("@b") == (4, "blocked", "drop it?")
    b.run("status", "done", "built")
    assert a.wait("@b") == (0, "done", "built")
    b.run("leave")
    assert a.wait("@b", name)[:2] == (1, "ended")
    assert a.run("wait", "@b", "--timeout", "inf").returncode == 2


def test_user_can_answer_by_key_words_or_reply_but_an_agent_cannot_answer_for_them(machine, claude, open_dashboard):
    machine.start()
    asker = QuestionSession(machine.folder, "asker")
    terminal = open_dashboard()
    until(lambda: (by := machine.ask("tui.person"))["window"] and by["live"])
    names = [asker.ask("@operator", f"which {what}?") for what in ("branch", "tag", "base")]
    assert "only a person" in claude.start(COMMAND, "answer", names[0], "1").result()[2]
    until(lambda: [one["id"] for one in machine.ask("tui.needs")["needs"]] == names)
    terminal.wait_for_text("1 asks")
    terminal.press("Space")
    terminal.answer("2 more waiting", "1")
    terminal.wait_for_text("1 more waiting")
    terminal.wait_for_text("Sent “main” to asker (which branch?)")
    terminal.send("rneither\r")
    assert machine.run_engine_command(
        "send", to="asker", text=f"@asker wrote:\n> [question {names[2]}] …\n> (To…\n\n2\n"
    )["good"]
    assert [asker.wait("@operator", name)[2] for name in names] == ["main", "neither", "v2"]
    terminal.wait_for_text("Nobody needs you")
    assert machine.list_json()["counts"]["mail"] == 0
    until(
        lambda: (
            re.search(r"in another window \(pid \d+, pts/\d+\): sent “main”", read_event_log(machine))
            and re.search(r"by a command \(pid \d+.*\): sent “v2”", read_event_log(machine))
        )
    )
    terminal.press("q")
    until(lambda: not machine.ask("tui.person")["window"])
    assert asker.run("ask", "@operator", "hello?").returncode == 0


@pytest.mark.parametrize("name", ["operator", "Operator", "operator-box"])
def test_agent_named_like_the_user_is_not_asked_in_place_of_the_user(machine, pair, name):
    namesake = QuestionSession(machine.folder, name)
    pair[0].run("ask", "@operator", "ship it?")
    assert "ship it?" not in namesake.run("poll").stdout


@pytest.mark.guard
def test_question_of_an_asker_without_a_line_is_listed_even_after_it_is_read():
    asked = open_questions.convert_mailed_question_to_request(
        questions.AgentToAgentQuestion("0" * 8, "far", "me", "which?", (), since=1.0)
    )
    for unread, now, count in ((1, 2, 1), (0, 2, 1), (0, 100_000, 0)):
        fleet = Fleet(
            operator="me",
            registry_entries={"me": RegistryEntry("me")},
            mail={"me": InboxSummary(unread=unread, questions=(asked,))},
        )
        assert [one["id"] for one in needs.list_items_needing_user(fleet, {}, now)].count(asked.id) == count
