"""Commands that reach another machine: only the user acts there, once, and nothing that it says is trusted."""

import json
import os
import subprocess
from pathlib import Path

import pytest

from sot_tui.base import paths
from sot_tui.base.errors import RefusedError, UsageError
from sot_tui.base.program import NO_PROGRAMS_VARIABLE
from sot_tui.comm.home import CommHome
from sot_tui.wire import client as wire
from sot_tui.wire.machines import adding, command_log, daemon_session, handshake, ssh, stored, untrusted
from sot_tui.wire.machines.status import MachineUnreachable
from sot_tui.wire.machines.stored import RemoteMachine
from tests.support.fake_system import JumpingClock

pytestmark = pytest.mark.guard

ATLAS = RemoteMachine("atlas", "atlas")
HOSTILE = "a\n\u202eb"
TIMEOUTS = ssh.SshTimeouts()


@pytest.fixture
def home(comm_home):
    return CommHome(str(comm_home), clock=JumpingClock())


def reply(number, **payload):
    return wire.encode_frame(number, "res", "any", payload)


def welcome(number=1, session="first"):
    return reply(number, remote_protocol=1, session_id=session)


@pytest.fixture
def play(monkeypatch, tmp_path):
    """Replace ssh by a shell that prints the next script and ends. Starting one more fails the test."""
    scripts = []

    def start_ssh(*_args, **_options):
        (path := tmp_path / str(len(scripts))).write_bytes(scripts.pop(0))
        pipe = subprocess.PIPE
        return subprocess.Popen(["sh", "-c", 'exec cat "$0"', path], stdin=pipe, stdout=pipe, stderr=pipe, bufsize=0)

    monkeypatch.setattr(ssh, "start_ssh", start_ssh)
    monkeypatch.setattr(daemon_session, "read_ssh_timeouts", lambda *_: TIMEOUTS)
    return lambda *more: scripts.extend(more)


def run(home, why_not_user=""):
    with daemon_session.RemoteDaemonSession(home, os.environ, ATLAS, lambda: why_not_user) as session:
        return session.run_command("send_prompt")


def outcome(number=2, *, good=True, sentence=""):
    return reply(number, json=json.dumps({"good": good, "sentence": sentence}))


def test_command_when_an_agent_sends_it_then_it_is_refused_and_logged_on_one_line(home, play):
    play(welcome() + outcome())
    with pytest.raises(RefusedError, match="only a person"):
        run(home, HOSTILE)
    (line,) = Path(paths.events_log_path(os.environ)).read_text().splitlines()
    assert "refused" in line
    assert run(home)["good"]


@pytest.mark.parametrize(
    ("script", "error"),
    [
        (welcome() + reply(2, error=HOSTILE), "^a␊\ufffdb$"),
        (welcome() + outcome(good=False, sentence=HOSTILE), "^a␊\ufffdb$"),
        (welcome() + outcome(7) + outcome(good=False, sentence="refused"), "refused"),
        (welcome() + reply(2, json="[]"), "not understood"),
        (reply(1, error=HOSTILE, remote_protocol=1), "refused the connection: a␊\ufffdb"),
        (b"x" * (wire.FRAME_LIMIT + 1), "too long"),
    ],
    ids=["refusal", "failure", "another reply", "no outcome", "hello refused", "endless line"],
)
def test_command_when_the_machine_does_not_confirm_it_then_it_fails_with_harmless_text(home, play, script, error):
    play(script)
    with pytest.raises(RefusedError, match=error):
        run(home)


@pytest.mark.parametrize(
    ("fate", "session", "error"),
    [("not_run", "first", "nothing was done"), ("not_run", "second", "not known"), ("unknown", "first", "not known")],
)
def test_command_when_cut_off_then_only_the_same_daemon_can_say_it_did_not_run(home, play, fate, session, error):
    play(welcome(), welcome(3, session) + reply(4, fate=fate))
    with pytest.raises(RefusedError, match=error):
        run(home)


def test_reply_when_it_holds_control_characters_then_they_are_made_visible(home, play):
    play(welcome() + reply(2, names=["\x1b[2J"]))
    with daemon_session.RemoteDaemonSession(home, os.environ, ATLAS) as session:
        assert session.send_request("tui.fleet") == {"names": ["␛[2J"]}
    assert handshake.parse_hello_response(ATLAS, {"remote_protocol": 1, "host": HOSTILE}).host.isprintable()
    assert ssh.build_ssh_exit_error(ATLAS, 255, b"\x1b[2J").message == "␛[2J"
    assert command_log.describe_lost_command_outcome(None).endswith("unknown")


@pytest.mark.parametrize("text", [str(1 << 63), "[" * 40 + "]" * 40])
def test_json_when_a_number_or_its_depth_is_extreme_then_it_is_refused(text):
    with pytest.raises(ValueError, match="too"):
        untrusted.parse_untrusted_json(text)


@pytest.mark.parametrize("target", ["-oProxyCommand=x", "a b", "a;b", "a\nb"])
def test_machine_when_its_target_or_name_is_not_plain_then_it_is_refused(target):
    with pytest.raises(UsageError):
        stored.parse_machine(target, "atlas")
    with pytest.raises(UsageError):
        stored.parse_machine("atlas", target)


@pytest.mark.usefixtures("play")
def test_machine_when_its_name_stands_for_another_then_nothing_is_installed_or_stored(home):
    stored.save_machine(home, os.environ, ATLAS)
    other = ATLAS._replace(target="elsewhere")
    with pytest.raises(RefusedError, match="already stands for"):
        adding.add_machine(home, os.environ, other)
    with pytest.raises(RefusedError, match="already stands for"):
        stored.save_machine(home, os.environ, other)
    assert stored.list_machines(home, os.environ) == (ATLAS,)


def test_adding_when_no_install_is_asked_for_then_it_only_connects_and_stores_no_odd_path(home, play):
    play(f"{ssh.SERVING_BANNER}/bin/$(reboot)\n".encode() + welcome())
    adding.add_machine(home, os.environ, ATLAS)
    assert stored.list_machines(home, os.environ) == (ATLAS,)


def test_adding_when_the_machine_is_this_one_then_its_agents_are_not_listed_twice(home, play, monkeypatch):
    monkeypatch.setattr(adding, "_query_local_engine_session_id", lambda *_: "first")
    play(welcome())
    with pytest.raises(RefusedError, match="is this machine"):
        adding.add_machine(home, os.environ, ATLAS)


def test_hub_when_the_user_removed_it_then_it_is_not_connected_again(home, tmp_path):
    (hosts := tmp_path / "hosts.toml").write_text('hub="atlas"\n[host.atlas]\ndaemon=true\n[host.me]\nfrontend=true\n')
    environ = {**os.environ, "SOT_HOSTS": str(hosts), "SOT_SELF_HOST": "me"}
    assert stored.remove_machine(home, environ, "atlas").is_hub
    assert not stored.list_machines(home, environ)


def test_remote_command_when_words_or_the_stored_path_are_odd_then_the_shell_runs_none_of_them():
    word = "a'; echo run; '$HOME"
    assert subprocess.check_output(["sh", "-c", f"printf %s {ssh.quote_for_login_shell(word)}"], text=True) == word
    assert "reboot" not in ssh.build_remote_command(ATLAS._replace(program="/bin/$(reboot)"), ["list"])


def test_ssh_when_it_runs_in_the_background_then_it_asks_nothing_and_forwards_nothing(home, tmp_path):
    (program := tmp_path / "ssh").write_text('#!/bin/sh\necho "askpass=$SSH_ASKPASS_REQUIRE" "$@"\n')
    program.chmod(0o700)
    environ = {**os.environ, "PATH": str(tmp_path)}
    with ssh.start_ssh(home, environ, ATLAS, "true", timeouts=TIMEOUTS) as process:
        words = process.stdout.read().decode().split()
    assert {"askpass=never", "BatchMode=yes", "ForwardAgent=no", "ForwardX11=no", "ClearAllForwardings=yes"} < {*words}
    assert words[-3:] == ["--", "atlas", "true"]
    with pytest.raises(MachineUnreachable, match="sandbox"):
        ssh.start_ssh(home, {**environ, NO_PROGRAMS_VARIABLE: "1"}, ATLAS, "true", timeouts=TIMEOUTS).communicate()


@pytest.mark.parametrize(("name", "mode", "is_shared"), [("r", 0o700, True), ("r", 0o755, False), ("%h", 0o700, False)])
def test_connection_when_its_socket_would_be_exposed_or_misread_then_it_is_not_shared(
    home, private_folder, name, mode, is_shared
):
    paths.make_folder(home.disk, str(folder := private_folder / name / "sot"))
    folder.chmod(mode)
    environ = {**os.environ, "XDG_RUNTIME_DIR": str(folder.parent)}
    assert ("ControlMaster=auto" in ssh.build_ssh_command(home, environ, ATLAS, "true", timeouts=TIMEOUTS)) == is_shared


def test_outcome_when_a_field_has_the_wrong_type_then_it_is_no_success(home, play):
    play(welcome() + outcome(good="no"))
    with pytest.raises(MachineUnreachable, match="wrong type"):
        run(home)
