"""What a newcomer asks of a screen: what its signs mean, what is aside, what is doubted, what was answered."""

from pathlib import Path

import pytest
from textual.pilot import Pilot

from sot_tui.engine.client import BroadcastResult, CommandOutcome, SendBroadcast, SendMessage
from sot_tui.fleet.roster import get_roster
from sot_tui.fleet.status.attention import capture_state_for_snooze
from sot_tui.fleet.values.engine import ServiceFailure
from sot_tui.screens.app import SotApp
from sot_tui.screens.mail.compose import ComposeScreen
from sot_tui.screens.show import SanitizedTextWidget
from sot_tui.screens.widgets.lines import LineList
from tests.support.screens.fleets import ENTRIES, NOW, FakeClient, agents, entry, fleet, unread_summary
from tests.support.screens.mail_fixtures import IDLE, body, index, mail_to, visible_index_lines
from tests.support.screens.real_engine import joined_dashboard, put_entries

SIZE = (200, 40)


def line_of(pilot: Pilot[None], handle: str) -> str:
    lines = pilot.app.screen.query_one("#fleet", LineList)
    return "".join(lines.render_line(y).text for y, key in enumerate(lines._row_keys) if key == handle)


def says(pilot: Pilot[None], selector: str) -> str:
    return str(pilot.app.screen.query_one(selector, SanitizedTextWidget).content)


@pytest.mark.parametrize(
    ("keys", "told", "untold"),
    [
        ((), "waiting for your answer", "has read it"),
        (("m", "m"), "The agent has not read the message yet", "waiting for your answer"),
        pytest.param(("m", "s"), "the agent has read it", "waiting for your answer", marks=pytest.mark.stress),
        pytest.param(
            ("m", "slash", "down"), "that you have not seen", "waiting for your answer", marks=pytest.mark.stress
        ),
        pytest.param(("u",), "Sending failed", "waiting for your answer", marks=pytest.mark.stress),
        pytest.param(("l",), "locked for too long", "waiting for your answer", marks=pytest.mark.stress),
    ],
)
@pytest.mark.slow
async def test_help_explains_the_symbols_of_the_current_screen(keys: tuple[str, ...], told: str, untold: str) -> None:
    app = SotApp(FakeClient(fleet()))
    async with app.run_test(size=(80, 60)) as pilot:
        await pilot.pause()
        await pilot.press(*keys)
        await pilot.pause()
        await pilot.press("question_mark")
        await pilot.pause()
        await pilot.press("tab")
        text = says(pilot, "#help-text")
        assert told in " ".join(text.split())
        assert untold not in " ".join(text.split())


async def test_search_shows_a_broadcast_in_many_inboxes_as_one_line(comm_home: Path) -> None:
    names = [f"h{number}" for number in range(9)]
    home = put_entries(comm_home, **dict.fromkeys(names, IDLE))
    for age, name in enumerate(names):
        mail_to(home, name, "numbers please", to="", age=age)
    mail_to(home, "h1", "numbers please, you alone")
    async with joined_dashboard(comm_home, (120, 40)) as opened:
        await opened.pilot.press("m", "slash", *"numbers")
        await opened.until(lambda: "2 found" in opened.widget_text("#mail-title"))
        assert len(index(opened).line_keys) == 2
        assert sum("@anna to all" in line for line in visible_index_lines(opened)) == 1
        await opened.pilot.press("enter", "g", "j")
        await opened.until(lambda: "numbers please" in body(opened))


@pytest.mark.parametrize("width", [120, 50])
@pytest.mark.slow
async def test_line_of_a_snoozed_agent_says_snoozed(width: int) -> None:
    shown = fleet()
    one = get_roster(shown).find("MyRepo-box")
    aside = shown.replace(snoozes=frozendict({"MyRepo-box": capture_state_for_snooze(one)}))
    app = SotApp(FakeClient(aside))
    async with app.run_test(size=(width, 40)) as pilot:
        await pilot.pause()
        line = line_of(pilot, "MyRepo-box")
        assert "Snoozed" in line


@pytest.mark.slow
async def test_line_of_a_stale_agent_with_unread_mail_says_what_to_do() -> None:
    app = SotApp(FakeClient(fleet()))
    async with app.run_test(size=SIZE) as pilot:
        await pilot.pause()
        assert "3 unread" in line_of(pilot, "Old-laptop")
        app.nav.select("Old-laptop")
        assert "Press x to remove it" in says(pilot, "#known")


@pytest.mark.slow
async def test_line_says_that_a_working_agent_has_been_silent() -> None:
    app = SotApp(FakeClient(fleet()))
    async with app.run_test(size=(160, 40)) as pilot:
        await pilot.pause()
        assert "Working?" in line_of(pilot, "Slow-box")
        assert "Working?" not in line_of(pilot, "Analysis-wt-rot-box")


@pytest.mark.slow
async def test_first_need_is_selected_if_the_first_sessions_appear_after_the_user() -> None:
    alone = {"operator-box": ENTRIES["operator-box"]}
    client = FakeClient(fleet(registry_entries=agents(alone), mail=frozendict({"operator-box": unread_summary(0)})))
    app = SotApp(client)
    async with app.run_test(size=SIZE) as pilot:
        await pilot.pause()
        client.show(fleet())
        await pilot.pause()
        lines = app.screen.query_one("#fleet", LineList)
        assert lines.selected_key == lines.line_keys[0] == "MyRepo-box"


async def test_partly_delivered_broadcast_is_not_a_failure_and_says_how_to_reach_the_others() -> None:
    client = FakeClient(fleet())
    client.answers[SendBroadcast] = BroadcastResult(
        succeeded=False, message="Broadcast to 8 of 9 agent(s).", failed=("FAILED -> @x: no",), left=("x",), reached=8
    )
    app = SotApp(client)
    async with app.run_test(size=SIZE) as pilot:
        await pilot.press("b", *"hello", "ctrl+s")
        await pilot.pause()
        await pilot.click("#confirm-yes")
        while app.dashboard.last_outcome is None:
            await pilot.pause(0.02)
        said = app.dashboard.last_outcome
        assert said is not None
        assert said.succeeded
        assert said.message == "Delivered to 8 of 9 agents. Press u for those it did not reach."


@pytest.mark.slow
async def test_ctrl_c_names_the_key_that_quits() -> None:
    app = SotApp(FakeClient(fleet()))
    async with app.run_test(size=SIZE) as pilot:
        await pilot.press("ctrl+c")
        await pilot.pause()
        assert says(pilot, "#message").startswith("Press q to close the dashboard")


@pytest.mark.slow
async def test_palette_does_not_show_its_emoji() -> None:
    app = SotApp(FakeClient(fleet()))
    async with app.run_test(size=SIZE) as pilot:
        await pilot.press("ctrl+p")
        await pilot.pause()
        assert not app.screen.query_one("SearchIcon").display


@pytest.mark.slow
async def test_service_failure_says_whether_the_list_is_still_accurate() -> None:
    fault = ServiceFailure("watch", "No such file or directory (/c/inbox); next try in 1 s", NOW)
    app = SotApp(FakeClient(fleet(service_failures=(fault,))))
    async with app.run_test(size=SIZE) as pilot:
        await pilot.pause()
        assert "the list may be up to two seconds late" in says(pilot, "#message")
        assert "/c/inbox" in says(pilot, "#message")


@pytest.mark.slow
async def test_answer_to_a_blocked_agent_quotes_the_question_and_shows_it_as_answered() -> None:
    client = FakeClient(fleet())
    client.answers[SendMessage] = CommandOutcome(succeeded=True, message="Sent to @MyRepo-box (filed)")
    app = SotApp(client)
    async with app.run_test(size=SIZE) as pilot:
        await pilot.pause()
        app.nav.select("MyRepo-box")
        await pilot.press("r")
        await pilot.pause()
        assert isinstance(app.screen, ComposeScreen)
        text = app.screen.query_one("#compose-text")
        assert "> Allow Bash?" in text.text  # type: ignore[attr-defined]  # it is the text area
        await pilot.press(*"yes", "ctrl+s")
        await pilot.pause()
        await pilot.pause()
        assert "Answered · Allow Bash?" in line_of(pilot, "MyRepo-box")
        changed = {**ENTRIES, "MyRepo-box": entry(at=3, state="blocked", summary="And now?", dialog="And now?")}
        client.show(client.fleet.replace(registry_entries=agents(changed)))
        await pilot.pause()
        assert "Answered" not in line_of(pilot, "MyRepo-box")
