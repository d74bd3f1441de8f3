"""Every way into a task's terminal tells the engine, which then leaves its agent running."""

import pytest
from textual.events import Key

from sot_tui.agents.sessions.session import Session
from sot_tui.engine.client import EnterTask, KeyPress
from sot_tui.fleet.lifecycle.records import StartedTask
from sot_tui.screens.base_screen import OPENING
from sot_tui.screens.list import pane_actions
from sot_tui.screens.terminals.view import TerminalView
from tests.support.screens.scenes import open_scene, press


@pytest.mark.parametrize("way", ["key", "click"])
async def test_engine_is_told_once_when_the_user_enters_a_task(way):
    async with open_scene({"tax": "* rounding"}) as opened:
        engine = opened.engine
        engine.show(engine.fleet.replace(started_tasks={"row:tax": StartedTask("task:tax")}))
        await opened.until(lambda: opened.nav.selected_entry and opened.nav.selected_entry.task_status)
        await (press(opened, "enter") if way == "key" else opened.pilot.click(TerminalView))
        await opened.until(lambda: engine.commands_of_type(EnterTask))
        assert engine.commands_of_type(EnterTask) == [EnterTask("tax")]


async def enter_resting_task(opened):
    """Stop the agent of `tax` and press Enter on it. The engine replies, but the list does not yet show it running."""
    engine = opened.engine
    running = engine.fleet
    resting = running.rows["tax"].replace(
        phase="stopped", end_reason="it was stopped", last_session=Session("claude", "s")
    )
    engine.show(running.replace(rows={**running.rows, "tax": resting}))
    await opened.until(lambda: opened.nav.selected_entry.agent.is_resting)
    await press(opened, "enter")
    await opened.until(lambda: engine.commands_of_type(EnterTask))


def is_holding_keys(opened):
    return any(worker.group == OPENING and not worker.is_finished for worker in opened.app.workers)


async def test_keys_typed_while_a_resting_agent_resumes_go_to_it_and_not_to_the_list():
    async with open_scene({"tax": "o"}) as opened:
        engine = opened.engine
        running = engine.fleet
        await enter_resting_task(opened)
        opened.app.post_message(Key("u", "u"))
        await opened.pilot.pause()
        engine.show(running)  # later than the reply
        await opened.until(lambda: engine.viewers["tax"].typed or len(opened.app.screen_stack) > 1)
        assert engine.viewers["tax"].typed == [KeyPress("u")]


async def test_keys_stop_waiting_for_a_resuming_agent_when_another_is_selected(monkeypatch):
    monkeypatch.setattr(pane_actions, "_LIST_UPDATE_SECS", 3600)
    async with open_scene({"tax": "o", "web": "-"}) as opened:
        await enter_resting_task(opened)
        assert is_holding_keys(opened)
        ended = next(key for key in opened.nav.selection.lines.line_keys if "web" in key)
        opened.nav.selection.select_entry(ended)
        await opened.until(lambda: not is_holding_keys(opened))
