"""An editor that fails is reported, loses no text, and is not left running."""

import asyncio
import os
import signal
import subprocess
import threading
from contextlib import nullcontext
from types import SimpleNamespace

import pytest
from textual.app import SuspendNotSupported

from sot_tui.engine.client import CreateTempFileForEditor, EditorTempFile, MessageBody, ReadAndDeleteEditorFile
from sot_tui.fleet.values.fleet import Fleet
from sot_tui.screens.mail import editor
from sot_tui.screens.window_state import DashboardState
from tests.support.screens.fleets import FakeClient

pytestmark = pytest.mark.guard

APP = SimpleNamespace(batch_update=nullcontext, suspend=nullcontext)
FILE = EditorTempFile("/message.txt")
EDITED = MessageBody("edited")


@pytest.fixture(autouse=True)
def no_terminal(monkeypatch):
    monkeypatch.setattr(editor, "_find_terminal_fd", lambda: None)


@pytest.mark.parametrize(
    ("command", "file", "body", "text", "error"),
    [
        ("sh -c 'exit 3'", FILE, MessageBody("edited\x1b"), "edited␛", "ended with 3"),
        ("sh -c :", FILE, MessageBody(error="it is unreadable"), "mine", "it is unreadable"),
        ("sh -c :", EditorTempFile(error="there is no file"), EDITED, "mine", "there is no file"),
        ("sh 'unclosed", FILE, EDITED, "edited", "the editor's command cannot be split into words"),
        ("/no/such/editor", FILE, EDITED, "edited", "/no/such/editor could not be started: No such file or directory"),
    ],
)
async def test_text_is_kept_and_the_reason_given_if_an_editor_step_fails(command, file, body, text, error):
    client = FakeClient(Fleet())
    handler = signal.getsignal(signal.SIGQUIT)
    client.answers |= {CreateTempFileForEditor: file, ReadAndDeleteEditorFile: body}
    result = await editor.edit_text(APP, DashboardState(client, command).local, "mine")
    assert (result[0], error in result[1], signal.getsignal(signal.SIGQUIT)) == (text, True, handler)


async def test_failure_to_suspend_the_window_for_the_editor_is_reported():
    def suspend():
        raise SuspendNotSupported

    app = SimpleNamespace(batch_update=nullcontext, suspend=suspend)
    assert "cannot be opened" in await editor.edit_file(app, "sh", "/message.txt")


async def test_stopped_editor_is_resumed():
    process = subprocess.Popen(["sh", "-c", "kill -STOP $$; exit 3"], process_group=0)  # noqa: ASYNC220
    assert await editor._wait_for_editor(process) == 3


async def test_editor_is_ended_when_the_dashboard_exits(tmp_path):
    os.mkfifo(tmp_path / "never")
    earlier = set(threading.enumerate())
    editing = asyncio.create_task(editor.edit_file(APP, """sh -c 'read x <"$0"'""", f"{tmp_path}/never"))
    await asyncio.sleep(0)
    (waiter,) = (thread for thread in set(threading.enumerate()) - earlier if thread.name == "sot-editor")
    editing.cancel()
    await asyncio.wait([editing])
    await asyncio.to_thread(waiter.join, 20)
    assert not waiter.is_alive()
