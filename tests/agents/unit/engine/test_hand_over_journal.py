"""What a hand-over stores, and what it reads from the conversation's log."""

import pytest

from sot_tui.agents.sessions.session import Session
from sot_tui.agents.transcripts.reading.entries import PROMPT
from sot_tui.base import paths
from sot_tui.base.errors import UnreadableError
from sot_tui.engine.limits import hand_over_journal
from sot_tui.engine.terminals import conversation_excerpts
from sot_tui.fleet.roster import get_roster
from tests.support.state_scene import NOW, make_fleet, make_row, scene, stamp

__all__ = ["scene"]

pytestmark = pytest.mark.guard


async def test_new_engine_holds_back_all_but_the_first_prompt_of_a_saved_hand_over(scene):
    launch = hand_over_journal.AgentLaunch("claude")
    core = scene.make_core(make_fleet())
    saved = hand_over_journal.HandOver(
        "r", launch, launch, "first", "", "", "", resumes_first=True, step=hand_over_journal.PROMPTING
    )
    await hand_over_journal.HandOverJournal(core).save("r", saved)
    assert core.fleet.hand_overs == {"r": "claude"}
    journal = hand_over_journal.HandOverJournal(core)
    await journal.load()
    assert [journal.holds_back("r", prompt) for prompt in ("first", "other")] == [False, True]


async def test_damaged_hand_over_file_is_not_treated_as_empty(scene):
    scene.write(f"{paths.tui_state_folder(scene.environ)}/hand-overs.json", "{")
    with pytest.raises(UnreadableError):
        await hand_over_journal.HandOverJournal(scene.make_core(make_fleet())).load()


def test_prompts_read_from_a_log_distinguish_unknown_from_none_and_old_from_new(scene):
    pointer = f"Read {conversation_excerpts.hand_over_folder(scene.environ, 'r')}/task.txt"
    core = scene.make_core(make_fleet())
    log = scene.user_home / "log"
    agent = get_roster(make_fleet(make_row(), sessions={"row:r": Session("claude", "s", transcript=str(log))})).find(
        "row:r"
    )
    assert conversation_excerpts.read_prompts_since(core, agent.replace(session=None), NOW) is None
    assert conversation_excerpts.read_agent_conversation(core, agent, {PROMPT}, 999).first_prompt == ""
    scene.write(
        log,
        *(
            {"type": "user", "timestamp": stamp(at), "message": {"content": text}}
            for at, text in ((-9, pointer), (0, "new"))
        ),
    )
    scene.write(pointer.removeprefix("Read "), "The task")
    assert conversation_excerpts.read_prompts_since(core, agent, NOW) == ["new"]
    assert conversation_excerpts.read_agent_conversation(core, agent, {PROMPT}, 999).first_prompt == "The task\n"
