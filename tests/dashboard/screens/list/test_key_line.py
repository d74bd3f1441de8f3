"""The key line fits every width, keeps the help, and has what the selected agent's state calls for."""

from sot_tui.screens.widgets.status_lines import KeyHintLine
from tests.answers.screens.test_safe_answers import PARTS, door
from tests.support.screens.scenes import open_scene, press

SCENE = {"asks": "? make", "done": "+ Fixed", "busy": "* Testing", "over": "-", "crash": "x"}


async def test_key_line_has_the_keys_for_the_selected_state_in_the_order_of_a_day():
    async with open_scene(SCENE, (80, 24)) as one:
        for name, first in {
            "asks": "1 2 3 answer  0 no  space who needs you  enter type",
            "done": "space who needs you  enter type  r prompt  d mark seen",
            "busy": "space who needs you  enter type  r prompt",
            "over": "a run again  n new agent  space who needs you  x remove",
        }.items():
            one.nav.select(f"{name}-box")
            await one.until(lambda first=first: one.widget_text("#keys").count(first), first)
        await press(one, "plus", "up", "plus")
        assert "x end 2 marked" in one.widget_text("#keys")


async def test_key_line_fits_every_width_with_whole_hints_and_the_help(monkeypatch):
    async with open_scene(door(**PARTS | {"options": tuple("abcdefghi")}), (200, 40)) as one:
        line = one.nav.query_one(KeyHintLine)
        await one.until(lambda: "tick" in one.widget_text("#keys"))
        one.app.dashboard.ticks.toggle(one.nav.pane.shown_question.question, "1")
        one.nav.update_key_hint_line()
        whole_hints = set(one.widget_text("#keys").split("  "))
        assert "enter submit" in whole_hints
        for columns in range(50, 201):
            with monkeypatch.context() as patch:
                patch.setattr(KeyHintLine, "content_size", line.content_size.with_width(columns - 2))
                line.on_resize()
            text = one.widget_text("#keys")
            assert len(text) <= columns - 2
            assert {"? help"} <= set(text.split("  ")) <= whole_hints
