"""Lines with a title: what they show, and how they use the room that there is."""

import pytest

from sot_tui.agents.report import BLOCKED, FILE, IDLE, WORKING, StatusReport
from sot_tui.agents.sessions.session import Session
from sot_tui.fleet.agent_keys import make_conversation_key
from sot_tui.fleet.overview import AgentListSection
from sot_tui.screens import show
from sot_tui.screens.list import arranging
from tests.support.screens.fleets import NOW
from tests.support.screens.real_engine import find_visible_row
from tests.support.screens.scenes import Scene, open_scene, press

QUESTION = "Should anonymous calls keep sharing one bucket, or should they be refused with 401 from the next release?"


def session(name, title, state, says="", **more):
    report = StatusReport(state, says, FILE, NOW - 60)
    return Session("codex", name, f"/src/{name}", report=report, pid=7, title=title, place="tmux 2:api", **more)


DAY = (
    session("api", "Rate limiter", BLOCKED, QUESTION),
    session("shop", "Coupon expiry", WORKING, activity="Running pytest -q"),
    session("shop-wt-search", "Typos", WORKING, activity="Editing rank.py"),
    session("docs", "Broken links", IDLE, answer="Every link works again."),
)


def show_sessions(scene, *sessions):
    scene.show(scene.fleet.replace(sessions={make_conversation_key(one): one for one in sessions}))
    return scene


def rows_of(opened):
    return [opened.lines.render_line(y).text for y in range(opened.lines.size.height)]


def text_of(opened):
    return " ".join(" ".join(rows_of(opened)).replace("▌", " ").split())


@pytest.mark.parametrize("size", [(50, 20), (80, 24), (120, 40), (200, 60)], ids="{0[0]}x{0[1]}".format)
async def test_line_of_a_titled_session_shows_its_project_title_and_summary(size):
    async with open_scene(show_sessions(Scene({}), *DAY), size) as opened:
        is_narrow = size[0] in {50, 120}
        names = [("api", "Rate limiter"), ("shop", "Coupon expiry"), ("docs", "Broken links")]
        titled = [f"{title} {project}" if is_narrow else f"{project} {title}" for project, title in names]
        expected = (*titled, "Should anonymous", "Running pytest -q", "Typos")
        assert [words for words in expected if words not in " ".join(text_of(opened).replace("▌", "").split())] == []
        assert "Codex" not in text_of(opened)


async def test_lines_are_not_cut_on_a_wide_screen():
    title = "Split each invoice by its tax rate, and round once"
    async with open_scene(show_sessions(Scene({}), *DAY, session("billing", title, WORKING)), (200, 60)) as opened:
        assert f"billing {title}" in text_of(opened)
        assert QUESTION in text_of(opened)
        assert show.ELLIPSIS not in text_of(opened)


async def test_custom_name_takes_the_place_of_the_title():
    async with open_scene(show_sessions(Scene({}), *DAY), (200, 60)) as opened:
        opened.app.machine_state.update_agent_marks(make_conversation_key(DAY[3]), name="The big spring sale of 2027")
        await opened.until(lambda: "○ docs The big spring sale of 2027" in text_of(opened))


async def test_no_line_moves_when_an_activity_grows():
    async with open_scene(show_sessions(Scene({}), *DAY), (200, 60)) as opened:
        before = [find_visible_row(opened.lines, key) for key in opened.lines.line_keys]
        show_sessions(opened.engine, DAY[0], DAY[1].replace(activity="Running " + "long " * 50), *DAY[2:])
        await opened.until(lambda: "Running long" in text_of(opened))
        assert [find_visible_row(opened.lines, key) for key in opened.lines.line_keys] == before


def test_crowded_list_drops_an_old_answer_before_an_activity():
    sections = [AgentListSection.NEEDS] * 7 + [AgentListSection.WORKING] * 5 + [AgentListSection.QUIET] * 2
    lines = [
        arranging.AgentListRow(arranging.ListRowKind.LINE, section, f"k{at}", rows=2)
        for at, section in enumerate(sections)
    ]
    slots = arranging.AgentListRowArranger().arrange_rows(lines, 30, "k0")
    assert sum(slot.part for slot in slots) == 12
    assert len(slots) <= 30


async def test_hostile_title_is_inert_and_rows_keep_their_width():
    hostile = DAY[1].replace(title="[b]\x1b]0;x\x07世界" * 20, place="tmux \x1b[2J")
    async with open_scene(show_sessions(Scene({}), hostile), (200, 60)) as opened:
        assert "● [b]␛]0;x␇世界" in text_of(opened)
        assert "\x1b" not in opened.screen_text()
        assert next(row for row in rows_of(opened) if "[b]" in row).endswith(" 1m ")


async def test_palette_finds_an_agent_by_its_title():
    async with open_scene(show_sessions(Scene({}), *DAY)) as opened:
        await press(opened, "ctrl+p", *"Broken")
        await opened.until(lambda: "Idle: Every link works again." in opened.screen_text())


async def test_cursor_goes_to_the_first_agent_even_if_its_first_move_is_reported_late():
    scene = Scene({})
    async with open_scene(scene, (120, 40)) as opened:
        selection = opened.app.screen.selection
        selection.identity = ""  # as it is until the pane has been laid out
        selection.handle_list_cursor_move()
        show_sessions(scene, *DAY)
        await opened.until(lambda: "Rate limiter" in text_of(opened), "the agents")
        assert selection.selected_entry_key == selection.lines.line_keys[0] != scene.fleet.operator


async def test_cursor_goes_to_the_first_agent_even_if_the_user_joins_late(monkeypatch):
    monkeypatch.setattr("sot_tui.screens.list.selection._FOLLOW_TOP_SECS", 0.0)
    scene = Scene({})
    joined = scene.fleet
    scene.show(joined.replace(operator=""))
    async with open_scene(scene, (120, 40)) as opened:
        scene.show(joined)
        show_sessions(scene, *DAY)
        await opened.until(lambda: "Rate limiter" in text_of(opened), "the agents")
        assert opened.lines.selected_key == opened.lines.line_keys[0] != joined.operator
