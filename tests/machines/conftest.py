"""Fixtures for the tests of agents on other machines."""

import pytest

from tests.second_machine import other_machines

__all__ = ["other_machines"]


@pytest.fixture
def atlas(other_machines):
    """Return one other machine, already in this machine's list."""
    return other_machines.add("atlas")
