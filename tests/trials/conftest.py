import pytest

from tests.support.machine import machine
from tests.unattended.night import Night

__all__ = ["machine"]


@pytest.fixture
def night(machine):
    made = Night(machine)
    made.use_script_with_conversation()
    return made
