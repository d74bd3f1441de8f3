"""Going to a session's pane, in a tmux server of the test's own."""

import os
import subprocess

import pytest

from sot_tui.agents.sessions import tmux_jump
from sot_tui.agents.sessions.session import Session
from tests.support.programs import require_program


@pytest.fixture
def tmux(comm_home):
    def run(*words):
        command = [require_program("tmux"), "-S", run.socket, "-f", "/dev/null", *words]
        return subprocess.run(command, capture_output=True, text=True, check=True).stdout.strip()

    run.socket = str(comm_home.parent / "tmux")
    run("new-session", "-d", "cat", ";", "new-window", "-d", "cat")
    yield run
    run("kill-server")


@pytest.fixture
def session(tmux):
    pid = int(tmux("display-message", "-p", "-t", "%1", "#{pane_pid}"))
    return Session("claude", "s", pid=pid, pane="%1", tmux_socket=tmux.socket)


def test_selecting_a_session_makes_its_pane_current(tmux, session):
    tmux_jump.select_pane(session)
    assert tmux("display-message", "-p", "#{pane_id}") == "%1"
    assert tmux_jump.is_in_same_tmux_server(session, {"TMUX": f"{tmux.socket},12,0"})
    assert not tmux_jump.is_in_same_tmux_server(session, {"TMUX": f"{tmux.socket}2,12,0"})


@pytest.mark.parametrize(
    ("change", "why"),
    [
        ({"pane": "%1 ; kill-server"}, "not known"),
        ({"pane": "%1\n"}, "not known"),
        ({"tmux_socket": "relative"}, "not known"),
        ({"tmux_socket": __file__}, "not yours"),
        ({"tmux_socket": f"{__file__}.gone"}, "is gone"),
        ({"pane": "%9"}, "any more|find pane"),
        ({"pid": os.getpid()}, "any more"),
    ],
    ids=["command", "newline", "relative", "no socket", "gone", "closed pane", "reused pane"],
)
@pytest.mark.guard
def test_nothing_moves_if_the_pane_or_socket_is_wrong(tmux, session, change, why):
    with pytest.raises(tmux_jump.TmuxError, match=why):
        tmux_jump.select_pane(session.replace(**change))
    assert tmux("display-message", "-p", "#{pane_id}") == "%0"


@pytest.mark.parametrize(
    ("set_up", "dashboard_pane", "keys"),
    [
        ((), "%0", "C-b l"),
        (("split-window", "-d", "-t", "%1", "cat"), "%2", "C-b ;"),
        (("new-session", "-d", "cat"), "%2", "C-b L"),
        ((), None, "C-b d"),
        (("set", "-g", "prefix", "C-a", ";", "unbind", "l", ";", "bind", "-r", "#", "last-window"), "%0", "C-a ##"),
        (("unbind", "l"), "%0", ""),
        (("set", "-g", "prefix", "None"), "%0", ""),
        ((), "", ""),
    ],
    ids=["window", "pane", "session", "outside tmux", "own keys", "unbound", "no prefix", "popup"],
)
def test_return_hint_names_the_keys_that_lead_back(tmux, session, set_up, dashboard_pane, keys):
    if set_up:
        tmux(*set_up)
    environ = {} if dashboard_pane is None else {"TMUX": f"{tmux.socket},12,0", "TMUX_PANE": dashboard_pane}
    hint = tmux_jump.build_return_hint_arguments(session, environ)
    assert hint[-1:] == ([f"{keys} returns to sot-tui"] if keys else [])
