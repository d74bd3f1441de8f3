"""What a new user meets first: the help, the top bar and a list without mail."""

import pytest

from sot_tui.keys.everyday import FIRST_HELP_PAGE
from sot_tui.screens.mail.screen import MessagesScreen
from sot_tui.screens.terminals.heading import format_pane_header
from tests.support.screens.mail_fixtures import mail_to
from tests.support.screens.real_engine import joined_dashboard
from tests.support.screens.scenes import open_scene, press


@pytest.mark.parametrize(
    "key", ["tab", pytest.param("down", marks=pytest.mark.stress), pytest.param("pagedown", marks=pytest.mark.stress)]
)
async def test_help_fits_one_screen_and_the_rest_is_one_key_further(key):
    async with open_scene({"shop": "o"}, (80, 24)) as opened:
        await press(opened, "question_mark")
        lines = opened.widget_text("#help-text").split("\n")
        assert len(lines) == len(FIRST_HELP_PAGE) + 4, "each key takes one line"
        assert all(line in opened.screen_text() for line in lines)
        await press(opened, key)
        assert "Show the event log" in opened.widget_text("#help-text")


@pytest.mark.parametrize(("width", "text"), [(80, "1 asks, 1 failed, 10 finished"), (50, "1 asks, 11 more")])
async def test_top_bar_counts_each_kind_of_need(width, text):
    agents = {"asks": "? make", "crash": "x"} | {f"done{number}": "+ Fixed" for number in range(10)}
    async with open_scene(agents, (width, 24)) as opened:
        assert opened.widget_text("#top").strip() == text


async def test_selection_stays_after_the_last_question_is_answered():
    async with open_scene({"asks": "? make", "done": "+ Fixed"}) as opened:
        # The user goes to the question, so it takes an answer at once. Two moves within one frame would cancel out.
        await press(opened, "j")
        await opened.until(lambda: opened.nav.pane.shown_question.question is None)
        await press(opened, "k")
        await opened.until(lambda: opened.nav.pane.shown_question.fully_visible)
        await press(opened, "1")
        await opened.until(lambda: "Answered asks" in opened.screen_text())
        await press(opened)
        assert opened.nav.selected_entry.name == "asks"


async def test_mail_takes_no_line_until_there_is_a_message_but_m_opens_it(comm_home):
    async with joined_dashboard(comm_home) as opened:
        await opened.until(lambda: "m messages" in opened.widget_text("#keys"))
        assert not opened.lines.line_keys
        assert opened.widget_text("#keys").startswith("n new agent")
        await opened.pilot.press("m")
        await opened.until(lambda: isinstance(opened.app.screen, MessagesScreen))
        await opened.pilot.press("escape")
        mail_to(opened.home, "operator-box", "hello")
        await opened.until(lambda: "◇ You" in opened.screen_text())


async def test_narrow_heading_first_drops_what_the_list_already_shows():
    async with open_scene({"tax": "o"}) as opened:
        line = opened.nav.selected_entry
        state = opened.app.machine_state
        line = line.replace(label=line.label.replace(title="Round per line"))
        git = ("wt/tax", "3 files changed", "1 ahead of main")
        narrow, wide = (format_pane_header(state.fleet, line, state.now(), "", width, git).plain for width in (58, 120))
        assert narrow.strip() == "Round per line  Idle · 3 files changed · 1 ahead of main"
        assert all(words in wide for words in ("Round per line", "wt/tax", "Claude Code", "/src/tax", "@tax-box"))
