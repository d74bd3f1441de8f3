"""The list beside a living terminal: what stays in sight, what a look changes, and how needs are worked off."""

from itertools import pairwise

import pytest
from hypothesis import given, strategies as st

from sot_tui.engine.client import AnswerDialog, CommandOutcome, KeyPress, MarkTurnSeen, SendMessage, TerminalUnavailable
from sot_tui.fleet.overview import AgentListSection
from sot_tui.fleet.values.registry_lock import RegistryLockPhase
from sot_tui.screens.list import agent_list, arranging
from sot_tui.screens.list.arranging import AgentListRow, ListRowKind
from sot_tui.screens.terminals import live, question
from tests.support.screens.pictures import assert_snapshot
from tests.support.screens.real_engine import find_visible_row
from tests.support.screens.scenes import MANY_AGENTS, TYPICAL_AGENTS, Scene, click_words, open_scene, press, terminal

SIZES = pytest.mark.parametrize("size", [(50, 20), (80, 24), (120, 40), (200, 60)], ids="{0[0]}x{0[1]}".format)


@pytest.fixture(autouse=True)
def no_haste(monkeypatch):
    monkeypatch.setattr(question, "READ_SECS", 0)
    monkeypatch.setattr(agent_list, "HOLD_SECS", 600)


def size_of(viewer):
    screen = viewer.terminal.snapshot(0.0)
    return screen.columns, screen.lines


@SIZES
@pytest.mark.parametrize("keys", ["", "enter", "w"], ids=["list", "typing", "wall"])
async def test_picture(size, keys, svg, txt):
    async with open_scene(MANY_AGENTS if size[0] == 200 else TYPICAL_AGENTS, size) as one:
        await press(one, *keys.split())
        view = one.nav.pane.view
        await one.until(lambda: not view.is_typing or view.current_snapshot.lines == view.size.height)
        assert_snapshot(one.pilot, svg, txt)


@pytest.mark.parametrize("theme", ["sot-light", "sot-mono"])
async def test_picture_in(theme, svg, txt):
    async with open_scene(theme=theme) as one:
        assert_snapshot(one.pilot, svg, txt)


@pytest.mark.parametrize(
    "size",
    [
        pytest.param((50, 20), marks=pytest.mark.stress),
        (80, 24),
        pytest.param((120, 40), marks=pytest.mark.stress),
        pytest.param((200, 60), marks=pytest.mark.stress),
    ],
    ids="{0[0]}x{0[1]}".format,
)
async def test_eleven_needs_among_forty_agents_take_at_most_two_keys_each_and_no_scrolling(size):
    async with open_scene(MANY_AGENTS, size) as one:
        desk = one.app.machine_state
        counts = []
        for left in range(11, 0, -1):
            assert desk.agents_on_this_machine.needs == left
            keys = [] if one.nav.selected_entry.why else ["space"]
            await press(one, *keys)
            assert f" {one.nav.selected_entry.name} " in one.line_of(one.lines.selected_key)
            while desk.agents_on_this_machine.needs == left and len(keys) < 3:
                keys.append({"BLOCKED": "1", "CRASHED": "z", "DONE": "d"}[one.nav.selected_entry.why.name])
                await press(one, keys[-1])
            counts.append(len(keys))
        assert counts == [2 if size[0] < 60 else 1] * 6 + [2] * 5
        assert [asked.row for asked in one.engine.commands_of_type(AnswerDialog)] == [f"ask{at}" for at in range(6)]
        assert "Nobody needs you" in one.widget_text("#top")


@pytest.mark.parametrize(
    "size",
    [
        (50, 20),
        pytest.param((80, 24), marks=pytest.mark.stress),
        pytest.param((120, 40), marks=pytest.mark.stress),
        pytest.param((200, 60), marks=pytest.mark.stress),
    ],
    ids="{0[0]}x{0[1]}".format,
)
async def test_mouse_alone_can_answer_clear_undo_type_and_filter(size):
    async with open_scene({"api": "? make", "docs": "+ Links work", "shop": "* Cart"}, size) as one:
        if size[0] < 60:
            await click_words(one, "1 show question")
        await click_words(one, "3 answer")
        assert [(asked.row, asked.key) for asked in one.engine.commands_of_type(AnswerDialog)] == [("api", "3")]
        await click_words(one, "✓ docs")
        assert "Nobody needs you" in one.widget_text("#top")
        await click_words(one, "backspace")
        await click_words(one, "1 finished")
        assert list(one.lines.line_keys) == ["row:docs"]
        await click_words(one, "1 finished")
        await click_words(one, "2 working")
        assert list(one.lines.line_keys) == ["row:api", "row:shop"]
        await click_words(one, "● shop", times=2)
        await press(one, "q")
        await click_words(one, "back to the list")
        assert one.engine.viewers["shop"].typed == [KeyPress("q")]
        assert one.lines.has_focus


@pytest.mark.parametrize("size", [(80, 24), (120, 24)])
async def test_needs_stay_visible_when_the_cursor_is_at_the_end(size):
    async with open_scene(MANY_AGENTS, size) as one:
        await press(one, "G")
        assert [name for name in list(MANY_AGENTS)[:11] if name not in one.screen_text()] == []


@given(st.lists(st.sampled_from(AgentListSection), min_size=1, max_size=60), st.integers(1, 50), st.data())
def test_selected_line_is_always_visible_and_folds_count_all_the_others(sections, height, data):
    lines = [AgentListRow(ListRowKind.LINE, one, f"k{at}") for at, one in enumerate(sorted(sections))]
    rows = arranging.AgentListRowArranger()
    for chosen in data.draw(st.lists(st.sampled_from(lines), max_size=4)):
        slots = rows.arrange_rows(lines, height, chosen.key)
        seen = [slot.key for slot in slots if slot.kind is ListRowKind.LINE]
        folded = [
            int(word) for slot in slots if slot.kind is ListRowKind.FOLD for word in slot.text.split() if word.isdigit()
        ]
        assert chosen.key in seen
        assert len(slots) <= height
        assert height < 4 or len(seen) + sum(folded) == len(lines)
        needs = [line.key for line in lines if line.section is AgentListSection.NEEDS]
        assert len(needs) > height - 4 or seen[: len(needs)] == needs


@pytest.mark.parametrize(
    ("size", "new", "typed"),
    [
        pytest.param((50, 20), (50, 16), (50, 16), marks=pytest.mark.stress),
        pytest.param((80, 24), (80, 20), (80, 20), marks=pytest.mark.stress),
        ((100, 50), (100, 26), (100, 46)),
        ((120, 40), (80, 36), (80, 36)),
        pytest.param((200, 60), (120, 50), (120, 50), marks=pytest.mark.stress),
    ],
)
async def test_typing_takes_a_terminal_from_another_window_and_gives_it_the_size_of_its_place(size, new, typed):
    async with open_scene({"a": "o", "b": "o"}, size) as one:
        await press(one, "j", "k", "v", "Z", "escape", "w", "escape")
        viewer = one.engine.viewers["a"]
        assert (size_of(viewer), viewer.sized_by, viewer.typed) == ((80, 24), "", [])
        assert one.nav.terminal_size() == new, "what a new one begins with"
        await press(one, "enter")
        assert size_of(viewer) == one.nav.pane.view.size == typed
        await press(one, "f12", "Z")
        assert size_of(viewer) == one.nav.pane.view.size == (size[0], size[1] - 4)


async def test_banner_changes_no_terminals_size():
    async with open_scene({"a": "o"}, (200, 60)) as one:
        free = one.engine.fleet
        one.engine.show(
            free.replace(lock=free.lock.replace(phase=RegistryLockPhase.UNREADABLE, inspection_count=2, age_s=3.0))
        )
        await one.until(lambda: one.nav.query_one("#banners").outer_size.height == 1)
        assert one.nav.terminal_size() == (120, 50)
        await press(one, "enter")
        one.engine.show(free)
        await press(one)
        assert one.engine.viewers["a"].resizes == [(120, 50)]


async def test_moving_the_cursor_past_ten_lines_opens_none_of_their_terminals(monkeypatch):
    async with open_scene(MANY_AGENTS) as one:
        monkeypatch.setattr(live, "DEBOUNCE_SECS", 600)
        await one.pilot.press(*"j" * 10)
        monkeypatch.setattr(live, "DEBOUNCE_SECS", 0)
        await press(one, "j")
        assert one.engine.opened == ["ask0", "busy00"]
        one.engine.put("busy00", "* it moves")
        await one.until(lambda: "busy00 says: it moves" in one.screen_text())


async def test_first_key_reveals_a_question_that_is_partly_out_of_view():
    size = (80, 24)
    command = "   true\n" * 10 + "   rm -r /"
    scene = Scene(TYPICAL_AGENTS)
    scene.viewers["infra"] = terminal("", (160, 40))
    scene.put("infra", f"? {command}", 9000)
    async with open_scene(scene, size) as one:
        assert "rm -r /" not in one.screen_text().partition("Asking")[2]
        assert not one.nav.query_one("#divider").thick_lines
        await press(one, "1")
        assert not scene.commands_of_type(AnswerDialog)
        assert "rm -r /" in one.widget_text("#whole-text")


async def test_number_pressed_twice_does_not_answer_the_question_of_the_next_agent(monkeypatch):
    async with open_scene() as one:
        monkeypatch.setattr(question, "READ_SECS", 600)
        await press(one, "j")
        await press(one, "k")
        await press(one, "1")
        assert one.nav.selected_entry.name == "billing/ledger"
        await press(one, "1")
        assert [asked.row for asked in one.engine.commands_of_type(AnswerDialog)] == ["infra"]
        assert "only just appeared" in one.widget_text("#message")


async def test_cleared_work_stays_until_the_cursor_leaves_and_backspace_brings_it_back():
    async with open_scene({"z": "+ Done", "a": "* Busy"}) as one:
        await press(one, "d")
        assert one.lines.line_keys[0] == "row:z"
        await press(one, "j")
        assert one.lines.line_keys[0] == one.lines.selected_key == "row:a"
        await press(one, "backspace")
        assert one.lines.line_keys[0] == one.lines.selected_key == "row:z"
        assert "1 finished" in one.widget_text("#top")
        assert not one.fleet.registry_entries["z-box"].is_done
        await press(one, "d")
        assert "Nobody needs you" in one.widget_text("#top")
        assert len(one.engine.commands_of_type(MarkTurnSeen)) == 1


@pytest.mark.parametrize(("keys", "seen"), [((), False), (("enter",), True), (("v",), True)])
async def test_finished_turn_counts_as_seen_only_in_a_terminal_that_was_entered(keys, seen):
    async with open_scene({"a": "* Busy"}) as one:
        await press(one, *keys)
        one.engine.put("a", "+ Done")
        await press(one)
        assert bool(one.engine.commands_of_type(MarkTurnSeen)) == seen


async def test_lines_do_not_move_while_the_pointer_is_over_them():
    async with open_scene({"a": "* Busy", "b": "* Busy", "c": "o"}) as one:
        await one.pilot.hover(one.lines, (5, find_visible_row(one.lines, "row:b")))
        one.engine.put("c", "? make")
        await press(one)
        assert list(one.lines.line_keys[:3]) == ["row:a", "row:b", "row:c"]
        assert "1 asks" in one.widget_text("#top")
        await one.pilot.hover("#card")
        await one.until(lambda: one.lines.line_keys[0] == "row:c")


@pytest.mark.parametrize(
    "openers",
    [
        ("enter", "m", "x", "slash"),
        pytest.param(("Z", "e", "l", "u", "n", "I", "T", "question_mark"), marks=pytest.mark.stress),
    ],
    ids=["one of each kind", "the others"],
)
async def test_top_bar_shows_counts_on_every_screen_and_f9_goes_to_the_need(openers):
    async with open_scene({"a": "? make", "b": "o"}) as one:
        for keys in (*openers, "r h i"):
            await press(one, "down", *keys.split())
            assert "1 asks" in one.screen_text().split("\n")[0], keys
            await press(one, "f9")
            assert (one.app.screen, one.app.focused, one.lines.selected_key) == (one.nav, one.lines, "row:a"), keys
        assert [draft.text for draft in one.engine.drafts.values()] == ["hi"]
        assert one.engine.viewers["b"].typed == []


async def test_wall_keeps_terminals_in_place_as_states_change_and_refills_one_that_has_ended():
    async with open_scene({f"a{at}": "* Busy" for at in range(10)}, (200, 70)) as one:
        await press(one, "w")
        before = one.app.screen.shown
        assert before == [f"row:a{at}" for at in range(9)]
        assert not one.nav.pane.view.is_live, "what lies below the wall costs nothing"
        one.engine.put("a9", "? make")
        one.engine.put("a4", "-")
        await one.until(lambda: "❯ 1. Yes" in one.screen_text())
        after = [*before[:4], "row:a9", *before[5:]]
        assert one.app.screen.shown == after
        await click_words(one, "a2 says")
        await press(one, "x", "f12", "left", "enter", "y", "f12")
        assert [one.engine.viewers[name].typed for name in ("a2", "a1")] == [[KeyPress("x")], [KeyPress("y")]]
        assert one.app.screen.shown == after


async def test_each_marked_agent_gets_a_message_once_and_the_wall_shows_them():
    async with open_scene({"a": "o", "b": "* Busy", "c": "o"}) as one:
        one.engine.make_peers("a", "c")
        fails = ["c-box"]

        async def sent(command):
            return CommandOutcome(command.to not in fails, f"FAILED -> @{command.to}")

        one.engine.answers[SendMessage] = sent
        await press(one, "j", "plus", "j", "plus", "r", "h", "i", "ctrl+s")
        assert "FAILED -> @c-box" in one.screen_text()
        fails.clear()
        await press(one, "ctrl+s")
        assert one.engine.commands_of_type(SendMessage) == [
            SendMessage("a-box", "hi"),
            SendMessage("c-box", "hi"),
            SendMessage("c-box", "hi"),
        ]
        await press(one, "w")
        assert one.app.screen.shown == ["row:a", "row:c"]


async def test_pane_follows_a_terminal_that_ends_and_runs_again():
    async with open_scene({"a": "x"}) as one:
        assert "Crashed (exit 134), 50m ago" in one.widget_text("#ask")
        assert isinstance(one.engine.viewers.pop("a"), TerminalUnavailable)
        one.engine.put("a", "* again")
        await one.until(lambda: "a says: again" in one.screen_text())


async def test_wall_shows_the_agents_that_matter_beside_a_single_marked_one():
    async with open_scene({"a": "* Busy", "b": "o", "c": "o"}) as one:
        await press(one, "j", "j", "plus", "w")
        assert one.app.screen.shown == ["row:a", "row:c"]


@pytest.mark.parametrize("joined", [True, False])
async def test_projects_with_the_same_name_are_told_apart_and_each_has_its_terminal(joined):
    scene = Scene(dict.fromkeys(("1111", "2222", "3333", "4444"), "o"))
    roots = ("/client-a/web", "/client-b/web", "/x/src/web", "/y/src/web")
    was = scene.fleet
    rows = {key: was.rows[key].replace(label="web", root=root) for key, root in zip(was.rows, roots, strict=True)}
    agents = {row.handle: was.registry_entries[row.handle].replace(root=row.root) for row in rows.values() if joined}
    scene.show(was.replace(rows=rows, registry_entries=agents))
    async with open_scene(scene) as one:
        for key, name in zip(rows, ("client-a/web", "client-b/web", "/x/src/web", "/y/src/web"), strict=True):
            assert f" {name} " in one.line_of(one.lines.selected_key)
            assert f"{key} says" in one.nav.pane.view.visible_text
            await press(one, "j")


@pytest.mark.parametrize("size", [(50, 20), (120, 40)], ids="{0[0]}x{0[1]}".format)
@pytest.mark.usefixtures("one_time_zone")
async def test_open_details_follow_their_agent(size, svg, txt):
    async with open_scene({"a": "? make", "b": "o"}, size) as one:
        await press(one, "I")
        assert_snapshot(one.pilot, svg, txt)
        one.engine.put("a", "* Going on")
        await one.until(lambda: "Working: Going on" in one.widget_text("#details"))
        one.engine.show(Scene({"b": "o"}).fleet)
        await one.until(lambda: "no longer in the list" in one.widget_text("#details"))
        await press(one, "I")
        assert one.app.screen is one.nav


async def test_wall_names_a_marked_agent_that_does_not_fit():
    async with open_scene({"a": "* One", "b": "* Two", "c": "* Three"}, (50, 20)) as one:
        await press(one, *"+j+j+w")
        assert "No room or no terminal here for Claude Code in c" in one.screen_text()


@given(st.integers(0, 4), st.integers(0, 6), st.integers(1, 6), st.integers(3, 14))
@pytest.mark.guard
def test_folded_list_shows_no_heading_without_a_line(needs, working, quiet, height):
    lines = [
        AgentListRow(ListRowKind.LINE, part, f"{part}{at}")
        for part, count in (
            (AgentListSection.NEEDS, needs),
            (AgentListSection.WORKING, working),
            (AgentListSection.QUIET, quiet),
        )
        for at in range(count)
    ]
    kinds = [slot.kind for slot in arranging.AgentListRowArranger().arrange_rows(lines, height, lines[0].key)]
    assert (ListRowKind.HEADING, ListRowKind.FOLD) not in pairwise(kinds)


async def test_typing_a_whole_name_in_the_filter_selects_that_line():
    async with open_scene({"docs": "o", "docs2": "* Links"}) as one:
        await press(one, "slash", *"docs", "enter")
        assert one.lines.selected_key == "row:docs"
