"""What the tests of living agents stand on."""

from __future__ import annotations

import time

import pytest

from tests.e2e.conftest import open_dashboard
from tests.live.agent_setup import set_up
from tests.machine import machine, until
from tests.notify import ntfy

__all__ = ["machine", "open_dashboard", "set_up"]


@pytest.fixture
def topic(monkeypatch):
    """Return the topic that pushes go to."""
    with ntfy.serving() as serving:
        monkeypatch.setenv("STEWARD_NTFY_URL", serving.url)
        yield serving


@pytest.fixture
def session(machine, set_up):
    """Return what starts an agent with our hooks beside a daemon, joined and at rest; the stand-in is its `api`."""

    def start(agent, place="terminal", *words):
        api = set_up(agent, hooks=True)
        machine.write("../config/sot/agents/claude.toml", 'start = ["--permission-mode", "default"]')
        machine.start()
        words = ("--permission-mode", "default", *words) if agent == "claude" else words
        one = machine.row(agent) if place == "row" else machine.plain(f"sot-tui join; {agent} {' '.join(words)}")
        if agent == "codex":
            one.shows("Hooks need review")
            until(lambda: one.type("2") or time.sleep(0.5) or "› 2." in one.text())
            one.type("\r")
        if agent == "copilot":
            one.shows("Do you trust")
            one.type("\r")
            one.shows("/ commands")
        one.becomes("idle")
        until(lambda: (one.line() or {}).get("session"), one.text)
        one.api = api
        return one

    return start
