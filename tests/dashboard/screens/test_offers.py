"""The key line offers what can be done now, and nothing that would be refused; a filter says what it takes."""

import pytest
from textual.pilot import Pilot
from textual.widgets import Input

from sot_tui.engine.client import LoadDrafts, SavedDraft, SavedDraftList
from sot_tui.fleet.values.engine import EngineRole
from sot_tui.fleet.values.registry_lock import RegistryLockState
from sot_tui.screens.app import SotApp
from sot_tui.screens.show import SanitizedTextWidget
from sot_tui.screens.widgets.lines import LineList
from tests.dashboard.input_ways import by_keys_in_gate, by_mouse_in_gate
from tests.support.screens.fleets import DEAD_HOLDER_LOCK, OTHER_MACHINE_LOCK, FakeClient, fleet, fleet_with_rows

SIZE = (200, 40)


def offered(pilot: Pilot[None]) -> str:
    return str(pilot.app.screen.query_one("#keys", SanitizedTextWidget).content)


def says(pilot: Pilot[None], selector: str) -> str:
    return str(pilot.app.screen.query_one(selector, SanitizedTextWidget).content)


@pytest.mark.parametrize("stance", [EngineRole.READ_ONLY, EngineRole.VIEWER])
async def test_no_writing_key_is_shown_if_nothing_may_be_written(stance: EngineRole) -> None:
    app = SotApp(FakeClient(fleet(role=stance, read_only_reason="it only looks")))
    async with app.run_test(size=SIZE) as pilot:
        await pilot.pause()
        assert " messages" in offered(pilot)
        for word in (" write", " snooze", " mark seen", " new agent", " shell", " rename"):
            assert word not in offered(pilot)
        await pilot.press("m")
        await pilot.pause()
        for word in (" reply", " new message", " editor"):
            assert word not in offered(pilot)


async def test_keys_follow_the_selected_line() -> None:
    app = SotApp(FakeClient(fleet()))
    async with app.run_test(size=SIZE) as pilot:
        await pilot.pause()
        for handle, can in (("Docs-box", True), ("Notes-box", False)):
            app.nav.select(handle)
            await pilot.pause()
            assert (" mark seen" in offered(pilot)) is can, handle


@pytest.mark.parametrize(
    ("key", "first"),
    [
        ("MyRepo-box", "space who needs you  enter type  r write"),
        ("row:ws-notes-41", "n new agent  space who needs you  enter type"),
        ("row:ws-paper-52", "a run again  n new agent  space who needs you  x remove"),
        ("Notes-box", "n new agent  space who needs you  r write"),
    ],
    ids=["a row", "a shell", "a run that is over", "a handle without a row"],
)
async def test_keys_of_the_selected_line_get_room_in_a_small_window(key: str, first: str) -> None:
    app = SotApp(FakeClient(fleet_with_rows(mail={})))
    async with app.run_test(size=(80, 24)) as pilot:
        await pilot.pause()
        app.nav.select(key)
        await pilot.pause()
        assert offered(pilot).startswith(first)


@pytest.mark.parametrize(("lock", "can"), [(DEAD_HOLDER_LOCK, True), (OTHER_MACHINE_LOCK, False)])
async def test_recover_is_not_offered_unless_the_holder_is_proved_dead(lock: RegistryLockState, can: bool) -> None:
    app = SotApp(FakeClient(fleet(lock=lock)))
    async with app.run_test(size=SIZE) as pilot:
        await pilot.press("l")
        await pilot.pause()
        await pilot.pause()
        assert (" clear lock" in offered(pilot)) is can


@pytest.mark.parametrize(("refused", "can"), [("FAILED -> @anna: no", True), ("", False)])
async def test_resend_is_not_offered_for_a_message_that_was_never_tried(refused: str, can: bool) -> None:
    client = FakeClient(fleet())
    client.answers[LoadDrafts] = SavedDraftList((SavedDraft("to:anna", "anna", "hello", "", refused),))
    app = SotApp(client)
    async with app.run_test(size=SIZE) as pilot:
        await pilot.pause()
        await pilot.press("u")
        await pilot.pause()
        assert (" send again" in offered(pilot)) is can
        assert " open" in offered(pilot)


@by_mouse_in_gate
async def test_only_keys_that_work_there_are_shown_while_a_filter_is_typed(way: str) -> None:
    app = SotApp(FakeClient(fleet()))
    async with app.run_test(size=SIZE) as pilot:
        await pilot.pause()
        await pilot.press("slash", "d")
        await pilot.pause()
        assert offered(pilot) == "enter keep filter  esc show all"
        if way == "keys":
            await pilot.press("enter")
        else:
            await pilot.click("#keys", offset=(offered(pilot).index("keep") + 1, 0))
        await pilot.pause()
        assert isinstance(app.focused, LineList)
        assert "? help" in offered(pilot)
        await pilot.press("slash")
        await pilot.pause()
        if way == "keys":
            await pilot.press("escape")
        else:
            await pilot.click("#keys", offset=(offered(pilot).index("show all") + 1, 0))
        await pilot.pause()
        assert not app.screen.query_one("#filter").display


@by_keys_in_gate
async def test_only_keys_that_work_there_are_shown_while_a_search_is_typed(way: str) -> None:
    app = SotApp(FakeClient(fleet()))
    async with app.run_test(size=SIZE) as pilot:
        await pilot.press("m", "slash", "d")
        await pilot.pause()
        assert offered(pilot) == "enter results  esc back"
        if way == "keys":
            await pilot.press("enter")
        else:
            await pilot.click("#keys", offset=(offered(pilot).index("results") + 1, 0))
        await pilot.pause()
        assert not isinstance(app.focused, Input)
        assert "? help" in offered(pilot)


@pytest.mark.parametrize("where", ["nav", pytest.param("events", marks=pytest.mark.stress)])
async def test_filter_with_an_unknown_field_says_so_and_lists_the_fields(where: str) -> None:
    app = SotApp(FakeClient(fleet()))
    async with app.run_test(size=(100, 30)) as pilot:
        await pilot.pause()
        await pilot.press(*([] if where == "nav" else ["e"]), "slash", *"foo:bar")
        await pilot.pause()
        told = says(pilot, "#filter-count")
        assert told.startswith("Unknown filter foo:")
        assert ("state:" if where == "nav" else "kind:") in told


async def test_filter_without_matches_says_so_and_explains_what_it_accepts() -> None:
    app = SotApp(FakeClient(fleet()))
    async with app.run_test(size=(80, 24)) as pilot:
        await pilot.pause()
        await pilot.press("slash", *"zzz")
        await pilot.pause()
        empty = app.screen.query_one("#known", SanitizedTextWidget)
        assert empty.display
        assert "Nothing matches" in str(empty.content)
        assert "state:idle" in str(empty.content)
        await pilot.press("escape")
        await pilot.pause()
        assert "Nothing matches" not in str(empty.content)


async def test_key_line_is_final_in_the_first_frame_of_a_screen(monkeypatch):
    """The wall's keys moved after its first frame, so a click on `back` could land on `quit`."""
    from sot_tui.screens.terminals.wall import TerminalGridScreen
    from sot_tui.screens.widgets.status_lines import KeyHintLine

    first = []
    lay_out = TerminalGridScreen._refresh_layout

    def watched(screen, *given, **named):
        first.append(list(screen.query_one(KeyHintLine)._shown))
        lay_out(screen, *given, **named)

    monkeypatch.setattr(TerminalGridScreen, "_refresh_layout", watched)
    app = SotApp(FakeClient(fleet()))
    async with app.run_test(size=(120, 40)) as pilot:
        await pilot.pause()
        app.nav.views.action_wall()
        await pilot.pause()
        app.screen.update_key_hint_line()
        assert first[0] == app.screen.query_one(KeyHintLine)._shown
