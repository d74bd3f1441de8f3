import pytest

from tests.merges.decisions.people import Colleague, User


@pytest.fixture
def user(project, machine):
    machine.start()
    return User(project, machine)


@pytest.fixture
def colleague(project, tmp_path):
    return Colleague(project, tmp_path)
