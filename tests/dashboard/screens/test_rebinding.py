"""Keys that the user rebinds in the settings, in a running dashboard."""

import os
import tomllib

import pytest

from sot_tui.base.config import SettingsFile
from sot_tui.keys.keymap import Keymap
from sot_tui.screens import actions
from sot_tui.screens.dialogs.confirm import ConfirmDialog
from sot_tui.screens.dialogs.help import HelpScreen
from sot_tui.screens.live_settings import LiveSettings
from sot_tui.screens.start_form.dialog import StartAgentDialog
from tests.support.screens.real_engine import joined_dashboard


@pytest.fixture
def path(tmp_path, monkeypatch):
    monkeypatch.setenv("XDG_CONFIG_HOME", str(tmp_path / "config"))
    yield tmp_path / "config" / "sot" / "tui.toml"
    actions.set_active_keymap(Keymap())


def follow_settings(opened):
    app = opened.app
    app.settings = LiveSettings(SettingsFile(os.environ), app.machine_state, app.apply_changed_settings, readonly=False)


async def save(opened, path, text):
    path.parent.mkdir(parents=True, exist_ok=True)
    path.write_text(text)
    await opened.app.settings.apply_changed_settings()


async def test_rebound_key_works_and_is_shown_and_the_old_key_is_free(comm_home, path):
    async with joined_dashboard(comm_home, (120, 90)) as opened:
        follow_settings(opened)
        await save(opened, path, 'theme = "light"\n[keys]\nnew_agent = "s"\nback = "F4"\n')
        await opened.until(lambda: "s new agent" in opened.widget_text("#keys"))
        assert "Press s and type" in opened.screen_text()
        assert opened.app.theme == "sot-light"
        await opened.pilot.press("n", "question_mark")
        await opened.until(lambda: isinstance(opened.app.screen, HelpScreen))
        assert "s Start an agent." in " ".join(opened.screen_text().split())
        await opened.pilot.press("f4", "s")
        await opened.until(lambda: isinstance(opened.app.screen, StartAgentDialog))
        await opened.pilot.press("f4", "slash", "s", "n", "escape", "x")
        await opened.until(lambda: opened.nav.selection.filter.text == "snx")
        await opened.pilot.press("f4")
        await opened.until(lambda: not opened.nav.selection.filter.display)


async def test_warnings_appear_and_disappear_as_the_file_changes(comm_home, path):
    async with joined_dashboard(comm_home, (200, 30), tick_s=0.05) as opened:
        follow_settings(opened)
        await save(opened, path, '[keys]\n\nnew_agent = "x"\n')
        await opened.until(lambda: "action 'end' in the list of agents (line 3)" in opened.widget_text("#message"))
        assert "n new agent" in opened.widget_text("#keys")
        await save(opened, path, "bel = true\ndoubt_secs = 7\n")
        await opened.until(
            lambda: "'bel' is not known" in opened.widget_text("#message") and opened.fleet.doubt_secs == 7
        )
        await save(opened, path, "mouse = false\n")
        await opened.until(lambda: not opened.fleet.service_failures)
        assert opened.widget_text("#message") == "Settings applied, except mouse: restart for that"


async def test_keys_stay_when_the_file_gets_a_syntax_error(comm_home, path):
    async with joined_dashboard(comm_home, (200, 30), tick_s=0.05) as opened:
        follow_settings(opened)
        await save(opened, path, '[keys]\nnew_agent = "s"\n')
        await save(opened, path, '[keys]\nnew_agent = "s"\nsnooze =\n')
        await opened.until(lambda: "line 3" in opened.widget_text("#message"))
        assert "s new agent" in opened.widget_text("#keys")


async def test_opening_settings_from_the_palette_creates_the_file_and_applies_the_edit(comm_home, path, monkeypatch):
    async def edit(_app, _command, name):
        assert (name, "# [keys]" in path.read_text()) == (str(path), True)
        assert tomllib.loads(path.read_text()) == {}
        assert "sot-tui info --keys" in path.read_text()
        path.write_text('[keys]\nnew_agent = "s"\n')
        return ""

    monkeypatch.setattr("sot_tui.screens.live_settings.edit_file", edit)
    async with joined_dashboard(comm_home) as opened:
        follow_settings(opened)
        await opened.pilot.press("ctrl+p", *"settings")
        await opened.until(
            lambda: "Open settings" in opened.screen_text() and "new agent  (" not in opened.screen_text()
        )
        await opened.pilot.press("enter")
        await opened.until(lambda: "s new agent" in opened.widget_text("#keys"))


@pytest.mark.parametrize(("key", "choice"), [("y", 1), ("n", 0), ("enter", 0)])
async def test_y_is_the_only_single_key_that_confirms(comm_home, key, choice):
    async with joined_dashboard(comm_home) as opened:
        choices = []
        await opened.app.push_screen(ConfirmDialog(opened.app.machine_state, "?", (("a", "b"),), "Do"), choices.append)
        await opened.until(lambda: "Yes, do (y)" in opened.screen_text())
        await opened.pilot.press(key)
        await opened.until(lambda: choices == [choice])


async def test_rebound_help_key_closes_the_help_and_no_key_is_cut_off(comm_home, path):
    async with joined_dashboard(comm_home, (120, 90)) as opened:
        follow_settings(opened)
        await save(opened, path, '[keys]\nhelp = "f2"\nchanges = ["alt+f", "alt+g", "shift+f6"]\n')
        await opened.pilot.press("f2")
        await opened.until(lambda: opened.widget_text("#help-text"))
        await opened.pilot.press("tab")
        text = " ".join(opened.widget_text("#help-text").split())
        assert "alt+f alt+g Read its changes, and then each task that waits for you. Also shift+F6." in text
        assert "pgup One page up. Also ^b." in text
        await opened.pilot.press("f2")
        await opened.until(lambda: opened.app.screen is opened.nav)


async def test_conflict_on_only_one_other_screen_suggests_the_narrower_table(comm_home, path):
    async with joined_dashboard(comm_home, (200, 30)) as opened:
        follow_settings(opened)
        await save(opened, path, '[keys]\nend = "X"\n')
        await opened.until(
            lambda: "(line 2). To change it only in the list of agents" in opened.widget_text("#message")
        )
        assert opened.widget_text("#message").endswith("use [keys.in_agents]")


async def test_action_typed_by_name_is_the_first_hit_in_the_palette(comm_home):
    async with joined_dashboard(comm_home) as opened:
        await opened.pilot.press("ctrl+p", *"wall")
        await opened.until(lambda: "grid view" in opened.screen_text().split("\n")[5])
