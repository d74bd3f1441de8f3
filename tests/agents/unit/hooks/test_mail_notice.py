"""When a hook announces new mail, and to whom."""

import os

import pytest

from sot_tui.agents.channels import signal_files
from sot_tui.agents.sessions import handle_links
from sot_tui.hooks import mail_notice
from sot_tui.hooks.hook_input import HookInput
from tests.agents.unit.hooks.hook_scene import agent
from tests.support.state_scene import scene

__all__ = ["agent", "scene"]

pytestmark = pytest.mark.guard


def announce(scene, **fields):
    return mail_notice.claim_mail_if_notice_is_due(scene.home, "h", HookInput({"session_id": "s", **fields}))


@pytest.mark.usefixtures("agent")
def test_mail_waits_for_the_next_hook_after_a_subagent_hook_or_an_interrupt(scene):
    scene.write_inbox("h", "hi")
    events = [{"agent_id": "a"}, {"agentId": "a"}, {"is_interrupt": True}, {"session_id": ""}, {}, {}]
    assert [announce(scene, **fields) for fields in events] == [False, False, False, False, True, False]


@pytest.mark.usefixtures("agent")
@pytest.mark.parametrize("is_child", [True, False])
def test_mail_of_another_agent_is_not_announced(scene, is_child):
    scene.write_inbox("h", "hi")
    handle_links.link_handle_to_session(scene.home, os.environ, "h", "owner", joins=True)
    scene.processes.add(501, "codex", parent=500 * is_child)
    scene.processes.run_below(501)
    assert not announce(scene)


@pytest.mark.usefixtures("agent")
def test_mail_is_not_announced_if_it_cannot_be_marked_as_announced(scene):
    scene.write_inbox("h", "hi")
    scene.write(scene.home.state_folder)
    assert not announce(scene)


@pytest.mark.usefixtures("agent")
def test_announced_mail_and_an_interrupted_turn_are_remembered_across_a_clear(scene):
    scene.write_inbox("h", "hi")
    mail_notice.set_up_signal_file(scene.home, scene.environ, HookInput({"session_id": "s"}))
    signal_files.get_signal_file(scene.home, scene.environ, "s").create_flag_file(signal_files.TURN)
    assert announce(scene)
    mail_notice.set_up_signal_file(scene.home, scene.environ, HookInput({"session_id": "t", "source": "clear"}))
    assert not announce(scene, session_id="t")
    assert signal_files.get_signal_file(scene.home, scene.environ, "t").has_flag_file(signal_files.TURN)


def test_mail_is_announced_in_a_terminal_started_by_an_agent_and_in_a_new_conversation(scene):
    scene.write_inbox("h", "hi")
    scene.processes.add(498, "codex")
    scene.processes.add(499, "sot-capsule", parent=498)
    scene.processes.add(500, "claude", parent=499)
    scene.processes.run_below(500)
    for name in ("s", "t"):
        event = HookInput({"session_id": name, "source": "resume"})
        mail_notice.set_up_signal_file(scene.home, scene.environ, event)
        assert announce(scene, session_id=name)
