import pytest

from tests.commands.person import Person
from tests.planned.night import Night
from tests.support.e2e.fixtures import machine, open_dashboard

__all__ = ["machine", "open_dashboard"]


@pytest.fixture
def night(machine):
    """A project and a scripted Claude Code, in a home in which no service has run."""
    made = Night(machine)
    made.use_script_with_conversation()
    trusted = {"hasSeenAutoDefaultNudge": True, "projects": {str(made.project): {"hasTrustDialogAccepted": True}}}
    machine.write(".claude.json", trusted)
    return made


@pytest.fixture
def person(night):
    return Person(night.machine.commands, night.project)
