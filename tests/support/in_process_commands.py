"""Runs subcommands in the test's process, as the user and the session @h, with a stand-in for the engine."""

import signal
from types import SimpleNamespace

import pytest

from sot_tui.client.local_engine import LocalEngineClient
from sot_tui.identity import user_check
from tests.protocol.contract.test_verb_sentences import Verbs


@pytest.fixture
def run(comm_home, monkeypatch, capfd):
    """Return a function that runs a command and gives its exit code, stdout and stderr.

    Setting its `not_user` makes the caller an agent. `alarms` lists the time limits that commands set for themselves.
    """
    verbs = Verbs(comm_home.parent, capfd)
    verbs.not_user = ""
    verbs.alarms = []
    monkeypatch.setenv("SOT_SELF_HOST", "box")
    monkeypatch.setenv("SOT_COMM_TEST_HOST", "box")
    monkeypatch.chdir(verbs.project)
    monkeypatch.setattr(user_check, "explain_why_caller_is_not_user", lambda *_: verbs.not_user)
    set_handler = signal.signal

    def set_unless_by_command(number, handler):  # a command's handlers would outlive the test
        by_command = getattr(handler, "__module__", "").startswith("sot_tui") or handler is signal.default_int_handler
        return None if by_command else set_handler(number, handler)

    monkeypatch.setattr(signal, "alarm", verbs.alarms.append)
    monkeypatch.setattr(signal, "signal", set_unless_by_command)
    return verbs


@pytest.fixture
def engine(monkeypatch):
    """Make an engine appear to run. It records `commands`, and answers each request with `reply`."""
    state = SimpleNamespace(commands=[], outcome={"good": True, "sentence": "Done\rhidden"}, reply={}, needs=[])

    def send_request(_, op, **payload):
        if op == "tui.do":
            state.commands.append((payload["command"], payload["fields"]))
        if isinstance(state.reply, Exception) and op != "tui.do":
            raise state.reply
        return {"outcome": state.outcome, "needs": state.needs, "more": False, "away": False} | (
            {} if op == "tui.do" else state.reply
        )

    monkeypatch.setattr(LocalEngineClient, "__init__", lambda client, *_, **__: setattr(client, "endpoint", "stand-in"))
    monkeypatch.setattr(LocalEngineClient, "send_request", send_request)
    return state


def need(**fields):
    """Return a request as `sot-tui needs --json` lists it."""
    empty = dict.fromkeys(("agent", "folder", "subagent", "several", "words", "where", "door", "text"), "")
    return {**empty, "id": "n1", "name": "peer", "handle": "peer", "kind": "question", "answers": [], **fields}
