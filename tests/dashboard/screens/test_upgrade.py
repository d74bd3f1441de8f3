"""When a dashboard may restart with a new build, and where the user is afterwards."""

import asyncio
from contextvars import Context

import pytest

from sot_tui.engine.client import CommandOutcome, SaveDraft
from sot_tui.screens.answers import guards
from sot_tui.screens.upgrade import restart
from sot_tui.screens.upgrade.pause import ABSENCE_SECS, PAUSE_SECS, WRITING_PAUSE_SECS, is_good_moment
from sot_tui.screens.upgrade.position import UserPosition, record_position
from tests.support.screens.scenes import open_scene, press
from tests.terminals.screens.test_key_order import typed

AGENTS = {"api": "o", "web": "o", "zoo": "o"}
RESTORED = {"list": (), "terminal": ("enter",), "prompt": ("r",), "grid": ("w",), "tile": ("w", "enter")}


@pytest.mark.parametrize(
    ("key", "secs"), [("j", PAUSE_SECS), ("enter", WRITING_PAUSE_SECS), ("r", WRITING_PAUSE_SECS), ("N", ABSENCE_SECS)]
)
async def test_restart_waits_for_a_pause_and_longer_where_the_user_writes(key, secs):
    async with open_scene(AGENTS) as opened:
        await press(opened, key)
        await opened.until(lambda: is_good_moment(opened.app, secs))
        assert not is_good_moment(opened.app, secs - 1)


async def test_restart_waits_for_a_running_job():
    async with open_scene(AGENTS) as opened:
        finished = asyncio.Event()
        opened.app.run_worker(finished.wait())
        assert not is_good_moment(opened.app, ABSENCE_SECS)
        finished.set()
        await opened.until(lambda: is_good_moment(opened.app, PAUSE_SECS))


async def test_restart_waits_until_a_draft_is_stored():
    async with open_scene(AGENTS) as opened:
        opened.engine.answers[SaveDraft] = CommandOutcome.failure("the disk is full")
        await press(opened, "r", "a")
        await opened.until(lambda: "the disk is full" in opened.screen_text())
        assert not is_good_moment(opened.app, ABSENCE_SECS)
        del opened.engine.answers[SaveDraft]
        await opened.until(lambda: is_good_moment(opened.app, ABSENCE_SECS))


@pytest.mark.parametrize("keys", RESTORED.values(), ids=RESTORED)
async def test_user_is_back_in_the_same_place(keys):
    async with open_scene(AGENTS) as opened:
        await press(opened, "j", *keys)
        position = record_position(opened.app)
    async with open_scene(AGENTS) as opened:
        # As in `launch.py`, the task is none of the app's.
        await asyncio.create_task(restart.return_to_position(opened.app, position), context=Context())
        await opened.until(lambda: record_position(opened.app).replace(prompt_draft=position.prompt_draft) == position)
    assert position.agent == "row:web"


async def test_text_meant_for_a_closed_dialog_is_no_command():
    async with open_scene(AGENTS) as opened:
        await press(opened, "N")
        position = record_position(opened.app)
    async with open_scene(AGENTS) as opened:
        await restart.return_to_position(opened.app, position)
        await press(opened, "enter", "x", "y")
        assert "Nothing was typed or run" in opened.screen_text()
        assert opened.nav.is_active
        assert opened.nav.list_has_focus()


async def test_sentence_begun_during_the_restart_is_ignored_to_its_end(monkeypatch):
    monkeypatch.setattr(guards, "PAUSE_SECS", 3600)
    async with open_scene(AGENTS) as opened:
        opened.app.ignores_input = True
        await press(opened, "x")
        assert opened.nav.is_active
        returning = asyncio.create_task(
            restart.return_to_position(opened.app, UserPosition("row:web", in_terminal=True))
        )
        await opened.until(lambda: "ignored until you pause" in opened.screen_text())
        await press(opened, "y")
        monkeypatch.setattr(guards, "PAUSE_SECS", 0)
        await returning
        await press(opened, "z")
        assert typed(opened, "web") == "z"


async def test_dashboard_without_a_terminal_stays_and_asks_for_a_reload():
    async def wait_for_new_build(can_close):
        assert can_close()

    async with open_scene(AGENTS) as opened:
        assert await restart.close_for_new_build(opened.app, wait_for_new_build) is None
        await opened.until(lambda: any("Reload this page" in toast.message for toast in opened.app._notifications))
        assert opened.app.is_running
