import pytest

from tests.planned.conftest import night
from tests.servers.two_machines import TwoMachines
from tests.support.e2e.fixtures import machine, open_dashboard
from tests.support.second_machine import other_machines

__all__ = ["machine", "night", "open_dashboard", "other_machines"]


@pytest.fixture
def pair(other_machines, night):
    """The fake ssh comes first, so that the laptop's daemon has it on its PATH."""
    return TwoMachines(night, other_machines.add("atlas"))
