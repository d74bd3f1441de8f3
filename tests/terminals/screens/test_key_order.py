"""Keys that come in one burst act as they would one by one, and the dashboard's own keys work on every keyboard."""

import asyncio

import pytest
from textual._xterm_parser import XTermParser

from sot_tui.base import config
from sot_tui.engine.client import AnswerDialog, FolderSuggestions, KeyPress, ListFolders, OpenShell, SendPrompt
from sot_tui.screens import key_queue
from sot_tui.screens.requests import guards
from sot_tui.screens.terminal import question, reserved_keys
from tests.support.screens.scenes import Scene, open_scene, press

F12, BRACKET = "\x1b[24~", "\x1d"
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


@pytest.mark.parametrize("size", [(50, 20), (120, 40)])
async def test_burst_when_it_crosses_terminals_a_filter_and_a_letter_then_each_gets_its_own(size):
    async with open_scene(Slow(TWO), size) as one:
        await burst(one, f"\rqxn\x1b[200~pasted\x1b[201~{BRACKET}j\rcm{F12}/a-\rrnq/\x13")
        assert (typed(one, "a"), typed(one, "b")) == ("qxnpasted", "cm")
        assert [(sent.to, sent.text) for sent in one.engine.commands_of_type(SendPrompt)] == [("row:a", "nq/")]


@pytest.mark.parametrize(("size", "key"), [((50, 20), F12), ((120, 40), "\x1b[20~")], ids=["F12", "F9"])
async def test_keys_when_their_terminal_is_left_before_it_has_taken_them_then_it_still_gets_all(size, key):
    async with open_scene({"a": "? make", "b": "o"}, size) as one:
        await press(one, "j", "enter")
        viewer, takes = one.engine.viewers["b"], asyncio.Event()

        async def keys(pressed):
            await takes.wait()
            viewer.typed += pressed

        async def close():
            viewer.typed.append(" closed")

        viewer.send_keys, viewer.close = keys, close
        await burst(one, "g")
        await burst(one, f"o!{key}")
        takes.set()
        await one.until(lambda: not one.nav.pane.view.is_sending_input)
        assert (typed(one, "a"), typed(one, "b")) == ("", "go! closed")


async def test_burst_when_it_opens_the_form_then_the_rest_is_its_task():
    async with open_scene(TWO) as one:
        await burst(one, "nfix the build")
        assert one.app.focused.text == "fix the build"


async def test_burst_when_it_has_a_tab_for_the_folder_then_the_rest_follows_the_completion():
    async def listed(_):
        await asyncio.sleep(0.1)
        return FolderSuggestions(names=("/srv",))

    async with open_scene(TWO) as one:
        one.engine.answers[ListFolders] = listed
        await burst(one, "n\x1b[Z/s\tx")
        assert one.app.focused.value == "/srv/x"


async def test_keys_when_what_they_wait_for_hangs_then_they_are_no_commands_and_later_ones_do_not_wait(monkeypatch):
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
async def test_next_need_when_other_screens_lie_over_the_list_then_it_is_offered_and_closes_them(keys):
    async with open_scene({"a": "? make", "b": "o"}, (50, 20)) as one:
        await burst(one, f"j{keys}")
        assert "1 asks   F9 go" in one.screen_text()
        await burst(one, "\x1b[20~")
        assert (one.app.screen, one.lines.selected_key) == (one.nav, "row:a")


async def test_number_when_it_was_typed_before_its_question_was_shown_then_it_answers_nothing(monkeypatch):
    monkeypatch.setattr(question, "READ_SECS", 0)
    async with open_scene({"a": "? make", "b": "? rm -r /"}) as one:
        await burst(one, "j1")
        assert not one.engine.commands_of_type(AnswerDialog)
        await burst(one, "1")
        assert [asked.row for asked in one.engine.commands_of_type(AnswerDialog)] == ["b"]


@pytest.mark.parametrize(("key", "name"), [(F12, "F12"), (BRACKET, "^]"), ("\x1b[57;5u", "^]"), ("\x1b[53;5u", "^]")])
async def test_leave_key_when_pressed_once_then_it_leaves_and_twice_it_is_typed(key, name):
    async with open_scene(Slow(TWO), (50, 20)) as one:
        await burst(one, f"\rx{key}{key}y{key}j")
        assert (typed(one, "a"), one.lines.selected_key) == (f"x{name}y", "row:b")


async def test_leave_key_when_the_second_comes_late_or_is_the_other_then_nothing_is_typed(monkeypatch):
    async with open_scene(TWO) as one:
        await burst(one, f"\r{F12}{BRACKET}")
        monkeypatch.setattr(reserved_keys, "DOUBLE_PRESS_SECS", 0)
        await burst(one, f"\r{F12}")
        await burst(one, F12)
        assert (typed(one, "a"), one.nav.is_typing_into_agent_terminal) == ("", False)


async def test_leave_key_when_its_agent_is_gone_before_the_second_then_no_other_gets_it(monkeypatch):
    monkeypatch.setattr(reserved_keys, "DOUBLE_PRESS_SECS", 600)
    async with open_scene(TWO) as one:
        await burst(one, f"\r{F12}")
        one.engine.show(Scene({"b": "o"}).fleet)
        await one.until(lambda: one.lines.selected_key == "row:b")
        await burst(one, F12)
        assert (typed(one, "b"), one.nav.is_typing_into_agent_terminal) == ("", False)


async def test_keys_when_the_terminal_ends_under_them_then_they_are_no_commands(monkeypatch):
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


async def test_own_keys_when_they_are_set_or_empty_then_the_usual_ones_go_to_the_agent():
    async with open_scene(TWO) as one:
        one.app.window_state.keys, _ = keys_of(leave_key="Ctrl-G", second_leave_key="", next_need_key="")
        await burst(one, f"\r{F12}{BRACKET}\x1b[20~")
        assert "^g back to the list" in one.widget_text("#keys")
        await burst(one, "\x07j")
        assert (typed(one, "a"), one.lines.selected_key) == ("F12^]F9", "row:b")


@pytest.mark.guard
def test_own_key_when_it_is_set_for_both_jobs_then_it_leaves_and_that_is_said():
    keys, fault = keys_of(leave_key="F9")
    assert (keys.leave_key, keys.next_need_key) == (KeyPress("f9"), None)
    assert "next_need_key" in fault


@pytest.mark.parametrize("said", ["q", "enter", "hyper+x", "ctrl+nosuch", "f99"])
@pytest.mark.guard
def test_own_key_when_it_is_text_or_no_key_then_the_default_stays_with_a_word(said):
    keys, fault = keys_of(leave_key=said)
    assert keys.leave_key == KeyPress("f12")
    assert f'leave_key = "{said}" is not used' in fault
    assert keys_of() == (reserved_keys.KeysReservedForDashboard(), "")
