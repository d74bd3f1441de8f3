import pytest

from tests.planned.night import Night
from tests.support.e2e.fixtures import machine, open_dashboard

__all__ = ["machine", "open_dashboard"]


@pytest.fixture
def night(machine):
    made = Night(machine)
    made.use_script_as_agent()
    made.allow(1)
    machine.start()
    return made
