"""The mail commands refuse a caller or a message that they cannot vouch for, and report what failed."""

import os
import shlex
from types import SimpleNamespace
from unittest.mock import Mock

import pytest

from sot_tui.base.errors import UnreadableError
from sot_tui.cli.commands import send
from sot_tui.cli.shared import console, paged_poll
from sot_tui.client import endpoints, replying, routes, rpc
from sot_tui.comm import questions, registry, registry_lock
from sot_tui.fleet import unopened_mail
from sot_tui.identity import ancestry, entry_updates, join_isolation, operators, session_identity, turns
from tests.support.in_process_commands import run

__all__ = ["run"]
pytestmark = pytest.mark.guard

MESSAGE = {"from": "peer", "to": "h", "msg": "Hello"}


@pytest.fixture
def sent(monkeypatch):
    """Record the recipients of messages and notices. Nothing is delivered."""
    recipients = []
    monkeypatch.setattr(
        routes, "send_message", lambda *args, **_: recipients.append(args[3]) or routes.SendFailure("No")
    )
    monkeypatch.setattr(rpc, "send_request", lambda *_: recipients.append("everybody"))
    monkeypatch.setattr(endpoints, "find_hub", lambda *_: SimpleNamespace(endpoint="stand-in", warnings=()))
    return recipients


def test_refused_caller_reads_sends_and_changes_nothing(run, sent, monkeypatch):
    resolve = session_identity.resolve_identity
    before = run.agents()
    monkeypatch.setattr(
        session_identity, "resolve_identity", lambda *a, **k: resolve(*a, **k).replace(refusal="a sub-agent")
    )
    monkeypatch.setattr(questions, "read_questions", lambda *_: {"n1": Mock()})
    monkeypatch.setattr(replying, "send_reply_to_mail_question", lambda *_: sent.append("reply"))
    run.mail(MESSAGE)
    for line in ("context", "leave", "poll", "status done", "relay send --all Hello", "ask @peer Why"):
        code, out, err = run(*line.split())
        assert (code, out, "a sub-agent" in err) == (1, "", True), line
    run("answer", "n1", "1")
    assert (run.agents(), sent) == (before, [])


def test_users_address_is_refused_to_a_process_that_is_not_the_user(run, monkeypatch):
    monkeypatch.setattr(operators, "is_operator_handle", lambda *_: True)
    monkeypatch.setattr(ancestry, "explain_why_process_is_not_user", lambda *_: "it is an agent")
    run.mail(MESSAGE)
    assert run("poll")[:2] == (1, "")


@pytest.mark.parametrize(
    ("line", "reason"),
    [
        ("send @peer --broadcast Hello", "one target"),
        ("send Hello there", "no target"),
        ("send @peer ''", "is empty"),
        ("send @../peer Hello", "FAILED -> @../peer"),
        ("send @peer --file missing", "nothing was sent"),
        ("send @peer --file long", "nothing was sent"),
        ("send @peer --file binary", "nothing was sent"),
        ("send @peer --unknown --help", "Usage"),
        ("relay send @peer '' ''", "empty message"),
        ("join --name ' '", "cannot be empty"),
        ("ask @operator Why", "nobody is there"),
        ("wait @peer --timeout nan", "number of seconds"),
    ],
)
def test_command_with_bad_input_sends_nothing(run, sent, monkeypatch, line, reason):
    monkeypatch.setattr(send, "BODY_LIMIT", 4)
    (run.project / "long").write_text("12345")
    (run.project / "binary").write_bytes(b"\xe9")
    run.book(run.agents() | {"operator-box": run.entry()})
    code, _, err = run(*shlex.split(line))
    assert (bool(code), sent) == (True, [])
    assert reason in err


def test_sender_gets_no_copy_of_a_broadcast_and_is_live_when_it_asks(run, sent):
    run.book({"h": run.entry(age=10**6), "peer": run.entry()})
    before = run.agents()["h"]
    run("ask", "@peer", "Why?")
    assert run.agents()["h"]["last_seen"] > before["last_seen"]
    run("send", "--broadcast", "Hello")
    assert sent == ["peer", "peer"]


def test_notice_fails_with_the_error_that_no_daemon_runs(run):
    assert run("relay", "send", "--all", "Hello")[2].endswith(f"ERROR: {routes.NO_DAEMON}\n")


def test_leave_does_not_remove_another_agent_that_shares_the_identity_file(run, monkeypatch):
    monkeypatch.setattr(join_isolation, "is_using_other_agents_handle", lambda *_: True)
    run("leave")
    assert "h" in run.agents()


def test_context_is_safe_to_evaluate(run, monkeypatch):
    folder = run.project / "a;b"
    folder.mkdir()
    monkeypatch.chdir(folder)
    assert f"PROJECT_ROOT='{folder}'\n" in run("context")[1]


def test_mail_stays_unread_if_poll_cannot_save_its_progress(run, monkeypatch):
    run.mail(MESSAGE | {"msg": "x" * 20_000})
    with monkeypatch.context() as patch:
        patch.setattr(paged_poll, "is_run_by_agent", lambda *_: True)
        patch.setattr(paged_poll, "save_read_position", lambda *_: False)
        assert run("poll")[0] == 1
    monkeypatch.setattr(operators, "is_operator_handle", lambda *_: True)
    monkeypatch.setattr(ancestry, "explain_why_process_is_not_user", lambda *_: "")
    monkeypatch.setattr(unopened_mail, "record_messages_as_unopened", Mock(side_effect=UnreadableError("damaged")))
    assert "these messages stay unread" in run("poll", "--all")[2]


def test_status_and_lock_clear_report_their_failures(run, monkeypatch):
    monkeypatch.setattr(
        entry_updates, "apply_status_updates", lambda *_: Mock(spec=registry.RegistryWriteFailed, message="No")
    )
    monkeypatch.setattr(
        registry_lock, "clear_stale_lock", lambda _: Mock(spec=registry_lock.RegistryLockNotCleared, message="No")
    )
    assert run("status", "done") == run("lock-clear") == (1, "", "No\n")
    monkeypatch.setattr(turns, "record_turn_start", start := Mock())
    run("status", "prompt")
    assert "/" not in str(start.call_args.args[2])
    monkeypatch.setenv("SOT_COMM_ROW_HANDLE", "../h")
    assert run("status", "dialog")[0] == 2


def test_output_has_no_escape_sequence_and_survives_any_text(capfd, monkeypatch):
    console.print_stderr("a\x1b[2J\nb")
    assert console._encode_utf8("a\ud800") == "a\ufffd".encode()
    with monkeypatch.context() as patch:
        patch.setattr(os, "isatty", lambda _: True)
        console.write_stdout(b"\x1b[2J")
    out, err = capfd.readouterr()
    assert ("\x1b" in out + err, err.count("\n")) == (False, 1)


def test_action_still_counts_if_its_result_cannot_be_printed(monkeypatch):
    monkeypatch.setattr(console, "_write_text_to_descriptor", Mock(side_effect=BrokenPipeError(32, "closed")))
    console.print_result("filed")
    console.print_stderr("note")
