"""Buttons, the confirming push, clearing and failures, against ntfy's own server on loopback."""

import os
import socket
import subprocess

import pytest

from sot_tui.notify.phone import listener
from sot_tui.notify.settings import PushTarget
from tests.answers.questions.conftest import claude, read_event_log, start_daemon
from tests.answers.questions.ntfy_server import TOPIC, Phone, button_labels
from tests.answers.questions.question_sessions import COMMAND, QuestionSession
from tests.answers.questions.test_phone import run_request
from tests.support.polling import until
from tests.system.live.prompting.test_codex_scripts_live import QUESTION, SLEEP

__all__ = ["claude"]
pytestmark = [
    pytest.mark.live,
    pytest.mark.timeout(600),
    pytest.mark.needs("ntfy"),
]


def free_port():
    with socket.create_server(("127.0.0.1", 0)) as free:
        return free.getsockname()[1]


class Ntfy:
    def __init__(self, folder):
        self.folder = folder
        self.address = f"127.0.0.1:{free_port()}"
        self.process = None
        self.url = f"http://{self.address}/{TOPIC}"
        (folder / "server.yml").write_text("visitor-request-limit-burst: 9999\n")

    def start(self, *options):
        files = [f"--config={self.folder}/server.yml", f"--cache-file={self.folder}/cache"]
        self.process = subprocess.Popen(["ntfy", "serve", f"--listen-http={self.address}", *files, *options])
        until(lambda: listener.check_topic_is_readable(PushTarget(self.url, "")).status)

    def stop(self):
        if self.process:
            self.process.terminate()
            self.process.wait()


@pytest.fixture
def ntfy(tmp_path, monkeypatch):
    server = Ntfy(tmp_path)
    monkeypatch.setenv("STEWARD_NTFY_URL", server.url)
    yield server
    server.stop()


@pytest.fixture
def phone(ntfy, machine):
    ntfy.start()
    machine.run("notify", "answers", "on")
    start_daemon(machine)
    machine.run_engine_command("set_away", away=True)
    return Phone(ntfy.url)


def output(*words):
    done = subprocess.run([COMMAND, *words], capture_output=True, text=True, check=False)
    return done.returncode, done.stdout + done.stderr


def test_each_permission_push_is_cleared_once_tapped_confirmed_or_answered_locally(phone, machine, claude):
    hook = run_request(claude, "npm test")
    push = phone.wait_for_push("npm test")
    assert button_labels(push)[:2] == ["Yes", "No"]
    phone.tap(push, "Yes")
    assert hook.decision()["behavior"] == "allow"
    phone.wait_for_removal(push)

    hook = run_request(claude, "npm publish")
    push = phone.wait_for_push("npm publish")
    assert button_labels(push)[:2] == ["Allow…", "No"]
    phone.tap(push, "Allow…")
    confirming = phone.wait_for_push("Really allow")
    phone.wait_for_removal(push)
    assert not hook.has_finished()
    phone.tap(confirming, "Confirm")
    assert hook.decision()["behavior"] == "allow"
    phone.wait_for_removal(confirming)

    hook = run_request(claude, "rm -r build")
    push = phone.wait_for_push("rm -r build")
    assert all(label.startswith("No") for label in button_labels(push))
    machine.run("answer", machine.answerable_requests()[0]["id"], "1")
    hook.result()
    phone.wait_for_removal(push)


def test_question_after_which_codex_works_on_is_answered_with_a_tap(ntfy, machine, session):
    ntfy.start()
    machine.run("notify", "answers", "on")
    codex = session("codex")
    codex.api.script += [QUESTION, SLEEP]
    codex.submit_prompt("work")
    phone = Phone(ntfy.url)
    push = phone.wait_for_push("Which colour?")
    phone.tap(push, "Blue")
    codex.wait_for_text("Re: Which colour?")
    phone.wait_for_removal(push)


def test_newest_buttons_answer_nothing_when_shown_on_an_older_push(phone, machine, claude):
    """The iOS app looks up a tapped button by its id, among the actions of the push on which it was shown."""
    asker = QuestionSession(machine.folder, "asker")
    name = asker.ask("@operator")
    question = phone.wait_for_push("which branch?")
    hook = run_request(claude, "npm publish")
    permission = phone.wait_for_push("npm publish")
    phone.tap(permission, "Allow…")
    confirming = phone.wait_for_push("Really allow")
    actions = [action for push in (question, permission, confirming) for action in push["actions"]]
    assert len({action["id"] for action in actions}) == len({action["body"] for action in actions}) == len(actions)
    for push, tag in ((permission, "#2"), (confirming, "#3")):
        assert push["title"].startswith(f"{tag} ")
        assert all(label.endswith(f" ({tag})") for label in button_labels(push))
    phone.tap(question, "v2")
    assert asker.wait("@operator", name) == (0, "answered", "v2")
    assert not hook.has_finished()


def test_buttons_with_odd_labels_still_answer_after_a_server_or_daemon_restart(phone, ntfy, machine):
    asker = QuestionSession(machine.folder, "asker")
    odd = ['a", b; c=\\', "=?UTF-8?B?Ig==?=", "größer 🙂"]
    for number, label in enumerate(odd):
        name = asker.ask("@operator", f"round {number}", odd)
        push = phone.wait_for_push(f"round {number}")
        assert button_labels(push) == odd
        if number == 1:
            ntfy.stop()
            ntfy.start()
        if number == 2:
            machine.stop()
        phone.tap(push, label)
        machine.start()
        assert asker.wait("@operator", name) == (0, "answered", label)
        phone.wait_for_removal(push)
    assert len(phone.pushes()) == 4


def names_everywhere(machine, cause):
    for words in (("notify", "test"), ("notify", "answers", "on")):
        code, text = output(*words)
        assert (code, cause in text, TOPIC in text) == (1, True, False), text
    assert cause in output("doctor")[1]
    assert cause in output("info")[1]
    machine.start()
    until(lambda: "hooks' pushes are taken" in read_event_log(machine))
    output("notify", "test")
    until(lambda: cause in read_event_log(machine), lambda: read_event_log(machine))


@pytest.mark.needs("openssl")
def test_untrusted_certificate_is_reported_everywhere(ntfy, machine, monkeypatch):
    make = "openssl req -x509 -newkey rsa:2048 -nodes -keyout key -out cert -subj /CN=test -addext"
    subprocess.run([*make.split(), "subjectAltName=IP:127.0.0.1"], cwd=ntfy.folder, check=True, capture_output=True)
    port = free_port()
    ntfy.start(f"--listen-https=127.0.0.1:{port}", f"--key-file={ntfy.folder}/key", f"--cert-file={ntfy.folder}/cert")
    monkeypatch.setenv("STEWARD_NTFY_URL", f"https://127.0.0.1:{port}/{TOPIC}")
    names_everywhere(machine, "certificate is not trusted")
    monkeypatch.setenv("SSL_CERT_FILE", f"{ntfy.folder}/cert")
    assert output("notify", "test")[0] == 0
    monkeypatch.setenv("STEWARD_NTFY_URL", f"https://localhost:{port}/{TOPIC}")
    assert "certificate is for another name" in output("notify", "test")[1]


def test_refused_token_is_reported_everywhere(ntfy, machine, monkeypatch):
    ntfy.start(f"--auth-file={ntfy.folder}/users", "--auth-default-access=deny-all")
    monkeypatch.setenv("STEWARD_NTFY_TOKEN", f"tk_{'a' * 29}")
    names_everywhere(machine, "not authorised")
    assert os.environ["STEWARD_NTFY_TOKEN"] not in read_event_log(machine)
