"""The dashboard on other keyboard layouts: its keys work or say why not, and typed text stays as it is."""

import pytest
from textual.widgets import Input

from sot_tui.engine.client import AnswerDialog, KeyPress
from sot_tui.keys.contexts import KeyContext
from sot_tui.keys.keymap import Keymap
from sot_tui.screens import actions
from sot_tui.screens.dialogs.help import HelpScreen
from sot_tui.screens.internals.key_parser import KeyParser
from sot_tui.screens.terminals import question
from tests.support.screens.scenes import open_scene, press

RUSSIAN_J = "\x1b[1086::106;;1086u"
RUSSIAN_K = "\x1b[1083::107;;1083u"
RUSSIAN_SLASH = "\x1b[46::47;;46u"
NON_JOINER = "\u200c"


async def send(opened, data):
    """Deliver the bytes that a terminal sends."""
    for event in KeyParser().feed(data):
        opened.app.post_message(event)
    await press(opened)


def read_field(field):
    return field.value if isinstance(field, Input) else field.text


async def test_russian_letters_are_keys_in_the_list_and_text_in_the_filter():
    async with open_scene() as opened:
        first = opened.lines.selected_key
        await send(opened, RUSSIAN_J)
        assert opened.lines.selected_key != first
        await send(opened, RUSSIAN_K)
        assert opened.lines.selected_key == first
        await send(opened, RUSSIAN_SLASH + RUSSIAN_J + RUSSIAN_SLASH)
        await opened.until(lambda: opened.nav.selection.filter.text == "о.")


async def test_letter_of_an_unknown_layout_says_so_once_until_a_latin_letter_is_pressed():
    async with open_scene() as opened:
        dashboard = opened.app.dashboard
        first = opened.lines.selected_key
        await send(opened, "о")
        assert "“о” is not a key here. Switch to a Latin keyboard layout" in opened.widget_text("#message")
        explanation = dashboard.last_outcome
        await send(opened, "л")
        assert dashboard.last_outcome is explanation
        assert opened.lines.selected_key == first
        await send(opened, "jé")
        assert dashboard.last_outcome.message == "“é” is not a key here"


async def test_letter_that_the_user_has_bound_keeps_that_meaning():
    async with open_scene() as opened:
        actions.set_active_keymap(Keymap({(KeyContext.EVERYWHERE, "help"): ("о",)}))
        try:
            await send(opened, RUSSIAN_J)
            await opened.until(lambda: isinstance(opened.app.screen, HelpScreen))
        finally:
            actions.set_active_keymap(Keymap())


async def test_agent_gets_the_typed_text_and_never_the_letter_of_an_unknown_chord():
    async with open_scene() as opened:
        await press(opened, "enter")
        viewer = opened.app.machine_state.client.viewers[opened.nav.selected_entry.agent.row.id]
        await send(opened, f"{RUSSIAN_J}\x1b[1489;5u{NON_JOINER}\x1b[1089::99;5u")
        await opened.until(lambda: viewer.typed == [KeyPress("о"), NON_JOINER, KeyPress("c", ctrl=True)])
        assert "“Ctrl+ב” is not a key here" in opened.app.dashboard.last_outcome.message


@pytest.mark.parametrize("key", ["n", "slash"], ids=["text box", "field"])
async def test_invisible_characters_that_are_typed_reach_a_text_box(key):
    text = f"می{NON_JOINER}خواهم\u00a0!"
    async with open_scene() as opened:
        await press(opened, key)
        await opened.until(lambda: opened.app.screen.is_text_field_focused)
        field = opened.app.focused
        await send(opened, text)
        await opened.until(lambda: read_field(field) == text)


@pytest.mark.parametrize("key", ["n", "slash"], ids=["text box", "field"])
async def test_arrow_keys_keep_a_letter_with_its_marks(key):
    async with open_scene() as opened:
        await press(opened, key)
        await opened.until(lambda: opened.app.screen.is_text_field_focused)
        field = opened.app.focused
        await send(opened, "किताब")
        await press(opened, "left", "left", "1", "home", "right", "2")
        assert read_field(field) == "कि21ताब"


async def test_russian_comma_is_the_help_key_in_whose_place_it_lies():
    async with open_scene() as opened:
        await send(opened, "\x1b[46:44:47;2;44u")
        await opened.until(lambda: isinstance(opened.app.screen, HelpScreen))


async def test_digit_of_another_script_answers_a_request(monkeypatch):
    monkeypatch.setattr(question, "READ_SECS", 0)
    async with open_scene({"api": "? ls"}) as opened:
        scene = opened.app.machine_state.client
        await opened.until(lambda: "answer" in opened.widget_text("#keys"))
        await send(opened, "۱")
        await opened.until(lambda: scene.commands_of_type(AnswerDialog))
