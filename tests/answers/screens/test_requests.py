"""A request that waits at a door, answered from the list."""

from functools import partial

import pytest

from sot_tui.agents.channels.request_form import NO, STOP, WHY_NOT, YES
from sot_tui.agents.report import StatusReport
from sot_tui.agents.sessions.session import Session
from sot_tui.engine.answers.pending import TOO_LATE
from sot_tui.engine.client import AnswerAgentRequest, AnswerDialog, CommandOutcome, KeyPress, SetAwayMode
from sot_tui.fleet.values.requests import PendingAgentRequest
from sot_tui.screens.terminals import question
from tests.agents.screens.test_evidence_screens import text
from tests.support.screens.fleets import NOW, FakeClient, fleet
from tests.support.screens.pictures import assert_snapshot, open_fleet
from tests.support.screens.scenes import Scene, open_scene, press, terminal

SIZES = pytest.mark.parametrize("size", [(80, 24), (50, 20)], ids=["80x24", "50x20"])
LINES = ("Allow Bash?", "command: make clean")
ASKED = PendingAgentRequest(
    "3fa9c210", "s", "hook", NOW - 9, "permission", "approve Bash: make clean", LINES, (YES, NO, STOP), WHY_NOT
)


@pytest.fixture(autouse=True)
def _read_at_once(monkeypatch):
    monkeypatch.setattr(question, "READ_SECS", 0.0)


def asking(**changes):
    asked = ASKED.replace(**changes)
    report = StatusReport("blocked", "permission prompt", "session file", NOW - 9)
    session = Session("claude", "s", "/src/shop", "shop-4f", report, 4242, terminal="pts/3")
    return fleet(registry_entries={}, mail={}, sessions={"session:claude:s": session}, requests={asked.id: asked})


def shown_at(size):
    """Return the keys that bring a request into sight: a narrow list has no pane."""
    return "2" * (size[0] < 60)


async def answers_after(pilot, *keys):
    await pilot.press(*keys)
    await pilot.pause()
    return pilot.app.machine_state.client.commands_of_type(AnswerAgentRequest)


@pytest.mark.parametrize("size", [(120, 40), (80, 24), (50, 20)], ids="{0[0]}x{0[1]}".format)
async def test_number_answers_a_fully_visible_request_from_another_terminal(size, svg, txt):
    async with open_fleet(size, asking(), *shown_at(size)) as pilot:
        assert_snapshot(pilot, svg, txt)
        assert await answers_after(pilot, "2") == [AnswerAgentRequest(ASKED.id, (2,))]


@SIZES
async def test_typed_answer_is_kept_if_it_is_refused(size, svg, txt):
    async with open_fleet(size, asking(), *shown_at(size), "4") as pilot:
        client = pilot.app.machine_state.client
        answer = AnswerAgentRequest(ASKED.id, (), "no")
        client.answers[AnswerAgentRequest] = CommandOutcome(succeeded=False, message=TOO_LATE)
        assert await answers_after(pilot, *"no", "enter") == [answer]
        assert_snapshot(pilot, svg, txt)
        del client.answers[AnswerAgentRequest]
        assert await answers_after(pilot, "escape", *shown_at(size), "4", "enter") == [answer, answer]
        assert not pilot.app.dashboard.drafts.list_unsent()


async def test_number_pages_through_a_long_request_until_all_of_it_was_visible():
    lines = tuple(f"echo word{number}." for number in range(30))
    seen = ""
    async with open_fleet((50, 20), asking(lines=lines)) as pilot:
        for _ in lines:
            seen += text(pilot)
            if given := await answers_after(pilot, "1"):
                break
        assert given == [AnswerAgentRequest(ASKED.id, (1,))]
        assert [line for line in lines if line not in seen] == []


async def test_key_does_not_answer_a_request_that_was_just_replaced(monkeypatch):
    async with open_fleet((80, 24), asking()) as pilot:
        monkeypatch.setattr(question, "READ_SECS", 3600.0)
        pilot.app.screen.selection.by_user = True  # the first one could be answered at once
        pilot.app.machine_state.client.show(asking(id="77777777", lines=("command: git push",)))
        await pilot.pause()
        assert "git push" in text(pilot)
        assert await answers_after(pilot, "1") == []


async def test_hostile_request_text_is_displayed_and_not_interpreted():
    words = "[/b]\x1b[2J\x9b\u202e\r\n1  No"
    async with open_fleet(
        (80, 24), asking(title=words, lines=(words,), options=(words,), asker=words, is_multi_select=True)
    ) as pilot:
        in_list = text(pilot)
        assert await answers_after(pilot, "2") == []
        assert "Numbers like 1,3" in text(pilot)
        for shown in (in_list, text(pilot)):
            assert "[/b]" in shown
            assert not set(shown) & set("\x1b\x9b\u202e\r")
            assert not [line for line in shown.split("\n") if line.strip(" │▌").startswith("1  No")]


@pytest.mark.parametrize("away", [False, True])
async def test_away_key_toggles_away_mode(away):
    async with open_fleet((80, 24), asking().replace(is_away=away), "A") as pilot:
        await pilot.pause()
        assert ("Press A when you are back" in text(pilot)) is away
        assert pilot.app.machine_state.client.commands_of_type(SetAwayMode) == [SetAwayMode(not away)]


# -- in a row, whose own dialog has "Yes, and don't ask again" where the request has "No" -----------------------------


def knock(scene, **changes):
    door = asking(**changes)
    scene.show(scene.fleet.replace(sessions={"row:shop": door.sessions["session:claude:s"]}, requests=door.requests))
    return scene


def given(one):
    """Return what reached the door, the agent's dialog and its terminal."""
    scene = one.engine
    return (
        scene.commands_of_type(AnswerAgentRequest)
        + [asked.key for asked in scene.commands_of_type(AnswerDialog)]
        + scene.viewers["shop"].typed
    )


@pytest.mark.parametrize(
    "size", [(120, 40), pytest.param((80, 24), marks=pytest.mark.stress), (50, 20)], ids="{0[0]}x{0[1]}".format
)
async def test_number_does_what_is_shown_beside_it_for_a_request_in_a_terminal(size):
    scene = Scene({})
    at_door = AnswerAgentRequest(ASKED.id, (2,))
    scene.viewers["shop"] = terminal("", (50, 16))
    scene.run_command = partial(FakeClient.run_command, scene)  # it goes on asking
    scene.put("shop", "? make clean")
    async with open_scene(knock(scene), size) as one:
        for keys, wanted in (
            (shown_at(size), at_door),
            (["v"], "2"),
            (["enter"], KeyPress("2")),
            (["f12", *shown_at(size)], at_door),
        ):
            for key in keys:
                await press(one, key)
            shown, hidden = (f"2  {NO}", "2. Yes, and")[:: 1 if wanted is at_door else -1]
            await one.until(lambda shown=shown: shown in one.screen_text())
            assert hidden not in one.screen_text()
            scene.commands.clear()
            scene.viewers["shop"].typed.clear()
            await press(one, "2")
            if wanted == "2":  # the agent's own 2 allows later requests
                await press(one, "right", "enter")
            assert given(one) == [wanted]


async def test_number_meant_for_a_dialog_does_not_answer_the_request_that_replaced_it(monkeypatch, svg, txt):
    monkeypatch.setattr(question, "READ_SECS", 3600.0)
    async with open_scene({"api": "? make", "shop": "? make clean"}) as one:
        await press(one, "j")
        knock(one.engine)
        await press(one)
        assert_snapshot(one.pilot, svg, txt)
        await press(one, "2")
        await press(one, "v", "2")
        assert given(one) == []


async def test_entered_terminal_points_to_a_request_that_its_agent_does_not_draw():
    async with open_scene(knock(Scene({"shop": "* Busy"}), asker="tester")) as one:
        assert "make clean" in one.widget_text("#ask")
        await press(one, "enter")
        assert "its question is in the list" in one.widget_text("#card")
        await press(one, "f12", "v")
        assert "1 show question  0 no" in one.widget_text("#keys")
        await press(one, "2")
        assert "make clean" in one.widget_text("#whole-text")
        await press(one, "2")
        assert given(one) == [AnswerAgentRequest(ASKED.id, (2,))]
