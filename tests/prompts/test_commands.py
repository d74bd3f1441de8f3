"""Commands that prompt, answer, ask or wait send only what was meant, and print other people's text harmlessly."""

import os
from types import SimpleNamespace
from unittest.mock import Mock

import pytest

from sot_tui.base.errors import RefusedError
from sot_tui.cli.commands import send
from sot_tui.cli.commands.questions import wait
from sot_tui.cli.commands.worktree import asking
from sot_tui.cli.shared import agent_lookup, attaching
from sot_tui.client import replying, routes
from sot_tui.comm import questions, registry
from sot_tui.comm.home import get_current_comm_home
from sot_tui.command_types.prompts import AttachmentReport
from sot_tui.fleet import notice_policy
from sot_tui.fleet.planned import task_file
from sot_tui.fleet.queries import turn_progress
from sot_tui.fleet.status import reviews
from sot_tui.git.merges.context import MergeResult
from sot_tui.git.reviews.store import ReviewStore
from sot_tui.git.reviews.values import ReviewComment
from sot_tui.identity import operators
from tests.support.fake_system import JumpingClock
from tests.support.in_process_commands import engine, need, run

__all__ = ["engine", "run"]
pytestmark = pytest.mark.guard


@pytest.fixture
def sent(monkeypatch):
    """Record the recipients of messages, none of which can be delivered."""
    recipients = []
    monkeypatch.setattr(
        routes, "send_message", lambda *args, **_: recipients.append(args[3]) or routes.SendFailure("No")
    )
    return recipients


@pytest.mark.parametrize(
    "words",
    [
        ["prompt", "@peer"],
        ["prompt", "@peer", "--resume", "text"],
        ["prompt", "@peer", "--interrupt", "--when", "in turn", "text"],
        ["prompt", "@peer", "--resume", "--when", "in turn"],
        ["answer", "n1", " "],
        ["answer", "n1", "yes"],
        ["ask", "@peer", "x" * (questions.MAX_TEXT_CHARS + 1)],
        ["ask", "@peer", "Which?", "--choice", "a", "--choice", "a"],
        ["spawn", "--attach", "a.png"],
    ],
)
def test_ambiguous_command_sends_nothing(run, engine, sent, words):
    engine.needs = [need(kind="permission")] if "yes" in words else []
    assert (run(*words)[0], engine.commands, sent) == (2, [], [])


def test_zero_is_a_literal_answer_to_an_open_question(run, engine):
    engine.needs = [need(words="Your answer")]
    run("answer", "n1", "0")
    assert engine.commands == [("answer_need", {"id": "n1", "text": "0"})]


def test_user_answers_through_the_engine_even_from_a_joined_shell(run, engine, monkeypatch):
    monkeypatch.setattr(operators, "is_operator_handle", lambda *_: True)
    monkeypatch.setattr(questions, "read_questions", lambda *_: {"n1": Mock()})
    run("answer", "n1", "1")
    assert [name for name, _ in engine.commands] == ["answer_need"]


def test_text_from_the_engine_cannot_overwrite_a_line(run, engine, monkeypatch):
    engine.needs = [need(text="Run ls\rRun rm")]
    planned = SimpleNamespace(planned={"t": SimpleNamespace(id="t", listed_as="shop/tax", title="Round tax")})
    for line in (
        "needs",
        "answer n1 1",
        "prompt @peer --resume",
        "prompt @peer --interrupt",
        "review @peer --cancel",
        "prompt @peer --interrupt go",
    ):
        code, out, _ = run(*line.split())
        assert (code, bool(out), "\r" in out) == (0, True, False), line
    assert [name for name, _ in engine.commands][-2] == "interrupt_turn"
    engine.outcome |= {"good": False}
    assert "\r" not in run("prompt", "@peer", "go")[2] + run("review", "@peer")[2]
    engine.outcome |= {"good": True}
    monkeypatch.setattr(task_file, "TASK_FILE", SimpleNamespace(load=lambda *_: planned))
    monkeypatch.setattr(questions, "read_questions", lambda *_: {"n1": Mock()})
    sent = replying.SentAnswer("1", "@peer", engine.outcome["sentence"])
    monkeypatch.setattr(replying, "send_reply_to_mail_question", lambda *_: sent)
    harmless = out.splitlines()[0]
    assert run("despawn", "shop/tax")[1] == f"{harmless}\n"
    assert run("answer", "n1", "1")[1] == "sent 1 to @peer\n"


def test_task_from_the_agents_own_session_is_sent_by_the_user(run, engine, capfd):
    home = get_current_comm_home()
    agent = Mock(id="a", address="h")
    asking.send_back_in_order(home, [(agent, MergeResult(ok=False, message=""))], "merge")
    for run.not_user in ("", "it is an agent"):
        asking.send_task_to_agent(home, SimpleNamespace(name="h"), agent, "Fix it")
    assert engine.commands[-1] == ("send", {"to": "h", "text": "Fix it"})
    assert "\r" not in capfd.readouterr().out


def test_note_about_a_mentioned_file_is_harmless(capfd):
    for reply in (RefusedError("a\rb"), AttachmentReport(True, "a\rb")):
        attaching.upload_attachments(Mock(**{"run.side_effect": [reply]}), "See @cart.py")
    err = capfd.readouterr().err
    assert (err.count("note: "), "\r" in err) == (2, False)


def test_commands_report_a_missing_engine_or_registry(run, monkeypatch, request):
    assert run("prompt", "@nobody", "go")[2] == run("review", "@nobody")[2].replace("review", "prompt")
    run.registry("damaged")
    for words in (["needs"], ["wait", "@peer"], ["ask", "@peer", "Why?"], ["changes", "@peer"]):
        code, out, err = run(*words)
        assert (code, out, "registry could not be read" in err) == (1, "", True), words
    with monkeypatch.context() as patch:
        patch.setenv("SOT_COMM_HOME", str(run.project / "missing"))
        assert run("needs")[:2] == (1, "")
    request.getfixturevalue("engine")
    assert "nothing was sent" in run("prompt", "@peer", "go")[2]


def test_question_is_sent_only_to_somebody_who_can_answer(run, engine, sent):
    assert "cannot ask itself" in run("ask", "@h", "Why?")[2]
    engine.reply = {"live": False}
    assert ("nobody is there" in run("ask", "@operator", "Why?")[2], sent) == (True, [])
    assert (run("ask", "@peer", "Why?")[:2], sent) == ((1, ""), ["peer"])


def test_wait_refuses_an_invalid_subject(run):
    assert "was asked no question" in run("wait", "@peer", "--reply", "0123abcd", "--timeout", "0")[2]
    assert run("wait", "@../peer", "--timeout", "0")[:2] == (1, "")


def test_wait_succeeds_only_when_the_work_is_known_to_be_done(run, monkeypatch):
    home = get_current_comm_home().replace(clock=JumpingClock())

    def wait_for(waiter=None, **options):
        return (waiter or wait.AgentWaiter(home, "h", None, "")).wait_and_report(0, as_json=False, **options)

    def check_turn(*_, turn_is_due, **__):
        return SimpleNamespace(status="", outcome="" if turn_is_due else "done", text="")

    monkeypatch.setattr(turn_progress, "check_whether_turn_has_ended", check_turn)
    monkeypatch.setattr(
        turn_progress, "include_check", lambda *_: SimpleNamespace(status="", outcome="failed", text="")
    )
    monkeypatch.setattr(notice_policy, "does_new_mail_start_turn", lambda _: True)
    assert (wait_for(), wait_for(check=True)) == (0, 1)
    run.mail({"from": "peer", "to": "h", "msg": "More"})
    assert wait_for() == 124
    held = Mock(id="t", held_since=1, listed_as="shop/a", **{"describe_wait.return_value": "held"})
    with monkeypatch.context() as patch:
        patch.setattr(task_file, "TASK_FILE", SimpleNamespace(load=lambda *_: SimpleNamespace(planned={"t": held})))
        assert wait_for(wait.PlannedTaskWaiter(home, held)) == 1
    run.registry("damaged")
    assert wait_for() == 124


@pytest.mark.usefixtures("run")
def test_wait_for_a_reply_keeps_the_asker_online_and_tells_no_answer_from_an_answer(monkeypatch):
    home = get_current_comm_home().replace(clock=JumpingClock())
    question = questions.AgentToAgentQuestion("0123abcd", "h", "far", "", ())
    monkeypatch.setattr(registry, "update_last_seen", touch := Mock())
    assert wait.AgentWaiter(home, "far", question, "h").wait_and_report(0.1, as_json=False) == 124
    touch.assert_called_with(home, "h")
    monkeypatch.setattr(questions, "find_reply", lambda *_: questions.QuestionReply(questions.UNANSWERED, ""))
    assert wait.AgentWaiter(home, "far", question, "h").wait_and_report(0, as_json=False) == 1


@pytest.mark.parametrize(("not_user", "accepts_prompts"), [("it is an agent", True), ("", False)])
def test_task_is_a_prompt_only_from_the_user_to_an_agent_that_takes_one(
    run, engine, monkeypatch, not_user, accepts_prompts
):
    monkeypatch.setattr(send, "send_message", mail := Mock())
    run.not_user = not_user
    home = get_current_comm_home()
    agent = SimpleNamespace(id="a", address="peer", is_registered=True, accepts_prompts=accepts_prompts)
    assert not asking.send_back_in_order(home, [(agent, MergeResult(ok=False, message=""))], "merge")
    asking.send_task_to_agent(home, SimpleNamespace(name="h"), agent, "Fix it")
    assert (engine.commands, mail.call_args.args) == ([], ("@peer", "Fix it"))


def test_attachment_that_the_agent_cannot_take_is_refused(tmp_path):
    (tmp_path / "a.txt").write_text("a")
    text = attaching.append_attachments("See", SimpleNamespace(options=[(attaching.ATTACH, f"{tmp_path}/a.txt")]))
    for reply in (RefusedError("No"), AttachmentReport(True, "No", as_paths=True)):
        with pytest.raises(RefusedError, match="No"):
            attaching.upload_attachments(Mock(**{"run.side_effect": [reply]}), text)


@pytest.mark.parametrize(("root", "reason"), [("", "has no folder"), ("/none", "run the command there")])
def test_folder_that_this_machine_lacks_is_refused(root, reason):
    with pytest.raises(RefusedError, match=reason):
        agent_lookup.require_local_agent_folder(Mock(root=root, is_local=False))


def test_review_prints_findings_harmlessly_and_stops_waiting_if_none_can_come(run, engine, monkeypatch):
    def review(*states):
        stored = [{str(run.project): reviews.AgentReview(state=state)} for state in states]
        monkeypatch.setattr(
            "sot_tui.cli.commands.worktree.review.reviews",
            Mock(
                wraps=reviews,
                DONE=reviews.DONE,
                RUNNING=reviews.RUNNING,
                REVIEW_FILE=Mock(load=Mock(side_effect=stored)),
            ),
        )
        return run("review", "@peer")

    ReviewStore(os.environ, str(run.project)).save_comment(
        ReviewComment("1", text="Bad\rGood", author="codex", severity="high")
    )
    code, out, _ = review(reviews.DONE)
    assert (code, "Bad" in out, "\r" in out) == (0, True, False)
    assert "the review was cancelled" in review("")[2]
    engine.reply = RefusedError("the engine is gone")
    assert "the engine is gone" in review(reviews.RUNNING)[2]
