"""Jumping to a session's tmux pane."""

import os
import socket
from contextlib import nullcontext
from unittest.mock import Mock

import pytest

from sot_tui.agents.sessions import tmux_jump
from sot_tui.agents.sessions.session import Session
from sot_tui.base import processes, runner

pytestmark = pytest.mark.guard


@pytest.mark.parametrize(
    ("fields", "uid_offset", "error"),
    [
        ({}, 0, ""),
        ({"pane": "-a"}, 0, "not known"),
        ({"tmux_socket": os.devnull}, 0, "not yours"),
        ({}, 1, "not yours"),
        ({"pid": 6}, 0, "not in that tmux pane"),
    ],
)
def test_jump_does_not_select_a_pane_that_is_not_provably_the_sessions(
    private_folder, monkeypatch, fields, uid_offset, error
):
    commands = []
    path = str(private_folder / "tmux")
    session = Session("claude", "s", pid=5, pane="%1", tmux_socket=path).replace(**fields)

    def run_tmux(command, _timeout):
        commands.extend(command)
        return runner.ProgramResult(0, f"{session.pane} 5 /dev/pts/9".encode(), b"")

    with socket.socket(socket.AF_UNIX) as server:
        server.bind(path)
    uid = os.stat(session.tmux_socket).st_uid + uid_offset
    monkeypatch.setattr(os, "getuid", lambda: uid)
    monkeypatch.setattr(runner, "run_program", run_tmux)
    monkeypatch.setattr(processes, "iter_ancestors", lambda _: ())
    with pytest.raises(tmux_jump.TmuxError, match=error) if error else nullcontext():
        tmux_jump.select_pane(session)
    assert ("select-pane" in commands) == (not error)


def test_jump_is_refused_if_the_socket_has_control_characters_or_tmux_fails(monkeypatch, private_folder):
    target = Session("claude", "s", pane="%1", tmux_socket=f"{private_folder}/tmux")
    assert tmux_jump.has_pane(target)
    assert not tmux_jump.has_pane(target.replace(tmux_socket=f"{private_folder}/\x1b[2J"))
    failure = runner.run_program(["sh", "-c", "echo no client >&2; exit 1"], 60)
    monkeypatch.setattr(runner, "run_program", lambda *_: failure)
    with pytest.raises(tmux_jump.TmuxError, match="no client"):
        tmux_jump.switch_client(target)


@pytest.mark.parametrize("error", [TimeoutError, FileNotFoundError])
def test_jump_reports_a_hung_or_missing_tmux(monkeypatch, error):
    monkeypatch.setattr(runner, "run_program", Mock(side_effect=error))
    with pytest.raises(tmux_jump.TmuxError, match="not answer" if error is TimeoutError else "not be started"):
        tmux_jump.switch_client(Session("claude", "s"))
