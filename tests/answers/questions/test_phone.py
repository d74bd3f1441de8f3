"""Buttons from push to answer, with a real daemon and the real hooks."""

import json
import os
import signal
import subprocess
import sys
import time
from pathlib import Path

import pytest

from sot_tui.client import daemon_lock
from sot_tui.comm.home import get_current_comm_home
from sot_tui.notify import hook, settings, socket_lines
from sot_tui.notify.phone import switch
from sot_tui.notify.socket_lines import NotifyRequestFrame
from tests.answers.questions.conftest import read_event_log, start_daemon
from tests.answers.questions.ntfy_server import TOKEN, TOPIC, Phone, button_labels
from tests.answers.questions.question_sessions import COMMAND, QuestionSession
from tests.answers.scripted_claude import answer_socket_path
from tests.answers.test_answers import DIALOG
from tests.support.polling import until, until_listening
from tests.support.programs import QUOTED_COMMAND

pytestmark = [pytest.mark.e2e, pytest.mark.daemon, pytest.mark.skipif(sys.platform != "linux", reason="needs /proc")]


def test_taps_across_a_hang_up_and_restart_give_one_answer_and_log_no_secret(machine, server, phone):
    start_daemon(machine)
    asker = QuestionSession(machine.folder, "asker")
    first = asker.ask("@operator")
    second = asker.ask("@operator", "which port?", ("80", "81", "82", "83"))
    branch = phone.wait_for_push("which branch?")
    port = phone.wait_for_push("which port?")
    assert (button_labels(branch), button_labels(port)) == (["main", "v2"], ["80 (#2)", "81 (#2)", "82 (#2)"])
    assert port["title"].startswith("#2 ")
    phone.tap(phone.wait_for_push("Whoever knows"), "Try it")
    phone.wait_for_push("Buttons work")
    server.hang_up()
    phone.tap(branch, "v2")
    assert asker.wait("@operator", first) == (0, "answered", "v2")
    assert server.since_values[-1] in {one["id"] for one in server.cache}
    machine.stop()
    phone.tap(port, "81")
    phone.tap(port, "80")
    machine.start()
    phone.wait_for_push("already used")
    assert asker.wait("@operator", second) == (0, "answered", "81")
    assert asker.run("poll").stdout.count("[answer") == 2
    assert len(phone.pushes()) == 5
    assert machine.ask("tui.needs")["needs"] == []
    until(lambda: "by a push button: sent “81” to @asker" in read_event_log(machine))
    machine.stop()
    button = port["actions"][0]
    kept = b"".join(one.read_bytes() for one in machine.folder.rglob("*") if one.is_file() and one.stem != "answers")
    assert not [one for one in (TOKEN, TOPIC, button["body"], button["url"][-32:]) if one.encode() in kept]
    assert TOKEN not in json.dumps(server.cache)


@pytest.mark.as_user
def test_permission_gets_one_push_from_its_hook_and_the_button_fits_no_other_request(machine, phone, claude):
    def notifies(session):
        said = {"hook_event_name": "Notification", "notification_type": "permission_prompt", "message": "plain"}
        event = hook.build_event_from_hook_payload(
            get_current_comm_home(),
            hook.parse_notify_hook_payload(json.dumps({**said, "session_id": session}).encode()),
        )
        path = settings.get_notify_socket_path(os.environ)
        until(
            lambda: socket_lines.submit_to_notify_daemon(
                NotifyRequestFrame(event, "", False), path, get_current_comm_home().clock, 60
            )
        )

    start_daemon(machine)
    machine.run_engine_command("set_away", away=True)
    first = claude.ask()
    old = phone.wait_for_push("make clean")
    assert button_labels(old) == ["Allow…", "No"]
    notifies(claude.id)
    until(lambda: "pushes this need" in read_event_log(machine))
    notifies("one-without-a-request")
    phone.wait_for_push("plain")
    claude.set_status("busy")
    first.result()
    second = claude.ask()
    new = phone.wait_for_push("make clean", 2)
    phone.wait_for_removal(old)
    phone.tap(old, "Allow")
    phone.wait_for_push("Too late")
    phone.tap(new, "No")
    assert second.decision()["behavior"] == "deny"
    assert len(phone.pushes("plain")) == 1


def run_request(claude, command):
    """Open a dialog for a command in the project, and return its hook."""
    until_listening(answer_socket_path(claude.machine))
    claude.set_status("waiting")
    return claude.hook("ask", tool_name="Bash", tool_input={"command": command}, cwd=str(claude.machine.project))


def test_unknown_command_is_allowed_only_by_the_confirming_push_even_after_a_restart(machine, phone, claude):
    start_daemon(machine)
    machine.run_engine_command("set_away", away=True)
    hook = run_request(claude, "npm publish")
    first = phone.wait_for_push("npm publish")
    phone.tap(first, "Allow…")
    second = phone.wait_for_push("Really allow")
    assert button_labels(second) == ["No (#2)", "Confirm (#2)"]
    phone.wait_for_removal(first)
    phone.tap(first, "Allow…")
    phone.wait_for_push("already used")
    assert not hook.has_finished()
    machine.stop()
    phone.tap(second, "Confirm")
    machine.start()
    assert hook.decision()["behavior"] == "allow"
    phone.wait_for_removal(second)
    assert len(phone.pushes("npm publish")) == 2


@pytest.mark.guard
@pytest.mark.as_user
def test_one_tap_allows_nothing_if_the_allow_list_has_changed_since_the_push(machine, phone, claude):
    config = machine.write("../config/sot/tui.toml", 'phone_allow = ["just test *"]')
    start_daemon(machine)
    machine.run_engine_command("set_away", away=True)
    hook = run_request(claude, "just test -v")
    push = phone.wait_for_push("just test")
    config.write_text("")
    phone.tap(push, "Yes")
    phone.wait_for_push("have changed since the push")
    phone.tap(phone.wait_for_push("just test", 2), "Allow…")
    confirming = phone.wait_for_push("Really allow")
    assert not hook.has_finished()
    machine.run("answer", machine.answerable_requests()[0]["id"], "1")
    phone.wait_for_removal(confirming)


def test_push_stays_across_a_daemon_restart_until_its_question_is_answered(machine, phone):
    start_daemon(machine)
    asker = QuestionSession(machine.folder, "asker")
    asker.ask("@operator")
    waiting = phone.wait_for_push("which branch?")
    name = asker.ask("@operator", "which port?")
    settled = phone.wait_for_push("which port?")
    machine.stop()
    start_daemon(machine)
    until(lambda: len(machine.ask("tui.needs")["needs"]) == 2)
    machine.run("answer", name, "1")
    phone.wait_for_removal(settled)
    assert waiting["sequence_id"] not in phone.removed()
    assert len(phone.pushes("which")) == 2


def test_daemon_keeps_pushing_if_the_dashboard_hangs_up_while_the_user_is_away(machine, phone, open_dashboard):
    terminal = open_dashboard()
    until(lambda: "are on" in machine.run("notify", "answers"))
    until_listening(answer_socket_path(machine))
    machine.run("away")
    terminal.wait_for_text("away")
    window = int(daemon_lock.read_last_lock_holder(get_current_comm_home(), os.environ).pid)
    os.kill(window, signal.SIGHUP)
    until(lambda: daemon_lock.read_last_lock_holder(get_current_comm_home(), os.environ).process_kind == "daemon")
    try:
        until(lambda: "nothing listens" not in subprocess.getoutput(f"{QUOTED_COMMAND} notify answers"))
        until(lambda: machine.ask("tui.person")["live"])
        QuestionSession(machine.folder, "asker").ask("@operator")
        assert button_labels(phone.wait_for_push("which branch?")) == ["main", "v2"]
    finally:
        subprocess.run([Path(COMMAND).with_name("sotd"), "stop"], check=True, capture_output=True)


def test_only_the_genuine_answer_is_typed_among_forged_foreign_and_repeated_ones(machine, phone):
    start_daemon(machine)
    machine.run_engine_command("set_away", away=True)
    row = machine.start_row(
        "none", sys.executable, "-c", DIALOG.replace("input()", "print('then', sys.stdin.read(1)); input()")
    )
    before = phone.wait_for_push("1. Yes")
    machine.run("notify", "answers", "on")
    push = phone.wait_for_push("1. Yes", 2)
    book = json.loads((machine.folder / "state/sot/tui/buttons.json").read_text())
    name = machine.ask("tui.needs")["needs"][0]["id"]
    code = push["actions"][0]["body"]
    stored = next(iter(book["offers"][-1]["answers"]))
    for body in ("1", "Yes", f"{name} 1", code[:-1], stored, before["actions"][0]["body"], "\x1b[" * 999):
        phone.tap(push, "Allow", body=body)
    phone.tap(before, "Allow")
    for label in ("No", "No", "Allow"):
        phone.tap(push, label)
    phone.wait_for_push("already used")
    row.wait_for_text("got 2")
    row.type("x")
    row.wait_for_text("then x")


def test_answer_to_a_question_with_the_id_of_a_permission_allows_nothing(machine, phone, claude):
    start_daemon(machine)
    asker = QuestionSession(machine.folder, "asker")
    waits = claude.ask()
    name = until(machine.answerable_requests)[0]["id"]
    asker.run("send", "@operator-box", f'[question {name} 1="main"] which branch?')
    phone.tap(phone.wait_for_push("which branch?"), "main")
    until(lambda: waits.has_finished() or phone.pushes("same id"))
    assert not waits.has_finished()
    phone.tap(phone.wait_for_push("which branch?", 2), "main")
    assert asker.wait("@operator", name) == (0, "answered", "main")
    machine.run("answer", machine.answerable_requests()[0]["id"], "2")
    assert waits.decision()["behavior"] == "deny"


def test_next_push_goes_out_even_if_the_server_keeps_refusing_one(machine, server, phone):
    start_daemon(machine)
    asker = QuestionSession(machine.folder, "asker")
    server.max_bytes = 500
    asker.ask("@operator", "word " * 300)
    asker.ask("@operator")
    phone.wait_for_push("which branch?")


def test_question_is_pushed_after_quiet_hours_even_if_its_asker_is_offline(machine, phone):
    hours = "-".join(time.strftime("%H:%M", time.localtime(time.time() + off)) for off in (-7200, 7200))
    config = machine.write("../config/sot/tui.toml", f'quiet_hours = "{hours}"')
    start_daemon(machine)
    asker = QuestionSession(machine.folder, "asker")
    name = asker.ask("@operator")
    until(lambda: machine.ask("tui.needs")["needs"])
    phone.tap(phone.wait_for_push("Whoever knows"), "Try it")
    phone.wait_for_push("Buttons work")
    machine.stop()
    assert not phone.pushes("which branch?")
    path = machine.folder / "comm/registry.json"
    book = json.loads(path.read_text())
    book["agents"]["asker"]["last_seen"] = "2020-01-01T00:00:00Z"
    path.write_text(json.dumps(book))
    start_daemon(machine)
    config.write_text("")
    phone.tap(phone.wait_for_push("which branch?"), "v2")
    phone.wait_for_push("stays open")
    asker.run("poll")
    phone.tap(phone.wait_for_push("which branch?", 2), "v2")
    assert asker.wait("@operator", name) == (0, "answered", "v2")


def test_phone_answers_stay_off_if_an_agent_asks_or_the_server_denies_access(machine, server, claude):
    assert "only a person" in claude.start(COMMAND, "notify", "answers", "on").result()[2]
    server.requires_token = True
    with pytest.raises(AssertionError, match=r"403, not authorised.*--share-login"):
        machine.run("notify", "answers", "on")
    assert "are off" in machine.run("notify", "answers")
    assert "your ntfy login" in machine.run("notify", "answers", "on", "--share-login")
    Phone(server.url).tap(server.cache[-1], "Try it")
    target = settings.PushTarget(server.url, "")
    assert switch.read_phone_answer_settings(get_current_comm_home(), os.environ, target)
    assert not switch.read_phone_answer_settings(
        get_current_comm_home(), os.environ, target._replace(url=f"{server.url}2")
    )


@pytest.mark.torture
def test_rate_limit_expiry_kill_and_switch_off_are_each_reported_for_a_question(machine, server, phone):
    start_daemon(machine)
    asker = QuestionSession(machine.folder, "asker")
    server.daily = 0
    name = asker.ask("@operator")
    until(lambda: server.refused)
    asker.run("send", "@operator-box", "by the way")
    until(lambda: "in a digest" in read_event_log(machine), lambda: read_event_log(machine))
    server.daily = 250
    assert "held back" in phone.wait_for_push("by the way")["title"]
    old = phone.pushes()[1]
    machine.daemon.kill()
    machine.stop()
    path = machine.folder / "state/sot/tui/buttons.json"
    book = json.loads(path.read_text())
    book["offers"][-1]["made"] -= 901
    path.write_text(json.dumps(book))
    phone.tap(old, "main")
    server.burst = -99
    machine.start()
    until(lambda: "cannot be heard (the server answered 429)" in read_event_log(machine))
    server.burst = 60
    phone.wait_for_push("15 minutes. A new push")
    new = phone.wait_for_push("which branch?", 2)
    machine.run("notify", "answers", "off")
    phone.tap(new, "main")
    assert asker.wait("@operator", name, 3)[0] == 124


@pytest.mark.torture
@pytest.mark.timeout(900)
def test_question_is_answered_eleven_minutes_after_the_last_window_closed(machine, phone, open_dashboard):
    start_daemon(machine)
    asker = QuestionSession(machine.folder, "asker")
    terminal = open_dashboard()
    until(lambda: machine.ask("tui.person")["window"])
    terminal.press("q")
    until(lambda: not machine.ask("tui.person")["window"])
    time.sleep(660)
    name = asker.ask("@operator")
    phone.tap(phone.wait_for_push("which branch?"), "v2")
    assert asker.wait("@operator", name) == (0, "answered", "v2")
