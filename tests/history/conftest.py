"""A home with conversations, and the commands that read them."""

from __future__ import annotations

import json

import pytest

from sot_tui import cli


@pytest.fixture
def home(comm_home):
    return comm_home.parent / "home"


@pytest.fixture
def run(capfd):
    def ran(*words, code=0):
        capfd.readouterr()
        assert cli.main(list(words)) == code, capfd.readouterr()
        said = capfd.readouterr()
        return json.loads(said.out) if "--json" in words else said.out + said.err

    return ran
