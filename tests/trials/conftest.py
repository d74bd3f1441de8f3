import pytest

from tests.planned.night import Night
from tests.support.machine import machine

__all__ = ["machine"]


@pytest.fixture
def night(machine):
    made = Night(machine)
    made.use_script_with_conversation()
    return made
