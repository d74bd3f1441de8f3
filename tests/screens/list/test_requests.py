"""A request that waits at a door, answered from the list."""

import pytest

from sot_tui.agents.doors.form import NO, STOP, WHY_NOT, YES
from sot_tui.agents.report import Report
from sot_tui.agents.sessions.session import Session
from sot_tui.engine.client import AnswerNeed, Outcome, SetAway
from sot_tui.engine.doors.requests import TOO_LATE
from sot_tui.fleet.values import Request
from sot_tui.screens.list import wording
from tests.screens.fleets import NOW, fleet
from tests.screens.list.test_evidence_screens import text
from tests.screens.pictures import check, opened

SIZES = pytest.mark.parametrize("size", [(80, 24), (50, 20)], ids=["80x24", "50x20"])
LINES = ("Allow Bash?", "command: make clean")
ASKED = Request(
    "3fa9c210", "s", "hook", NOW - 9, "permission", "approve Bash: make clean", LINES, (YES, NO, STOP), WHY_NOT
)


@pytest.fixture(autouse=True)
def _read_at_once(monkeypatch):
    monkeypatch.setattr(wording, "READ_SECS", 0.0)


def asking(**changes):
    asked, report = ASKED._replace(**changes), Report("blocked", "permission prompt", "session file", NOW - 9)
    session = Session("claude", "s", "/src/shop", "shop-4f", report, 4242, terminal="pts/3")
    return fleet(agents={}, mail={}, sessions={"session:claude:s": session}, requests={asked.id: asked})


async def answers_after(pilot, *keys):
    await pilot.press(*keys)
    await pilot.pause()
    return pilot.app.desk.client.asked_for(AnswerNeed)


@SIZES
async def test_request_when_all_in_sight_then_a_number_answers_it(size, svg, txt):
    async with opened(size, asking()) as pilot:
        check(pilot, svg, txt)
        assert await answers_after(pilot, "2") == [AnswerNeed(ASKED.id, (2,))]


@SIZES
async def test_own_words_when_refused_then_they_are_kept(size, svg, txt):
    async with opened(size, asking(), "4") as pilot:
        client, answer = pilot.app.desk.client, AnswerNeed(ASKED.id, (), "no")
        client.answers[AnswerNeed] = Outcome(good=False, sentence=TOO_LATE)
        assert await answers_after(pilot, *"no", "enter") == [answer]
        check(pilot, svg, txt)
        del client.answers[AnswerNeed]
        assert await answers_after(pilot, "escape", "4", "enter") == [answer, answer]
        assert not pilot.app.desk.unsent_answers


async def test_request_when_long_then_a_number_pages_until_all_was_in_sight():
    lines, seen = tuple(f"echo word{number}." for number in range(30)), ""
    async with opened((50, 20), asking(lines=lines)) as pilot:
        for _ in lines:
            seen += text(pilot)
            if given := await answers_after(pilot, "1"):
                break
        assert given == [AnswerNeed(ASKED.id, (1,))]
        assert [line for line in lines if line not in seen] == []


async def test_request_when_just_replaced_then_the_key_answers_nothing(monkeypatch):
    async with opened((80, 24), asking()) as pilot:
        monkeypatch.setattr(wording, "READ_SECS", 3600.0)
        pilot.app.screen._replaced = float("-inf")  # the first one was read long ago
        pilot.app.desk.client.show(asking(id="77777777", lines=("command: git push",)))
        while "git push" not in text(pilot):
            await pilot.pause(0.05)
        assert await answers_after(pilot, "1") == []


async def test_request_when_its_text_is_hostile_then_it_is_shown_and_not_obeyed():
    words = "[/b]\x1b[2J\x9b\u202e\r\n1  No"
    async with opened(
        (80, 24), asking(title=words, lines=(words,), options=(words,), asker=words, several=True)
    ) as pilot:
        in_list = text(pilot)
        assert await answers_after(pilot, "2") == []
        assert "Numbers like 1,3" in text(pilot)
        for shown in (in_list, text(pilot)):
            assert "[/b]" in shown
            assert not set(shown) & set("\x1b\x9b\u202e\r")
            assert not [line for line in shown.split("\n") if line.strip(" │").startswith("1  No")]


@pytest.mark.parametrize("away", [False, True])
async def test_away_when_its_key_is_pressed_then_the_opposite_is_said(away):
    async with opened((80, 24), asking()._replace(away=away), "A") as pilot:
        await pilot.pause()
        assert ("press A when you are back" in text(pilot)) is away
        assert pilot.app.desk.client.asked_for(SetAway) == [SetAway(not away)]
