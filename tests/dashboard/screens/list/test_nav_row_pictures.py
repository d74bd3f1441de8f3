"""Pictures of the form that starts an agent, and of the questions before one is ended or run again."""

import pytest
from syrupy.assertion import SnapshotAssertion
from textual.pilot import Pilot

from sot_tui.engine.client import CreateRow, StartRowResult
from sot_tui.screens.app import SotApp
from sot_tui.screens.start_form.form import StartAgentForm
from sot_tui.screens.terminals import live
from tests.support.screens.fleets import FakeClient, fleet_with_rows
from tests.support.screens.pictures import EXTREMES, Size, assert_snapshot, open_fleet

pytestmark = pytest.mark.usefixtures("one_time_zone")
REFUSAL = (
    "REFUSING the label 'fix the login': a terminal is named after its "
    "repository ('Api'), never after its task; say the "
    "task as the first task"
)


@pytest.fixture(autouse=True)
def no_second_try(monkeypatch):
    """No row here has a terminal, and a picture does not depend on how long one was waited for."""
    monkeypatch.setattr(live, "RETRY_COUNT", 0)


def refused(client: FakeClient) -> None:
    client.answers[CreateRow] = StartRowResult(succeeded=False, message=REFUSAL, code="task_named_label")


async def select(pilot: Pilot[None], key: str) -> None:
    pilot.app.nav.select(key)
    while pilot.app.nav.pane.view.is_opening:
        await pilot.pause(0.03)
    await pilot.pause()


def fill(pilot: Pilot[None], filled: StartAgentForm) -> None:
    assert isinstance(pilot.app, SotApp)
    pilot.app.dashboard.form = filled


@pytest.fixture(autouse=True)
def outside_any_project(monkeypatch):
    """Have the form propose the selected agent's folder rather than this checkout."""
    monkeypatch.chdir("/")


@EXTREMES
async def test_form_when_opened(size: Size, theme: str, svg: SnapshotAssertion, txt: SnapshotAssertion) -> None:
    """The task has focus, and the rest has defaults."""
    async with open_fleet(size, fleet_with_rows(), "n", theme=theme) as pilot:
        assert_snapshot(pilot, svg, txt)


@EXTREMES
async def test_form_when_refused(size: Size, theme: str, svg: SnapshotAssertion, txt: SnapshotAssertion) -> None:
    """Why, in the daemon's own words, and all that was filled in."""
    async with open_fleet(size, fleet_with_rows(), prepare_client=refused, theme=theme) as pilot:
        fill(
            pilot, StartAgentForm("/home/me/src/Api", "claude", "fix the login", task="Look at the login.\n\nIt fails.")
        )
        await pilot.press("n", "ctrl+s")
        assert_snapshot(pilot, svg, txt)


@EXTREMES
async def test_form_of_a_command(size: Size, theme: str, svg: SnapshotAssertion, txt: SnapshotAssertion) -> None:
    """The command in the place of the account; it has the keys."""
    async with open_fleet(size, fleet_with_rows(), theme=theme) as pilot:
        fill(pilot, StartAgentForm("/home/me/src/Api", "command", command="make -k test"))
        await pilot.press("n", "tab", "enter")
        assert_snapshot(pilot, svg, txt)


@EXTREMES
@pytest.mark.parametrize(
    ("key", "pressed"),
    [("MyRepo-box", "x"), ("row:ws-paper-52", "x"), ("row:ws-paper-52", "a")],
    ids=["end", "remove", "run again"],
)
async def test_question_about_a_row(
    key: str, pressed: str, size: Size, theme: str, svg: SnapshotAssertion, txt: SnapshotAssertion
) -> None:
    """What ends and what stays; or the command that will run. Cancel has the focus."""
    async with open_fleet(size, fleet_with_rows(), theme=theme) as pilot:
        await select(pilot, key)
        await pilot.press(pressed)
        assert_snapshot(pilot, svg, txt)


@EXTREMES
async def test_help_of_the_form(size: Size, theme: str, svg: SnapshotAssertion, txt: SnapshotAssertion) -> None:
    """The keys of the form alone."""
    async with open_fleet(size, fleet_with_rows(), "n", "f1", theme=theme) as pilot:
        assert_snapshot(pilot, svg, txt)
