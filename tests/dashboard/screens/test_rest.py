"""What a dashboard leaves undone at rest and at its start, and that it stays true."""

import asyncio

import pytest

from sot_tui.fleet import overview
from sot_tui.fleet.values.fleet import Fleet
from sot_tui.git.merges.pending.offers import Offer
from sot_tui.screens import key_queue, themes
from sot_tui.screens.app import SotApp
from sot_tui.screens.list import entry_text
from sot_tui.screens.window_state import DashboardState
from tests.support.screens.fleets import NOW, FakeClient, fleet


@pytest.fixture
def worked_out(monkeypatch):
    """Record the key of each list entry that is built."""
    keys = []
    build = overview.build_agent_list_entry
    monkeypatch.setattr(overview, "build_agent_list_entry", lambda *given: keys.append(given[1].id) or build(*given))
    return keys


def test_idle_list_is_correct_every_second_and_is_seldom_rebuilt(worked_out):
    client = FakeClient(fleet())
    built = 0
    desk = DashboardState(client).local
    first = desk.agents_on_this_machine
    for second in (*range(700), 3, 4, 5, 6, 9000):
        client.moment = NOW + second
        client.fleet = client.fleet.replace(registry=client.fleet.registry.replace(read_at=client.moment))
        worked_out.clear()
        cached = desk.agents_on_this_machine
        built += len(worked_out)
        assert cached == overview.build_agent_list_snapshot(client.fleet, desk.dashboard.marks, client.moment), second
    assert desk.agents_on_this_machine != first
    assert built < 100 * len(first.entries)


def test_only_the_entry_of_the_changed_agent_is_rebuilt(worked_out):
    desk = DashboardState(FakeClient(fleet())).local
    assert len(desk.agents_on_this_machine.entries) == len(worked_out) > 1
    worked_out.clear()
    changed = desk.fleet.registry_entries["Notes-box"].replace(summary="new")
    desk.client.fleet = desk.fleet.replace(registry_entries={**desk.fleet.registry_entries, "Notes-box": changed})
    assert desk.agents_on_this_machine.entries["Notes-box"].agent.entry == changed
    assert worked_out == ["Notes-box"]


async def test_key_that_comes_late_works_out_no_text_of_the_list_again(monkeypatch):
    client = FakeClient(fleet())
    app = SotApp(client)
    async with app.run_test(size=(120, 40)) as pilot:
        await pilot.pause()
        collected = []
        collect = entry_text.collect_entry_text
        monkeypatch.setattr(entry_text, "collect_entry_text", lambda *given: collected.append(given) or collect(*given))
        lines = app.nav.selection.lines
        client.moment += 1
        lines.move_by_lines(1)
        assert not collected
        app.nav.refresh_on_clock_tick()
        assert collected


UNUSED_FIELDS = {"registry", "lock", "revision", "event_count", "last_turn_number", "waiting_for"}


def test_list_is_kept_if_only_fields_that_it_does_not_read_change():
    desk = DashboardState(FakeClient(fleet())).local
    before = desk.agents_on_this_machine
    desk.client.fleet = desk.fleet.replace(**{field: object() for field in UNUSED_FIELDS})
    assert desk.agents_on_this_machine is before
    assert overview.build_agent_list_snapshot(desk.fleet, desk.dashboard.marks, desk.now()) == before


def test_list_is_rebuilt_when_any_field_of_the_fleet_changes(worked_out):
    # test_overview_cache.py has these.
    per_agent = {
        "registry_entries",
        "mail",
        "session_links",
        "rows",
        "sessions",
        "requests",
        "snoozes",
        "queues",
        "pull_requests",
    }
    per_agent |= {"checks", "planned_tasks"}
    per_agent |= {"decisions", "started_tasks", "turns", "proposed_reviews"}  # they reach an entry through its view
    for field in set(Fleet.__struct_fields__) - per_agent - UNUSED_FIELDS - {"git"}:
        desk = DashboardState(FakeClient(fleet())).local
        count = len(desk.agents_on_this_machine.entries)
        value = getattr(desk.fleet, field)
        worked_out.clear()
        changed = value + type(value)(1) if isinstance(value, str | float | int) else None if value else []
        if field == "missing_folders":  # every entry looks its folder up there, so it must stay a mapping
            changed = {"/elsewhere": None}
        if field == "proposals":  # likewise
            changed = {"nobody": None}
        if field == "offers":  # likewise
            changed = {"/elsewhere": Offer("/elsewhere", "laptop", "main", "a", "b", 0.0, ())}
        desk.client.fleet = desk.fleet.replace(**{field: changed})
        assert len(desk.agents_on_this_machine.entries) == len(worked_out) == count, field


@pytest.mark.parametrize("ends_by", ["keys are done", "time is up"])
@pytest.mark.guard
async def test_update_requests_wait_for_pending_keys_and_then_run_once(monkeypatch, ends_by):
    now = [0.0]
    keys = ["j"]
    updates = asyncio.Queue()
    monkeypatch.setattr(key_queue, "monotonic", lambda: now[0])
    update = key_queue.PostponableUpdate(lambda: updates.put_nowait(1), lambda: bool(keys))
    update.schedule_update()
    now[0] += key_queue.MAX_POSTPONE_SECS / 2
    update.schedule_update()
    assert updates.empty()
    if ends_by == "keys are done":
        keys.clear()
    else:
        now[0] += key_queue.MAX_POSTPONE_SECS / 2
    await asyncio.wait_for(updates.get(), 60)
    assert updates.empty()


async def test_idle_screen_delays_ages_but_not_states_keys_or_notices():
    app = SotApp(FakeClient(fleet()))
    updates = []

    def ticks(count, *, painting=False):
        updates.clear()
        for _ in range(count):
            app._refresh_time_dependent_displays()
            if painting:
                app._display(app.screen, "a frame")
        return len(updates)

    app.set_interval = lambda *_, **__: None
    async with app.run_test(size=(120, 40)) as pilot:
        app._refresh_screens = lambda: updates.append(1)
        ticks(20, painting=True)
        assert ticks(20, painting=True) == 4
        ticks(5)
        assert ticks(60) == 4, "no age counts seconds, so redraws are rarer"
        app.machine_state.client.moment += 9000
        assert ticks(1) == 1
        app.machine_state.show_success("Done")
        assert ticks(10) == 10
        await pilot.press("j")
        assert ticks(10) == 10


@pytest.mark.parametrize(("theme", "size"), [(themes.DEFAULT, (200, 60)), (themes.ANSI, (50, 20))])
async def test_restyling_the_first_frame_changes_nothing(theme, size):
    app = SotApp(FakeClient(fleet()), theme=theme)
    async with app.run_test(size=size) as pilot:
        await pilot.pause()
        pieces = app.nav.walk_children(with_self=True)
        before = [one.styles.get_rules() for one in pieces]
        app.nav.update_node_styles()
        assert [one.styles.get_rules() for one in pieces] == before


async def test_restyling_the_list_and_terminal_after_a_focus_move_changes_nothing():
    app = SotApp(FakeClient(fleet()))
    async with app.run_test(size=(120, 40)) as pilot:
        widgets = (app.nav.selection.lines, app.nav.pane.view)
        for has_focus in (False, True):
            for widget in widgets:
                widget.has_focus = has_focus
                await pilot.pause()
                before = _read_style_rules(widget)
                app.stylesheet.update_nodes([widget])
                assert _read_style_rules(widget) == before


def _read_style_rules(widget):
    components = (widget.get_component_styles(name) for name in sorted(widget.COMPONENT_CLASSES))
    return [styles.get_rules() for styles in (widget.styles, *components)]
