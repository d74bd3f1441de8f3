"""A machine with a real daemon, and a scripted Claude Code on it."""

import subprocess

import pytest

from tests.answers.scripted_claude import ScriptedClaude
from tests.support.machine import machine

__all__ = ["machine"]


@pytest.fixture
def claude(machine):
    """Return an idle scripted Claude Code that runs outside sot-tui's terminals. The daemon is not started yet."""
    agent = ScriptedClaude(machine)
    with subprocess.Popen(agent.command, cwd=machine.project) as process:
        try:
            agent.set_status("idle")
            yield agent
        finally:
            process.kill()
