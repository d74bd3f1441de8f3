"""Keys typed right behind a start wait for the agent, also where a question comes in between."""

import asyncio

import pytest

from bench.shared.transcripts import write_transcript
from sot_tui.engine.client import (
    AlternativeResumeFolders,
    CreateRow,
    FindAlternativeResumeFolders,
    FolderSuggestions,
    ListFolders,
    ResumeRow,
    StartRowResult,
)
from sot_tui.screens import key_queue
from tests.support.screens.scenes import open_scene
from tests.terminals.screens.test_key_order import burst, typed


@pytest.mark.parametrize(
    ("keys", "shown", "start"), [("h\r", "1 found", "\r"), ("", "", "a")], ids=["take up", "run again"]
)
async def test_agent_gets_the_keys_typed_right_after_its_start(comm_home, monkeypatch, keys, shown, start):
    monkeypatch.setattr(key_queue, "WAIT_SECS", 600)
    write_transcript(comm_home.parent / "home", "claude", "/src/a", "ox")
    async with open_scene({"a": "-"}) as one:

        async def started(_):
            await asyncio.sleep(0.5)
            del one.engine.viewers["a"]
            one.engine.put("a", "o")
            return StartRowResult(succeeded=True, message="", row="a")

        one.engine.answers |= {CreateRow: started, ResumeRow: started, ListFolders: FolderSuggestions(project="/src/a")}
        one.engine.answers[FindAlternativeResumeFolders] = AlternativeResumeFolders()
        await burst(one, keys)
        await one.until(lambda: shown in one.screen_text())
        await burst(one, f"{start}\rjk")
        assert one.nav.is_typing_into_agent_terminal
        await one.until(lambda: typed(one, "a") == "jk")
