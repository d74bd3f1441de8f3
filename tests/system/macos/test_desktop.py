"""The editor, clipboard, keys, sleep, file events and hand-over on a Mac. Scripts stand in for Apple's programs."""

import asyncio
import os
import re
import sys
import time

import pytest

from sot_tui.base.clock import format_timestamp
from sot_tui.base.errors import RefusedError
from sot_tui.comm.home import get_current_comm_home
from sot_tui.engine import folder_changes
from sot_tui.engine.client import KeyPress
from sot_tui.engine.core import EngineCore
from sot_tui.engine.daemon import takeover
from sot_tui.engine.planned import stay_awake
from sot_tui.engine.service_supervisor import cancel_and_wait
from sot_tui.fleet.values.fleet import Fleet
from sot_tui.fleet.values.registry import RegistryEntry
from sot_tui.screens import actions
from sot_tui.screens.mail import editor
from sot_tui.screens.terminals.reserved_keys import KeysReservedForDashboard
from tests.support.polling import eventually
from tests.support.screens.scenes import open_scene, press
from tests.terminals.screens.test_key_order import burst, typed


@pytest.fixture
def install(tmp_path, monkeypatch):
    """Return a function that puts a shell script on PATH. The script finds its own path in `$0`."""
    monkeypatch.setenv("PATH", str(tmp_path), prepend=os.pathsep)

    def write(name, body):
        (tmp_path / name).write_text(f"#!/bin/sh\n{body}\n")
        (tmp_path / name).chmod(0o700)

    return write


async def test_stopped_editor_is_resumed_without_waitid(monkeypatch):
    monkeypatch.delattr(os, "waitid", raising=False)
    not_a_terminal = os.open(os.devnull, os.O_RDONLY)
    command = ["sh", "-c", "kill -STOP $$; kill -STOP $$; exit 3"]
    assert await editor._run_in_foreground(command, not_a_terminal, None) == "sh ended with 3"
    os.close(not_a_terminal)


async def test_copy_on_a_mac_uses_pbcopy_except_over_ssh(install, tmp_path, monkeypatch):
    install("pbcopy", '{ echo "$LC_ALL"; cat; } >> "$0.got"')
    monkeypatch.delenv("SSH_TTY", raising=False)
    async with open_scene({"a": "o"}) as window:
        with monkeypatch.context() as patch:
            patch.setattr(sys, "platform", "darwin")
            patch.setenv("SSH_CONNECTION", "remote")
            window.app.copy_to_clipboard("over ssh")
            patch.delenv("SSH_CONNECTION")
            window.app.copy_to_clipboard("café")
            await window.until(lambda: window.widget_text("#message") == "Copied 4 characters")
    assert (tmp_path / "pbcopy.got").read_text(encoding="utf-8") == "en_US.UTF-8\ncafé"


def test_action_whose_key_needs_fn_has_another_key():
    needs_fn = re.compile(r"(.*\+)?(f\d+|pageup|pagedown|home|end|delete|insert)")
    assert [action for action in actions.TABLE if all(map(needs_fn.fullmatch, action.keys))] == []


async def test_page_keys_move_the_list_without_fn():
    async with open_scene(dict.fromkeys("abc", "o")) as window:
        await press(window, "ctrl+f")
        assert window.lines.selected_key == "row:c"  # the last line
        await press(window, "ctrl+b")
        assert window.lines.selected_key == "row:a"


@pytest.mark.parametrize(("platform", "agent_gets"), [("darwin", ""), ("linux", "^\\")])
async def test_ctrl_backslash_is_kept_from_the_terminal_only_on_a_mac(monkeypatch, platform, agent_gets):
    async with open_scene({"a": "o"}) as window:
        await burst(window, "\rx")
        with monkeypatch.context() as patch:
            patch.setattr(sys, "platform", platform)
            await burst(window, "\x1c")
        assert typed(window, "a") == f"x{agent_gets}"


def test_keys_chosen_by_the_user_override_ctrl_backslash(monkeypatch):
    monkeypatch.setattr(sys, "platform", "darwin")
    backslash = KeyPress("\\", ctrl=True)
    assert KeysReservedForDashboard().match_reserved_key(backslash) == KeyPress("f9")
    assert KeysReservedForDashboard(leave_key=backslash).match_reserved_key(backslash) == backslash
    assert KeysReservedForDashboard(next_need_key=None).match_reserved_key(backslash) is None


async def test_caffeinate_ends_with_away_mode_and_a_failure_is_reported(install, tmp_path):
    install("caffeinate", 'echo "$$ $*" > "$0.new"; mv "$0.new" "$0.got"; exec sleep 300')
    core = EngineCore(get_current_comm_home(), os.environ, Fleet(is_away=True))
    back = asyncio.Event()
    task = asyncio.create_task(stay_awake.SleepGuard(core, is_mac=True).run(lambda: core.fleet.is_away or back.set()))
    await eventually((tmp_path / "caffeinate.got").exists, "caffeinate runs")
    pid, *arguments = (tmp_path / "caffeinate.got").read_text().split()
    assert arguments == ["-i", "-w", str(os.getpid())]
    core.update_fleet(is_away=False)
    await back.wait()
    with pytest.raises(ProcessLookupError):
        os.kill(int(pid), 0)
    install("caffeinate", "exit 4")
    core.update_fleet(is_away=True)
    while not task.done():
        core.update_fleet(event_count=core.fleet.event_count + 1)
        await asyncio.sleep(0.02)
    with pytest.raises(RefusedError, match="may fall asleep: caffeinate exited with 4"):
        await task
    await core.close()


async def test_quiet_watcher_without_inotify_reports_paths_as_they_were_given(tmp_path, monkeypatch):
    (tmp_path / "private").mkdir()
    (tmp_path / "var").symlink_to("private")
    monkeypatch.setattr(folder_changes, "_open_inotify", lambda _folders: None)
    monkeypatch.setattr(folder_changes, "QUIET_AFTER_SECS", 0)
    wanted = f"{tmp_path}/var/made"
    batches = folder_changes.watch_folders(
        [f"{tmp_path}/var"], lambda _change, path: path == wanted, secs=0.1, step_ms=10, debounce_ms=50
    )
    while not (paths := await anext(batches)):
        (tmp_path / "private/made").write_text("again")
    await batches.aclose()
    assert paths == {wanted}


async def test_quiet_watcher_without_inotify_waits_until_it_is_stopped(tmp_path, monkeypatch):
    monkeypatch.setattr(folder_changes, "_open_inotify", lambda _folders: None)
    monkeypatch.setattr(folder_changes, "QUIET_STEP_MS", 900_000)
    monkeypatch.setattr(folder_changes, "QUIET_AFTER_SECS", 900)
    stop = folder_changes._BlockingStopEvent([str(tmp_path)], 900)
    assert not stop.is_set()
    stop.last_change -= 900
    step = asyncio.create_task(asyncio.to_thread(stop.is_set))
    await eventually(stop._waiting.locked, "it waits")
    stop.set()
    assert await step
    await cancel_and_wait(step)


@pytest.mark.parametrize(
    ("platform", "agent", "age", "is_needed"),
    [
        ("darwin", RegistryEntry("shop", "box"), 0, True),
        ("linux", RegistryEntry("shop", "box"), 0, False),
        ("darwin", RegistryEntry("shop", "box"), 86400, False),
        ("darwin", RegistryEntry("shop", "server"), 0, False),
        ("darwin", RegistryEntry("you", "box"), 0, False),
    ],
)
def test_mac_needs_a_daemon_while_a_joined_agent_is_live(monkeypatch, platform, agent, age, is_needed):
    monkeypatch.setattr(sys, "platform", platform)
    now = time.time()
    agents = {agent.handle: agent.replace(last_seen=format_timestamp(now - age))}
    assert (
        takeover.is_daemon_needed_after_exit(Fleet(host="box", operator="you", registry_entries=agents), now)
        is is_needed
    )


async def test_ctrl_g_opens_and_closes_help_in_a_form():
    async with open_scene({"a": "o"}) as window:
        await press(window, "n")
        form = window.app.screen
        await press(window, "ctrl+g")
        assert "Help" in type(window.app.screen).__name__
        await press(window, "ctrl+g")
        assert window.app.screen is form
