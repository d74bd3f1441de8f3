"""The hook that passes a permission request to the engine, and prints the answer."""

import socket

import pytest

from sot_tui.agents import claude, codex
from sot_tui.agents.channels import signal_files
from sot_tui.client import hook_to_engine, start_lock
from sot_tui.hooks import permission_hook
from sot_tui.hooks.hook_input import HookInput
from tests.agents.unit.hooks.hook_scene import agent
from tests.support.state_scene import NOW, scene

__all__ = ["agent", "scene"]

pytestmark = pytest.mark.guard


def set_status(scene, status, since=0):
    stored = {"sessionId": "s", "status": status, "statusUpdatedAt": (NOW + since) * 1000}
    scene.write(".claude/sessions/500.json", stored)


def watch(scene, table=claude.TABLE, **tool_input):
    signal_file = signal_files.get_signal_file(scene.home, scene.environ, "s")
    signal_file.create(500)
    event = HookInput({"tool_name": "Bash", "tool_input": tool_input})
    return permission_hook.PermissionDialogWatcher(scene.home, scene.environ, table, signal_file, event)


CLOSINGS = {
    "the agent exits": lambda scene, _: scene.processes.end(500),
    "the agent goes on": lambda scene, _: set_status(scene, "busy", 5),
    "its state is lost": lambda scene, _: (scene.user_home / ".claude/sessions/500.json").unlink(),
    "the call finishes": lambda scene, dialog: signal_files.get_signal_file(
        scene.home, scene.environ, "s"
    ).delete_flag_file(dialog.mark),
    "the plan changes": lambda scene, _: scene.write("plan.md", "Another plan"),
    "the plan is removed": lambda scene, _: (scene.user_home / "plan.md").unlink(),
}


@pytest.mark.usefixtures("agent")
@pytest.mark.parametrize("close", CLOSINGS.values(), ids=CLOSINGS)
def test_dialog_takes_no_answer_once_its_question_is_gone(scene, close):
    set_status(scene, "waiting")
    dialog = watch(scene, planFilePath=str(scene.write("plan.md", "The plan")), plan="The plan")
    assert dialog.wait_for_dialog()
    assert dialog.is_dialog_open()
    close(scene, dialog)
    assert not dialog.is_dialog_open()


def test_dialog_takes_no_answer_if_no_agent_is_found(scene):
    assert not watch(scene, codex.TABLE).is_dialog_open()


@pytest.fixture
def engine(monkeypatch):
    """Return the engine's end of the one connection that the hook can make."""
    near, far = socket.socketpair()
    connections = iter([near])
    monkeypatch.setattr(hook_to_engine, "connect_to_engine", lambda *_: next(connections, None))
    with near, far:
        yield far


def forward(scene, dialog):
    answers = []
    permission_hook.forward_permission_request(scene.home, scene.environ, dialog, answers.append)
    return answers


@pytest.mark.usefixtures("agent")
def test_engine_is_told_when_the_answer_is_printed(scene, engine):
    set_status(scene, "waiting")
    engine.sendall(b"yes\n")
    assert forward(scene, watch(scene)) == [b"yes\n"]
    assert engine.recv(1 << 16).endswith(hook_to_engine.ANSWER_CONFIRMED)


@pytest.mark.usefixtures("agent")
def test_request_waits_for_an_engine_that_is_starting(scene, engine, monkeypatch):
    connections = iter([None, hook_to_engine.connect_to_engine()])
    monkeypatch.setattr(hook_to_engine, "connect_to_engine", lambda *_: next(connections))
    set_status(scene, "waiting")
    engine.sendall(b"yes\n")
    with start_lock.holding(scene.environ):
        assert forward(scene, watch(scene)) == [b"yes\n"]


@pytest.mark.usefixtures("agent")
@pytest.mark.shorten(hook_to_engine, LINE_BYTES=1000)
@pytest.mark.parametrize(
    ("argv", "status", "since", "command", "most_secs"),
    [
        (["claude"], "busy", 1, "ls", 0),
        (["claude"], "busy", -1, "ls", 4),
        (["claude"], "waiting", 0, "x" * 1000, 0),
        (["codex", "app-server"], "waiting", 0, "ls", 0),
    ],
    ids=["answered already", "no dialog", "too long", "its server asks"],
)
def test_request_that_the_hook_cannot_answer_is_not_offered(scene, engine, argv, status, since, command, most_secs):
    scene.processes.add(500, *argv)
    set_status(scene, status, since)
    engine.sendall(b"yes\n")
    assert forward(scene, watch(scene, command=command)) == []
    assert scene.clock.now() <= NOW + most_secs
    with pytest.raises(BlockingIOError):
        engine.recv(1, socket.MSG_DONTWAIT)


@pytest.mark.usefixtures("agent")
@pytest.mark.parametrize(("table", "closes_after", "most_secs"), [(codex.TABLE, 100, 11), (claude.TABLE, 1, 2)])
def test_hook_prints_nothing_and_exits_if_the_engine_dies_during_an_answer(
    scene, engine, table, closes_after, most_secs
):
    def close_dialog_in_time(_):
        assert scene.clock.now() < NOW + most_secs
        if scene.clock.now() > NOW + closes_after:
            set_status(scene, "busy", closes_after)

    set_status(scene, "waiting")
    scene.clock.on_sleep = close_dialog_in_time
    engine.sendall(b"ye")
    engine.shutdown(socket.SHUT_WR)
    assert forward(scene, watch(scene, table)) == []
