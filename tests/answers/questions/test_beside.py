"""Questions and buttons beside messages, snoozing and a separate notifier."""

import json
import os
import subprocess
import sys

import pytest

from sot_tui.comm.home import get_current_comm_home
from sot_tui.notify import hook, settings, socket_lines
from sot_tui.notify.socket_lines import NotifyRequestFrame
from tests.answers.questions.conftest import read_event_log, start_daemon
from tests.answers.questions.question_sessions import COMMAND, QuestionSession
from tests.support.forking import preloaded
from tests.support.polling import until

pytestmark = [pytest.mark.e2e, pytest.mark.daemon, pytest.mark.skipif(sys.platform != "linux", reason="needs /proc")]

SEND = """
import os, sys
from sot_tui.comm.home import get_current_comm_home
from sot_tui.client.local_engine import LocalEngineClient
from sot_tui.command_types.mail import SendMessage
LocalEngineClient(get_current_comm_home(), os.environ).run(SendMessage("asker", sys.argv[1]))
"""


@pytest.mark.usefixtures("phone")
def test_message_that_would_answer_a_question_is_checked_like_an_answer(machine):
    start_daemon(machine)
    name = QuestionSession(machine.folder, "asker").ask("@operator")
    until(lambda: machine.ask("tui.needs")["needs"])
    for text in (f"> [question {name}]\n\n1", f"[answer {name} 1] main"):
        command = ["env", "CODEX_THREAD_ID=x", sys.executable, "-c", SEND, text]
        assert "only a person" in subprocess.run(command, capture_output=True, text=True, check=False).stderr


def test_snooze_ends_when_the_asker_asks_something_new(machine, phone):
    start_daemon(machine)
    asker = QuestionSession(machine.folder, "asker")
    asker.ask("@operator")
    phone.wait_for_push("which branch?")
    assert machine.run_engine_command("set_aside", handle="asker")["good"]
    asker.ask("@operator", "which port?")
    phone.wait_for_push("which port?")


def test_dialog_is_pushed_once_when_notifyd_serves_the_hooks(machine, phone, claude):
    def notifies(session):
        said = {"hook_event_name": "Notification", "notification_type": "permission_prompt", "message": "plain"}
        event = hook.build_event_from_hook_payload(
            get_current_comm_home(),
            hook.parse_notify_hook_payload(json.dumps({**said, "session_id": session}).encode()),
        )
        until(
            lambda: socket_lines.submit_to_notify_daemon(
                NotifyRequestFrame(event, "", False),
                settings.get_notify_socket_path(os.environ),
                get_current_comm_home().clock,
                60,
            )
        )

    with preloaded.popen([COMMAND, "notifyd"]) as notifyd:
        try:
            notifies("before-the-daemon")
            phone.wait_for_push("plain")
            start_daemon(machine)
            machine.run_engine_command("set_away", away=True)
            claude.ask()
            phone.wait_for_push("make clean")
            notifies(claude.id)
            until(lambda: "pushes this need" in read_event_log(machine) or phone.pushes("plain")[1:])
            assert len(phone.pushes("plain")) == 1
            notifies("one-without-a-request")
            phone.wait_for_push("plain", 2)
        finally:
            notifyd.terminate()
