"""A command's session with another machine's daemon: only the user acts there, once, and no reply is trusted."""

import json
import os
from pathlib import Path

import pytest

from sot_tui.base import about, paths
from sot_tui.base.errors import RefusedError
from sot_tui.client import rpc
from sot_tui.client.machines import command_log, daemon_connection, handshake, ssh
from sot_tui.client.machines.status import MachineUnreachable
from sot_tui.command_types.prompts import SendPrompt
from tests.machines.scripted_ssh import ATLAS, home, play, reply, welcome

__all__ = ["home", "play"]
pytestmark = pytest.mark.guard

HOSTILE = "a\n\u202eb"


def run(home, why_not_user=""):
    with daemon_connection.RemoteDaemonConnection(home, os.environ, ATLAS, lambda: why_not_user) as session:
        return session.run(SendPrompt("a", "Go on"))


def outcome(number=2, *, good=True, sentence=""):
    return reply(number, json=json.dumps({"good": good, "sentence": sentence}))


def test_command_from_an_agent_is_refused_and_logged_on_one_line(home, play):
    play(welcome() + outcome())
    with pytest.raises(RefusedError, match="only a person"):
        run(home, HOSTILE)
    (line,) = Path(paths.events_log_path(os.environ)).read_text().splitlines()
    assert "refused" in line
    assert run(home).succeeded


@pytest.mark.parametrize(
    ("script", "error"),
    [
        (welcome() + reply(2, error=HOSTILE), "^a␊\ufffdb$"),
        (welcome() + outcome(good=False, sentence=HOSTILE), "^a␊\ufffdb$"),
        (welcome() + outcome(7) + outcome(good=False, sentence="refused"), "refused"),
        (welcome() + reply(2, json="[]"), "not understood"),
        (reply(1, error=HOSTILE), "refused the connection: a␊\ufffdb"),
        (b"x" * (rpc.FRAME_LIMIT + 1), "too long"),
    ],
    ids=["refusal", "failure", "another reply", "no outcome", "hello refused", "endless line"],
)
def test_command_that_the_machine_does_not_confirm_fails_with_harmless_text(home, play, script, error):
    play(script)
    with pytest.raises(RefusedError, match=error):
        run(home)


@pytest.mark.parametrize(
    ("fate", "session", "error"),
    [("not_run", "first", "nothing was done"), ("not_run", "second", "not known"), ("unknown", "first", "not known")],
)
def test_only_the_same_daemon_can_say_that_a_cut_off_command_did_not_run(home, play, fate, session, error):
    play(welcome(), welcome(3, session) + reply(4, fate=fate))
    with pytest.raises(RefusedError, match=error):
        run(home)


def test_control_characters_in_a_reply_are_made_visible(home, play):
    play(welcome() + reply(2, names=["\x1b[2J"]))
    with daemon_connection.RemoteDaemonConnection(home, os.environ, ATLAS) as session:
        assert session.send_request("tui.fleet") == {"names": ["␛[2J"]}
    assert handshake.parse_hello_response(ATLAS, {"app_version": about.RELEASE, "host": HOSTILE}).host.isprintable()
    assert ssh.build_ssh_exit_error(ATLAS, 255, b"\x1b[2J").message == "␛[2J"
    assert command_log.describe_lost_command_outcome(None).endswith("unknown")


def test_outcome_with_a_field_of_the_wrong_type_is_not_a_success(home, play):
    play(welcome() + outcome(good="no"))
    with pytest.raises(MachineUnreachable, match="wrong type"):
        run(home)
