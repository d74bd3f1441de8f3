"""Fixtures for the tests that run real agents against a fake API."""

import time

import pytest

from tests.notify import ntfy
from tests.support.e2e.fixtures import open_dashboard
from tests.support.machine import machine
from tests.support.polling import until
from tests.system.live.agent_setup import set_up

__all__ = ["machine", "open_dashboard", "set_up"]

LOGIN = {"accessToken": "stand-in", "expiresAt": 4e12, "scopes": ["user:inference"], "subscriptionType": "max"}


@pytest.fixture
def topic(monkeypatch):
    """Start a fake ntfy server and send all pushes to it."""
    with ntfy.serving() as serving:
        monkeypatch.setenv("STEWARD_NTFY_URL", serving.url)
        yield serving


@pytest.fixture
def session(machine, set_up):
    """Return a function that starts the daemon and an agent with our hooks, and waits until the agent is idle.

    The returned agent's `api` is its fake API.
    """

    def start(agent, place="terminal", *args):
        api = set_up(agent, hooks=True)
        machine.write("../config/sot/agents/claude.toml", 'start = ["--permission-mode", "default"]')
        machine.start()
        args = ("--permission-mode", "default", *args) if agent == "claude" else args
        running = (
            machine.start_row(agent)
            if place == "row"
            else machine.start_in_tmux(f"sot-tui join; {agent} {' '.join(args)}")
        )
        if agent == "codex":
            running.wait_for_text("Hooks need review")
            until(lambda: running.type("2") or time.sleep(0.5) or "› 2." in running.text())
            running.type("\r")
        if agent == "copilot":
            running.wait_for_text("Do you trust")
            running.type("\r")
            running.wait_for_text("/ commands")
        running.wait_for_state("idle")
        until(lambda: (running.line() or {}).get("session"), running.text)
        running.api = api
        return running

    return start


@pytest.fixture
def subscribe(machine, set_up, monkeypatch):
    """Like `set_up`, for an agent with a subscription, whose usage is its API's `plan`."""

    def make(agent, **settings):
        api = set_up(agent)
        api.plan.resets = int(time.time()) + 5000
        # A subscriber's agent would also ask its maker: the stand-in refuses that.
        for name, value in (("https_proxy", api.url), ("no_proxy", "127.0.0.1")):
            monkeypatch.setenv(name, value)
            monkeypatch.setenv(name.upper(), value)
        if agent == "claude":
            monkeypatch.delenv("ANTHROPIC_API_KEY")
            machine.write(".claude-auth/work/.claude.json", (machine.home / ".claude.json").read_text())
            for folder in (".claude", ".claude-auth/work"):
                machine.write(f"{folder}/.credentials.json", {"claudeAiOauth": LOGIN})
                machine.write(f"{folder}/settings.json", settings)
            machine.run("hooks", "install", "--agent", agent)
        return api

    return make
