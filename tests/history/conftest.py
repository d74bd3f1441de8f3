"""Fixtures for the conversation history tests: the home folder, and a function that runs `sot-tui` in this process."""

import json

import pytest

from sot_tui.cli import dispatch


@pytest.fixture
def home(comm_home):
    return comm_home.parent / "home"


@pytest.fixture
def run(capfd):
    def run_command(*args, code=0):
        capfd.readouterr()
        assert dispatch.main(list(args)) == code, capfd.readouterr()
        captured = capfd.readouterr()
        return json.loads(captured.out) if "--json" in args else captured.out + captured.err

    return run_command
