"""A machine with a real daemon, a push server, and a phone."""

import pytest

from tests.answers.conftest import claude
from tests.answers.questions import ntfy_server
from tests.support.e2e.fixtures import open_dashboard
from tests.support.machine import machine
from tests.support.polling import until

__all__ = ["claude", "machine", "open_dashboard"]


@pytest.fixture
def server(monkeypatch):
    with ntfy_server.serving() as serving:
        monkeypatch.setenv("STEWARD_NTFY_URL", serving.url)
        monkeypatch.setenv("STEWARD_NTFY_TOKEN", ntfy_server.TOKEN)
        yield serving


@pytest.fixture
def phone(server, machine):
    """Enable answering from the phone, and return a fake phone. The daemon is not started yet."""
    machine.run("notify", "answers", "on")
    return ntfy_server.Phone(server.url)


def start_daemon(machine):
    machine.start()
    until(lambda: machine.ask("tui.person")["live"])


def read_event_log(machine):
    path = machine.folder / "state/sot/tui/events.log"
    return path.read_text() if path.exists() else ""
