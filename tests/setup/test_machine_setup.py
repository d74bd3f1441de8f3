"""The dashboard's set-up changes only what the user has confirmed, and reports each step that fails."""

import os
from pathlib import Path
from types import SimpleNamespace

import pytest

from sot_tui.base import paths
from sot_tui.base.errors import RefusedError
from sot_tui.engine.client import ApplyHookSetup, ApplyPushSetup, PreviewHookSetup, PreviewPushSetup
from sot_tui.engine.system import machine_setup
from sot_tui.notify import sample_push
from tests.planned.stand_ins import engine

__all__ = ["engine"]

pytestmark = pytest.mark.guard


TOPIC = "https://ntfy.invalid/topic"


@pytest.fixture(autouse=True)
def push(monkeypatch):
    """The result of the test push, which is never sent."""
    sent = SimpleNamespace(delivered=True, status=500, failure_description="the server refused it")
    monkeypatch.setattr(sample_push, "send_test_push", lambda *_: (sent, True, ""))
    return sent


@pytest.fixture
def claude():
    (Path.home() / ".claude").mkdir()
    return Path.home() / ".claude"


def refuse(*_, **__):
    raise RefusedError("it is read-only")


async def test_hooks_are_set_up_only_as_confirmed_and_a_failure_is_reported(engine, claude, monkeypatch):
    with pytest.raises(RefusedError, match="have changed"):
        await engine.core.handle(ApplyHookSetup(()))
    assert not list(claude.iterdir())
    monkeypatch.setattr(machine_setup.other_terminals, "apply_setup_plan", refuse)
    outcome = await engine.core.handle(ApplyHookSetup((await engine.core.handle(PreviewHookSetup())).summary))
    assert (outcome.succeeded, outcome.message) == (False, "it is read-only")


@pytest.mark.parametrize(
    ("address", "agents", "error"),
    [("topic", "", "not an address"), (TOPIC, "Codex", "have changed"), (TOPIC, "", "off"), (TOPIC, "", "not save")],
)
async def test_no_topic_is_saved_if_pushes_cannot_be_set_up_as_confirmed(engine, monkeypatch, address, agents, error):
    file = Path(paths.ntfy_url_file_path(os.environ))
    if error == "off":
        monkeypatch.setenv("STEWARD_NTFY_DISABLED", "1")
        assert (await engine.core.handle(PreviewPushSetup())).unavailable
    elif error == "not save":
        file.mkdir(parents=True)
    with pytest.raises(RefusedError, match=error):
        await engine.core.handle(ApplyPushSetup(address, agents))
    assert not file.is_file()


@pytest.mark.parametrize("is_delivered", [True, False])
async def test_pushes_count_as_on_only_if_the_test_arrived(engine, push, is_delivered):
    push.delivered = is_delivered
    outcome = await engine.core.handle(ApplyPushSetup(TOPIC, ""))
    assert outcome.succeeded is ("are on" in outcome.message) is is_delivered
    assert (await engine.core.handle(PreviewPushSetup())).saved_address == TOPIC


@pytest.mark.usefixtures("claude")
async def test_push_setup_reports_an_agent_whose_hooks_cannot_be_added(engine, monkeypatch):
    monkeypatch.setattr(machine_setup.install_targets, "install_hooks_and_skills", refuse)
    outcome = await engine.core.handle(ApplyPushSetup(TOPIC, "Claude Code"))
    assert (outcome.succeeded, "Claude Code: it is read-only" in outcome.message) == (False, True)
