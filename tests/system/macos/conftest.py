"""Fixtures that run the product under the macOS simulation (`simulated_macos.py`). On a real Mac they need none."""

import sys
from pathlib import Path

import pytest

from tests.support.machine import machine
from tests.system.macos.installation import install_simulated_macos

__all__ = ["machine"]
NATIVE_COMMANDS = Path(sys.executable).parent


@pytest.fixture(scope="session")
def macos_commands(tmp_path_factory):
    """Return a folder with `python`, `sot-tui` and `sotd` as on a Mac with Homebrew's Python."""
    if sys.platform == "darwin":
        return NATIVE_COMMANDS
    return install_simulated_macos(tmp_path_factory.mktemp("macos"), framework=True)


@pytest.fixture
def mac(machine, macos_commands, monkeypatch):
    """Return a test machine whose daemon, terminals and commands run as on a Mac. The test itself does not."""
    machine.commands = macos_commands
    monkeypatch.setenv("PATH", str(macos_commands), prepend=":")
    return machine


@pytest.fixture(params=["native", "macos"])
def any_system(request, machine):
    """Return a test machine once for this system, and once as a Mac."""
    return request.getfixturevalue("mac") if request.param == "macos" else machine
