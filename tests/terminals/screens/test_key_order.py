"""Keys that come in one burst act as they would one by one, and the dashboard's own keys work on every keyboard."""

import asyncio

import pytest
from textual._xterm_parser import XTermParser

from sot_tui.base import config
from sot_tui.engine.client import AnswerDialog, FolderSuggestions, KeyPress, ListFolders, OpenShell, SendPrompt
from sot_tui.screens import key_queue
from sot_tui.screens.answers import guards
from sot_tui.screens.terminals import question, reserved_keys
from tests.support.screens.scenes import Scene, open_scene, press
from tests.support.sweeps import sweep

F12 = "\x1b[24~"
BRACKET = "\x1d"
TWO = {"a": "o", "b": "o"}


class Slow(Scene):
    async def open_viewer(self, row):
        await asyncio.sleep(0.05)
        return await super().open_viewer(row)


async def burst(one, sent):
    """Send bytes in one piece, as over a slow link."""
    events = list(XTermParser().feed(sent))
    for event in events:
        event.time = events[0].time
        one.app.post_message(event)
    await press(one)


def typed(one, name):
    return "".join(
        key if isinstance(key, str) else reserved_keys.format_key(key) for key in one.engine.viewers[name].typed
    )


@sweep(size=[(50, 20), (120, 40)], in_gate=[((50, 20),)])
async def test_burst_across_terminals_a_filter_and_a_message_gives_each_its_own_keys(size):
    async with open_scene(Slow(TWO), size) as one:
        await burst(one, f"\rqxn\x1b[200~pasted\x1b[201~{BRACKET}j\rcm{F12}/a-\rrnq/\x13")
        assert (typed(one, "a"), typed(one, "b")) == ("qxnpasted", "cm")
        assert [(sent.to, sent.text) for sent in one.engine.commands_of_type(SendPrompt)] == [("row:a", "nq/")]


@pytest.mark.parametrize(("size", "key"), [((50, 20), F12), ((120, 40), "\x1b[20~")], ids=["F12", "F9"])
async def test_terminal_gets_all_its_keys_even_if_it_is_left_before_taking_them(size, key):
    async with open_scene({"a": "? make", "b": "o"}, size) as one:
        await press(one, "j", "enter")
        viewer = one.engine.viewers["b"]
        takes = asyncio.Event()

        async def keys(pressed):
            await takes.wait()
            viewer.typed += pressed

        async def close():
            viewer.typed.append(" closed")

        viewer.send_keys = keys
        viewer.close = close
        await burst(one, "g")
        await burst(one, f"o!{key}")
        takes.set()
        await one.until(lambda: not one.nav.pane.view.is_sending_input)
        assert (typed(one, "a"), typed(one, "b")) == ("", "go! closed")


async def test_rest_of_a_burst_that_opens_the_form_becomes_its_task():
    async with open_scene(TWO) as one:
        await burst(one, "nfix the build")
        assert one.app.focused.text == "fix the build"


async def test_rest_of_a_burst_follows_the_tab_completion_of_the_folder():
    async def listed(_):
        await asyncio.sleep(0.1)
        return FolderSuggestions(names=("/srv",))

    async with open_scene(TWO) as one:
        one.engine.answers[ListFolders] = listed
        await burst(one, "n\x1b[Z/s\tx")
        assert one.app.focused.value == "/srv/x"


async def test_keys_waiting_for_something_hung_are_not_commands_and_later_ones_do_not_wait(monkeypatch):
    async def hangs(_):
        await asyncio.Event().wait()

    monkeypatch.setattr(guards, "PAUSE_SECS", 0)
    async with open_scene(TWO) as one:
        one.engine.answers[OpenShell] = hangs
        await burst(one, "!")
        await one.until(lambda: one.engine.commands_of_type(OpenShell))
        monkeypatch.setattr(key_queue, "WAIT_SECS", 0.01)
        await burst(one, "jx")
        assert (one.app.screen, one.lines.selected_key) == (one.nav, "row:a")
        monkeypatch.setattr(key_queue, "WAIT_SECS", 600)
        await burst(one, "j\rls")
        assert typed(one, "b") == "ls"


@pytest.mark.parametrize("keys", ["fM", "Whq", "U"])
async def test_next_need_is_offered_over_other_screens_and_closes_them(keys):
    async with open_scene({"a": "? make", "b": "o"}, (50, 20)) as one:
        await burst(one, f"j{keys}")
        assert "1 asks   F9 go" in one.screen_text()
        await burst(one, "\x1b[20~")
        assert (one.app.screen, one.lines.selected_key) == (one.nav, "row:a")


async def test_number_typed_before_its_question_was_shown_answers_nothing(monkeypatch):
    monkeypatch.setattr(question, "READ_SECS", 0)
    async with open_scene({"a": "? make", "b": "? rm -r /"}) as one:
        await burst(one, "j1")
        assert not one.engine.commands_of_type(AnswerDialog)
        await burst(one, "1")
        assert [asked.row for asked in one.engine.commands_of_type(AnswerDialog)] == ["b"]


@pytest.mark.parametrize(("key", "name"), [(F12, "F12"), (BRACKET, "^]"), ("\x1b[57;5u", "^]"), ("\x1b[53;5u", "^]")])
async def test_leave_key_leaves_if_pressed_once_and_is_typed_if_pressed_twice(key, name):
    async with open_scene(Slow(TWO), (50, 20)) as one:
        await burst(one, f"\rx{key}{key}y{key}j")
        assert (typed(one, "a"), one.lines.selected_key) == (f"x{name}y", "row:b")


async def test_nothing_is_typed_if_the_second_leave_key_is_late_or_a_different_one(monkeypatch):
    async with open_scene(TWO) as one:
        await burst(one, f"\r{F12}{BRACKET}")
        monkeypatch.setattr(reserved_keys, "DOUBLE_PRESS_SECS", 0)
        await burst(one, f"\r{F12}")
        await burst(one, F12)
        assert (typed(one, "a"), one.nav.is_typing_into_agent_terminal) == ("", False)


async def test_second_leave_key_goes_to_no_other_agent_if_its_own_is_gone(monkeypatch):
    monkeypatch.setattr(reserved_keys, "DOUBLE_PRESS_SECS", 600)
    async with open_scene(TWO) as one:
        await burst(one, f"\r{F12}")
        one.engine.show(Scene({"b": "o"}).fleet)
        await one.until(lambda: one.lines.selected_key == "row:b")
        await burst(one, F12)
        assert (typed(one, "b"), one.nav.is_typing_into_agent_terminal) == ("", False)


async def test_keys_are_not_commands_if_the_terminal_ends_while_they_are_typed(monkeypatch):
    monkeypatch.setattr(guards, "PAUSE_SECS", 600)
    async with open_scene(TWO) as one:
        await burst(one, "\rab")
        one.engine.put("a", "x")
        await burst(one, "xq")
        assert (one.app.is_running, one.app.screen, one.nav.is_typing_into_agent_terminal) == (True, one.nav, False)
        await burst(one, f"{F12}j")
        assert one.lines.selected_key == "row:b"


def keys_of(**said):
    return reserved_keys.read_reserved_keys(
        config.Config("tui.toml", {key.name: key.default for key in config.KEYS} | said, {})
    )


async def test_default_keys_go_to_the_agent_if_the_dashboards_keys_are_changed_or_empty():
    async with open_scene(TWO) as one:
        one.app.dashboard.keys, _ = keys_of(leave_key="Ctrl-G", second_leave_key="", next_need_key="")
        await burst(one, f"\r{F12}{BRACKET}\x1b[20~")
        assert "^g back to the list" in one.widget_text("#keys")
        await burst(one, "\x07j")
        assert (typed(one, "a"), one.lines.selected_key) == ("F12^]F9", "row:b")


@pytest.mark.guard
def test_key_set_for_both_jobs_leaves_and_that_is_reported():
    keys, fault = keys_of(leave_key="F9")
    assert (keys.leave_key, keys.next_need_key) == (KeyPress("f9"), None)
    assert "next_need_key" in fault


@pytest.mark.parametrize("said", ["q", "enter", "hyper+x", "ctrl+nosuch", "f99"])
@pytest.mark.guard
def test_key_setting_that_is_text_or_invalid_keeps_the_default_with_a_warning(said):
    keys, fault = keys_of(leave_key=said)
    assert keys.leave_key == KeyPress("f12")
    assert f'leave_key = "{said}" is not used' in fault
    assert keys_of() == (reserved_keys.KeysReservedForDashboard(), "")


async def test_updates_of_a_short_list_wait_for_late_keys(monkeypatch):
    monkeypatch.setattr(key_queue, "LATE_SECS", 0.0)
    monkeypatch.setattr(key_queue, "MAX_POSTPONE_SECS", 0.0)
    async with open_scene(TWO) as opened:
        update = opened.app._fleet_update
        for event in XTermParser().feed("j"):
            opened.app._keys.enqueue_event(event)
        opened.app.post_fleet_changed()
        assert update.is_pending
        await opened.until(lambda: opened.nav.selected_entry.name == "b" and not update.is_pending)
