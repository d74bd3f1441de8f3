import os

import pytest

from sot_tui.agents.project_rules import AgentInProject
from tests.reviews.repos import FakeGh, repository
from tests.reviews.scripted_reviewer import ScriptedReviewer
from tests.support.screens.pilot import patient_pilot

__all__ = ["patient_pilot"]


@pytest.fixture
def repo(tmp_path):
    return repository(tmp_path / "shop")


@pytest.fixture(autouse=True)
def gh(tmp_path, monkeypatch):
    return FakeGh(tmp_path / "stand-in", monkeypatch)


@pytest.fixture
def reviewer(tmp_path, monkeypatch):
    return ScriptedReviewer(tmp_path / "reviewer", monkeypatch)


@pytest.fixture
def agent(tmp_path):
    """Describe an agent in the worktree `tree` of a project whose name needs quoting and escaping."""
    return lambda key, *arguments: AgentInProject(
        key, os.environ, arguments, (f"{tmp_path}/tree",), (f"{tmp_path}/my [a] shop",)
    )
