"""`C` on agents whose turn was cut off, and `Ctrl+X`, which cuts one off."""

import pytest

from sot_tui.engine.client import CommandOutcome, ContinueStoppedAgents, InterruptTurn
from tests.support.screens.scenes import open_scene, press

AGENTS = {"running": "o", "ended": "-", "crashed": "x", "other": "o"}


@pytest.mark.parametrize("name", ["running", "ended", "crashed"])
async def test_continue_on_a_selected_interrupted_agent_resumes_only_that_one(name):
    async with open_scene(AGENTS) as one:
        one.engine.interrupt("running", "ended", "crashed")
        one.nav.select(f"{name}-box")
        await one.until(lambda: "C continues it" in one.widget_text("#ask"))
        await one.click_key("continue")
        assert one.engine.commands_of_type(ContinueStoppedAgents) == [ContinueStoppedAgents(only=f"row:{name}")]


async def test_continue_with_another_agent_selected_names_all_and_asks_first():
    async with open_scene(AGENTS) as one:
        await press(one, "C")
        assert "No agent on this machine is interrupted" in one.widget_text("#message")
        one.engine.interrupt("running", "ended")
        one.nav.select("other-box")
        await press(one, "C")
        assert "in ended, Claude Code in running" in one.widget_text("#confirm-lines")
        await press(one, "enter")
        assert not one.engine.commands_of_type(ContinueStoppedAgents)
        await press(one, "C", "right", "enter")
        assert one.engine.commands_of_type(ContinueStoppedAgents) == [ContinueStoppedAgents()]


async def test_stopped_agent_is_called_as_in_the_list():
    async with open_scene({"shop": "* Editing"}) as one:
        one.engine.answers[InterruptTurn] = CommandOutcome.about_agent("Stopped ", "shop~2", "", succeeded=True)
        await press(one, "ctrl+x")
        await one.until(lambda: one.widget_text("#message") == "Stopped Claude Code in shop")
