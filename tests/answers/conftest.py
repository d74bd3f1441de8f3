"""A machine with a real daemon, and a scripted Claude Code on it."""

import subprocess

import pytest

from tests.answers.scripted_claude import Claude
from tests.machine import machine

__all__ = ["machine"]


@pytest.fixture
def claude(machine):
    """Return an idle session outside any row; no daemon runs yet."""
    one = Claude(machine)
    with subprocess.Popen(one.command, cwd=machine.project) as process:
        try:
            one.becomes("idle")
            yield one
        finally:
            process.kill()
