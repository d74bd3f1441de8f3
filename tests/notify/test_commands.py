"""The notification commands send nothing unasked, and only the user can turn on answers from a phone."""

import json
import os
from pathlib import Path
from types import SimpleNamespace
from unittest.mock import Mock

import pytest

from sot_tui.base.errors import RefusedError
from sot_tui.cli.commands import notify, notifyd
from sot_tui.comm.home import get_current_comm_home
from sot_tui.notify import sender, settings
from sot_tui.notify.decision_log import PushSendResult
from sot_tui.notify.phone import listener, switch
from tests.support.in_process_commands import engine, run

__all__ = ["engine", "run"]

pytestmark = pytest.mark.guard


STOP = json.dumps({"hook_event_name": "Stop", "session_id": "s1"}).encode()
DELIVERED = PushSendResult(delivered=True, status=200)
FAILED = PushSendResult(delivered=False, status=500)


@pytest.fixture(autouse=True)
def server(monkeypatch):
    """Stand in for the push server and the notification daemon."""
    stand_in = Mock(**{"send.return_value": DELIVERED, "read.return_value": DELIVERED, "submit.return_value": True})
    monkeypatch.setenv("STEWARD_NTFY_URL", "https://ntfy.invalid/topic")
    monkeypatch.delenv("TMUX_PANE", raising=False)
    monkeypatch.setattr(sender.PushSender, "send", stand_in.send)
    monkeypatch.setattr(listener, "check_topic_is_readable", stand_in.read)
    monkeypatch.setattr(notify, "submit_to_notify_daemon", stand_in.submit)
    return stand_in


def is_on():
    return os.path.exists(switch.get_phone_answer_settings_path(os.environ))


def test_phone_answers_are_turned_on_only_by_the_user_and_only_if_they_work(run, server, monkeypatch):
    def refusal():
        code, _, err = run("notify", "answers", "on")
        assert (code, is_on()) == (1, False)
        return err

    run.not_user = "it is an agent"
    assert "only a person" in refusal()
    run.not_user = ""
    server.read.side_effect = [FAILED, *[DELIVERED] * 3]
    assert "cannot be read" in refusal()
    server.send.side_effect = [FAILED, DELIVERED, FAILED, DELIVERED, DELIVERED]
    assert "could not post" in refusal()
    assert "was not delivered" in refusal()
    assert (run("notify", "answers", "on")[0], is_on()) == (0, True)
    assert (run("notify", "answers", "off")[0], is_on()) == (0, False)
    monkeypatch.setenv("STEWARD_NTFY_DISABLED", "true")
    assert "notifications are off" in refusal()
    assert "turned off" in run("notify", "test")[2]


def test_dry_run_sends_nothing_and_has_a_time_limit(run, server, monkeypatch):
    monkeypatch.setattr(notify, "_read_stdin", lambda: STOP)
    assert run("notify", "--dry-run")[1]
    assert (server.mock_calls, run.alarms) == ([], [notify.TOTAL_SECS])


@pytest.mark.usefixtures("run")
def test_push_survives_a_bad_window_name_but_not_being_switched_off(server, monkeypatch):
    monkeypatch.setattr(settings, "tmux_window_name", lambda _: "a\x1bb")
    notify.send_push_for_hook_input(STOP, "claude-code")
    assert server.submit.call_args.args[0].workspace == ""
    monkeypatch.setenv("SOT_WORKSPACE_ID", "a")
    monkeypatch.setenv("STEWARD_NTFY_DISABLED", "true")
    socket = Path(settings.get_notify_socket_path(os.environ))
    socket.parent.mkdir(exist_ok=True)
    socket.touch()
    notify.send_push_for_hook_input(STOP, "claude-code")
    assert server.submit.call_count == 1


def test_hook_does_not_fail_on_unreadable_input(run, monkeypatch):
    monkeypatch.setattr(notify, "os", SimpleNamespace(environ=os.environ, read=Mock(side_effect=OSError)))
    code, _, err = run("notify")
    assert (code, "stdin could not be read" in err) == (0, True)


def test_dialog_is_left_to_the_engine_only_if_that_is_known_to_push_it(engine, monkeypatch):
    def is_left():
        return notifyd._will_daemon_notify_about_dialog(get_current_comm_home(), None, "s1")

    engine.reply = {"pushes": ["s1"]}
    assert not is_left()
    monkeypatch.setattr(switch, "read_phone_answer_settings", lambda *_: True)
    assert is_left()
    engine.reply = RefusedError("No answer")
    assert not is_left()


def test_unreadable_digest_is_retried(capfd):
    gate = Mock(**{"send_digest.side_effect": [OSError, None]})
    notifyd._send_quiet_hours_digests(gate, "box", Mock(), Mock(**{"wait.side_effect": [False, False, True]}))
    assert (gate.send_digest.call_count, "could not be read" in capfd.readouterr().err) == (2, True)
