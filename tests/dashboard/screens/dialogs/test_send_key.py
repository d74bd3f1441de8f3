"""Ctrl+S sends in every text box, and the key line says so."""

from types import SimpleNamespace

import pytest

from sot_tui.base.config import load_config
from sot_tui.keys.contexts import WITH_TEXT_FIELD, KeyContext
from sot_tui.keys.settings import load_keymap
from sot_tui.keys.table import actions_for_context, find_action
from sot_tui.screens import actions
from sot_tui.screens.dialogs.confirm import ConfirmDialog
from sot_tui.screens.servers.sending import _NewCopyDialog
from tests.support.screens.scenes import open_scene

pytestmark = pytest.mark.guard

PROPOSAL = SimpleNamespace(project="/src/shop", folder="~/shop", describe=lambda: (("Sends", "Its commits."),))
SEARCHES = {KeyContext.FILTER, KeyContext.SEARCH, KeyContext.MESSAGE_SEARCH}
WITH_SOME_TEXT_FIELD = {KeyContext.CONFIRM, KeyContext.MERGE, KeyContext.PROJECT, KeyContext.PULL_REQUEST}
TEXT_BOXES = sorted((WITH_TEXT_FIELD | WITH_SOME_TEXT_FIELD) - SEARCHES, key=lambda context: context.name)


@pytest.mark.parametrize("context", TEXT_BOXES)
def test_every_text_box_sends_with_ctrl_s_and_has_a_hint_for_it(context):
    (send,) = (action for action in actions_for_context(context) if "ctrl+s" in action.keys)
    assert send.label
    assert actions.format_primary_key(send).startswith("^s")


@pytest.mark.parametrize(
    ("table", "context", "action", "kept"),
    [("in_rename", KeyContext.RENAME, "accept", ("enter",)), ("in_confirm", KeyContext.CONFIRM, "submit", ())],
)
def test_ctrl_s_gives_way_to_a_binding_that_the_user_already_has(tmp_path, table, context, action, kept):
    (tmp_path / "sot").mkdir()
    (tmp_path / "sot" / "tui.toml").write_text(f'[keys.{table}]\nback = "ctrl+s"\n')
    keymap, warnings = load_keymap(load_config({"XDG_CONFIG_HOME": str(tmp_path)}))
    assert not warnings
    assert keymap.get_keys(find_action(context, action)) == kept
    assert keymap.translate_to_default_key("ctrl+s", context, in_text_field=True) == "escape"


async def test_ctrl_s_saves_a_name():
    async with open_scene({"api": "o"}, (80, 24)) as opened:
        opened.nav.select("api")
        await opened.pilot.press("N")
        await opened.until(lambda: "^s/enter save" in opened.screen_text())
        await opened.pilot.press(*"tax", "ctrl+s")
        await opened.until(lambda: opened.app.screen is opened.nav)
        assert opened.nav.selection.selected_entry.mark.name == "tax"


async def test_ctrl_s_confirms_from_the_text_box_of_a_confirmation_only():
    results = []
    async with open_scene({"api": "o"}, (80, 24)) as opened:
        state = opened.app.machine_state
        plain = ConfirmDialog(state, "End it?", (("End", "It stops."),), "End")
        await opened.app.push_screen(plain, results.append)
        await opened.pilot.press("ctrl+s")
        assert (plain.is_open, "^s" in opened.widget_text("#keys")) == (True, False)
        await opened.pilot.press("escape")

        dialog = _NewCopyDialog(state, "atlas", PROPOSAL)
        await opened.app.push_screen(dialog, results.append)
        await opened.pilot.pause()
        dialog.query_one("#folder").focus()
        await opened.until(lambda: "^s confirm" in opened.screen_text())
        await opened.pilot.press("end", "2", "ctrl+s")
        await opened.until(lambda: results == [0, 1])
        assert dialog.folder == "~/shop2"
