"""Hooks and pushes: offered once, asked about first, and then really set up."""

import os
from pathlib import Path

import pytest

from sot_tui.base import paths
from sot_tui.base.clock import format_timestamp
from sot_tui.cli.commands import hooks
from sot_tui.cli.commands.setup import setup
from sot_tui.comm import frames, inbox
from sot_tui.comm.home import get_current_comm_home
from sot_tui.engine.notify.services import NotificationServices
from sot_tui.notify import running_senders, settings
from sot_tui.screens.dialogs import set_up
from sot_tui.setup import other_terminals
from tests.notify import ntfy
from tests.support.e2e.cli_sandbox import COMMAND
from tests.support.screens.real_engine import joined_dashboard
from tests.support.screens.scenes import open_scene, press


@pytest.fixture(autouse=True)
def topic(monkeypatch):
    with ntfy.serving() as server:
        monkeypatch.setattr(set_up, "SERVER", server.url)
        yield server


@pytest.fixture
def claude():
    (Path.home() / ".claude").mkdir()
    return Path.home() / ".claude"


async def answer(opened, key, *keys):
    opened.app.dashboard.home = get_current_comm_home()
    await opened.pilot.press(key)
    await opened.until(lambda: opened.widget_text("#confirm-lines"))
    assert "…" not in opened.widget_text("#confirm-lines").partition("Saves")[0]
    await press(opened, *keys)
    await opened.until(lambda: all(one.is_finished for one in opened.app.workers))


@pytest.mark.usefixtures("claude")
@pytest.mark.parametrize(("who", "piece"), [({}, "#known"), ({"a": "o"}, "#message")])
async def test_setup_is_offered_once_and_moves_nothing(who, piece):
    async with open_scene(who, (50, 20)) as opened:
        desk = opened.app.machine_state
        was = opened.nav.query_one("#cockpit").region
        await set_up.offer_missing_setup(desk, get_current_comm_home())
        await opened.until(lambda: "H sets up agents outside sot-tui, P your phone" in opened.widget_text(piece))
        assert (opened.screen_text().count("H sets up"), opened.nav.query_one("#cockpit").region) == (1, was)
        desk.dashboard.setup_hints = {}
        await set_up.offer_missing_setup(desk, get_current_comm_home())
        assert not desk.dashboard.setup_hints


async def test_accepted_hooks_match_those_of_the_command_and_broken_settings_are_kept(claude):
    broken = Path.home() / ".gemini/settings.json"
    broken.parent.mkdir()
    broken.write_text("{")
    async with open_scene({}, (50, 20)) as opened:
        await answer(opened, "H", "enter")
        assert not list(claude.iterdir())
        await answer(opened, "H", "right", "enter")
        assert "Setup done for Claude Code." in opened.widget_text("#message")
        assert "is left alone" in opened.widget_text("#message")
    assert hooks.main(["status", "--agent", "claude"]) == 0
    assert [one.read_text() for one in broken.parent.iterdir()] == ["{"]
    assert other_terminals.plan_setup(get_current_comm_home(), os.environ).is_empty


async def test_preview_of_four_agents_fits_the_smallest_window():
    for name in (".claude", ".codex", ".gemini", ".copilot"):
        (Path.home() / name).mkdir()
    async with open_scene({}, (50, 20)) as opened:
        opened.app.dashboard.home = get_current_comm_home()
        await opened.pilot.press("H")
        await opened.until(lambda: "Undo" in opened.screen_text())
        shown = " ".join(opened.screen_text().replace("│", " ").split())
    assert "…" not in shown
    for words in ("Set up your other terminals?", "~/.copilot", "messages when idle", "setup --remove", "Cancel"):
        assert words in shown
    assert "Claude Code takes your prompts and reads messages without asking." in shown


async def test_offer_comes_at_every_start_while_the_plugin_has_another_version(claude, monkeypatch):
    with monkeypatch.context() as elsewhere:
        link = Path.home() / "sot-tui"
        link.symlink_to(COMMAND)
        elsewhere.setenv("PATH", str(Path.home()), prepend=":")
        assert setup.main(["--yes"]) == 0
    async with open_scene({}, (80, 24)) as opened:
        desk = opened.app.machine_state
        for _ in range(2):
            desk.dashboard.setup_hints = {}
            await set_up.offer_missing_setup(desk, get_current_comm_home())
            assert desk.dashboard.setup_hint_text == "H updates your agents' hooks"
        await answer(opened, "H", "right", "enter")
        assert not desk.dashboard.setup_hints
    assert str(link) not in (claude / "skills/sot-tui/hooks/bridge.ts").read_text()


@pytest.mark.usefixtures("claude")
async def test_running_engine_and_hooks_use_the_topic_once_pushes_are_accepted(comm_home, topic):
    kept = Path(paths.ntfy_url_file_path(os.environ))
    async with joined_dashboard(comm_home, (50, 20)) as opened:
        await opened.until(opened.engine.core.get(NotificationServices).following_decisions.is_set)
        await answer(opened, "P", "shift+tab", "x", "enter", "enter", "escape")
        assert (kept.exists(), topic.requests) == (False, [])
        await answer(opened, "P", "right", "enter")
        assert (kept.stat().st_mode & 0o777, topic.bodies) == (0o600, ["A push for a test."])
        assert hooks.main(["status", "--notify"]) == 0
        await opened.until(
            lambda: os.path.exists(settings.get_notify_socket_path(os.environ)), "the engine serves the hooks"
        )
        await answer(opened, "P", "shift+tab", "end", "z", "enter", "enter")
        await opened.until(
            lambda: running_senders.list_running_push_senders(opened.home, os.environ)[0].sends.value == "as here"
        )
        inbox.append_lines(
            opened.home,
            "operator-box",
            frames.encode_frame("a-box", "operator-box", "", "Hello", format_timestamp(opened.engine.now())),
        )
        await opened.until(lambda: "Hello" in topic.bodies[-1], "the engine's own push")
        assert topic.requests[-1].path == topic.requests[0].path + "z"
        opened.app.dashboard.last_outcome = None
        await set_up.offer_missing_setup(opened.app.machine_state, opened.home)
        assert not opened.app.dashboard.setup_hints


@pytest.mark.parametrize("name", ["STEWARD_NTFY_DISABLED", "STEWARD_NTFY_URL_FILE", "SOT_WORKSPACE_ID"])
@pytest.mark.guard
def test_environment_overrides_the_saved_topic(name, topic):
    settings.save_topic(get_current_comm_home(), os.environ, topic.url)
    assert settings.read_push_target(get_current_comm_home(), os.environ).url == topic.url
    assert settings.read_push_target(get_current_comm_home(), {**os.environ, name: "true"}) is None
