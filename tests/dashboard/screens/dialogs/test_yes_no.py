"""Every confirmation takes `y` and `n`, and never takes a `y` that is part of typed text."""

import pytest
from textual.events import Key

from sot_tui.engine.client import ClearStaleRegistryLock, MergeUndoPreview, PlanMergeUndo, StopAgentTerminal
from sot_tui.keys.contexts import KeyContext
from sot_tui.keys.keymap import Keymap
from sot_tui.keys.table import TABLE, find_action
from sot_tui.screens import actions
from sot_tui.screens.dialogs import yes_no
from sot_tui.screens.dialogs.confirm import ChoiceDialog, ConfirmDialog
from sot_tui.screens.terminals import question
from tests.support.screens.fleets import DEAD_HOLDER_LOCK
from tests.support.screens.merge_scene import MergeScene
from tests.support.screens.scenes import Scene, open_scene, press


@pytest.fixture(autouse=True)
def _every_key_follows_at_once(monkeypatch):
    monkeypatch.setattr(question, "READ_SECS", 3600.0)
    monkeypatch.setattr(yes_no, "PAUSE_SECS", 3600.0)
    yield
    actions.set_active_keymap(Keymap())


def ended(one):
    return [command.row for command in one.engine.commands_of_type(StopAgentTerminal)]


def test_every_confirmation_has_y_n_and_the_arrows():
    contexts = {action.where for action in TABLE if action.name == "confirm"} - {KeyContext.PULL_REQUEST_TEXT}
    for context in contexts:
        for name, key in (("confirm", "y"), ("back", "n"), ("back", "escape"), ("next_button", "right")):
            assert key in find_action(context, name).keys, context


async def test_y_typed_before_the_question_is_drawn_must_be_pressed_again():
    async with open_scene({"api": "o"}, (80, 24)) as one:
        for event in [Key(letter, letter) for letter in "xy"]:
            one.app.post_message(event)
        await one.until(lambda: "Typed ahead? Press y again" in one.screen_text())
        assert not ended(one)
        await press(one, "y")
        await one.until(lambda: ended(one) == ["api"])


@pytest.mark.parametrize("text", ["yz", "ity"], ids=["a letter follows", "letters came first"])
async def test_y_inside_a_word_confirms_nothing(text, monkeypatch):
    monkeypatch.setattr(yes_no, "NEXT_LETTER_SECS", 3600.0)
    async with open_scene({"api": "o"}, (80, 24)) as one:
        await press(one, "x")
        await one.until(lambda: "Yes, end (y)" in one.screen_text())
        await press(one, *text)
        assert "Typed ahead?" in one.screen_text()
        assert one.app.screen._delayed_yes is None
        assert not ended(one)


@pytest.mark.parametrize("keys", [["y"], ["ctrl+r"], ["right", "enter"]], ids="+".join)
async def test_every_way_of_confirming_clears_the_lock(keys):
    scene = Scene({"api": "o"})
    scene.show(scene.fleet.replace(lock=DEAD_HOLDER_LOCK))
    async with open_scene(scene, (50, 20)) as one:
        await press(one, "ctrl+r")
        await one.until(lambda: "Cancel (n) Yes, clear lock (y)" in " ".join(one.screen_text().split()))
        await press(one, *keys)
        await one.until(lambda: scene.commands_of_type(ClearStaleRegistryLock))


async def test_buttons_name_the_rebound_keys():
    async with open_scene({"api": "o"}, (80, 24)) as one:
        await press(one, "x")
        await one.until(lambda: "Yes, end (y)" in one.screen_text())
        actions.set_active_keymap(Keymap({(KeyContext.CONFIRM, "confirm"): ("j",)}))
        one.app.screen.redraw_after_keymap_change()
        await one.until(lambda: "End (j)" in one.screen_text())
        await press(one, "j")
        await one.until(lambda: ended(one) == ["api"])


async def test_long_confirmation_scrolls_and_keeps_its_buttons_in_a_small_window():
    async with open_scene({"api": "o"}, (50, 20)) as one:
        lines = tuple(("", f"item {number}.") for number in range(20))
        await one.app.push_screen(ConfirmDialog(one.app.machine_state, "Do it?", lines, "Do"))
        await one.until(lambda: "Yes, do (y)" in one.screen_text() and "↓ more" in one.screen_text())
        assert "item 19." not in one.screen_text()
        await press(one, "pagedown")
        await one.until(lambda: "item 19." in one.screen_text())


@pytest.mark.parametrize(("key", "button"), [("M", "Yes, merge (y)"), ("ctrl+r", "Yes, clear lock (y)")])
async def test_confirmation_shows_no_second_key_if_a_button_names_its_own(key, button):
    scene = MergeScene()
    scene.show(scene.fleet.replace(lock=DEAD_HOLDER_LOCK))
    async with open_scene(scene) as one:
        await press(one, key)
        await one.until(lambda: button in one.screen_text())
        assert "^" not in one.widget_text("#keys")


@pytest.mark.parametrize("fault", ["", "There is no merge to undo"])
async def test_merge_dialog_offers_undo_only_if_there_is_a_merge_to_undo(fault):
    scene = MergeScene()
    scene.answers[PlanMergeUndo] = MergeUndoPreview(error=fault)
    async with open_scene(scene, (200, 60)) as one:
        await press(one, "M")
        await one.until(
            lambda: "Yes, merge (y)" in one.screen_text() and not any(w.group == "plan" for w in one.app.workers)
        )
        assert ("undo" in one.widget_text("#keys")) == (not fault)


async def test_key_of_the_third_button_is_guarded_like_y():
    async with open_scene({"api": "o"}, (50, 20)) as one:
        for event in [Key(letter, letter) for letter in "xA"]:
            one.app.post_message(event)
        await one.until(lambda: "Typed ahead? Press R again" in one.screen_text())
        assert "End and remove (R)" in one.screen_text()
        assert not ended(one)
        await press(one, "A")
        await one.until(lambda: one.engine.commands_of_type(StopAgentTerminal) == [StopAgentTerminal("api", True)])


@pytest.mark.parametrize(
    ("dialog", "verbs", "buttons", "key", "choice"),
    [
        (ConfirmDialog, ("End", "End and remove"), "Cancel (n) Yes, end (y) End and remove (R)", "R", 2),
        pytest.param(
            ConfirmDialog,
            ("Move", "Move all 3"),
            "Cancel (n) Yes, move (y) Move all 3 (A)",
            "A",
            2,
            marks=pytest.mark.stress,
        ),
        (ConfirmDialog, ("Continue", "Try now"), "Cancel (n) Yes, continue (y) Try now (T)", "A", 2),
        pytest.param(
            ChoiceDialog,
            ("Claude Code", "Codex"),
            "Cancel (n) Claude Code (1) Codex (2)",
            "2",
            2,
            marks=pytest.mark.stress,
        ),
        (ChoiceDialog, ("Claude Code", "Codex"), "Cancel (n) Claude Code (1) Codex (2)", "y", 1),
    ],
)
async def test_button_takes_its_key_from_its_label_and_the_old_key_still_works(dialog, verbs, buttons, key, choice):
    async with open_scene({"api": "o"}, (80, 24)) as one:
        choices = []
        await one.app.push_screen(dialog(one.app.machine_state, "Well?", (("a", "b"),), *verbs), choices.append)
        await one.until(lambda: buttons in " ".join(one.screen_text().split()))
        await press(one, key)
        await one.until(lambda: choices == [choice])


@pytest.mark.parametrize(("state", "variant"), [("o", "error"), ("x", "primary")], ids=["running", "ended"])
async def test_main_button_is_not_red_if_it_destroys_nothing(state, variant):
    async with open_scene({"api": state}, (80, 24)) as one:
        await press(one, "x")
        await one.until(lambda: "Cancel (n)" in one.screen_text())
        assert one.app.screen.query_one("#confirm-yes").variant == variant


async def test_key_of_an_absent_third_button_counts_as_typed_text():
    async with open_scene({"api": "x"}, (80, 24)) as one:
        await press(one, "x")
        await one.until(lambda: "Yes, remove (y)" in one.screen_text())
        await press(one, "A", "y")
        assert "Typed ahead? Press y again" in one.screen_text()
        assert not ended(one)


async def test_x_in_the_prompt_queue_asks_to_remove_the_prompt():
    scene = Scene({"api": "* Working"})
    scene.queue("api", "first")
    async with open_scene(scene, (80, 24)) as one:
        await press(one, actions.key_label_for("queue"))
        await one.until(lambda: "Queue of Claude Code in api" in one.screen_text())
        await press(one, "x")
        await one.until(lambda: "Remove this prompt from the queue?" in one.screen_text())
