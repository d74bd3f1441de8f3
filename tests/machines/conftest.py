"""Fixtures for the tests of agents on other machines."""

import subprocess

import pytest

from tests.answers.scripted_claude import ScriptedClaude
from tests.support.e2e.cli_sandbox import COMMAND
from tests.support.forking import preloaded
from tests.support.second_machine import other_machines

__all__ = ["other_machines"]


@pytest.fixture
def atlas(other_machines):
    """Return one other machine, already in this machine's list."""
    return other_machines.add("atlas")


@pytest.fixture
def claude(atlas):
    """Return an idle, scripted Claude Code on atlas, whose daemon runs."""
    atlas.start()
    agent = ScriptedClaude(atlas)
    with subprocess.Popen(agent.command, cwd=atlas.project, env=atlas.env) as process:
        try:
            agent.set_status("idle")
            yield agent
        finally:
            process.kill()


@pytest.fixture
def laptop(monkeypatch):
    """Return a function that runs `sot-tui` on this machine."""
    monkeypatch.setenv("SOT_SELF_HOST", "lap")

    def run(*args, code=0, below=()):
        command = [*below, COMMAND, *args]
        result = preloaded.run(command, stdin=subprocess.DEVNULL, capture_output=True, text=True, check=False)
        assert result.returncode == code, result
        assert "internal error" not in result.stderr
        return result

    return run
