import pytest

from tests.support.e2e.fixtures import machine, open_dashboard
from tests.unattended.night import Night

__all__ = ["machine", "open_dashboard"]


@pytest.fixture
def night(machine):
    made = Night(machine)
    made.use_script_as_agent()
    made.allow(1)
    machine.start()
    return made
