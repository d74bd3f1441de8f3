"""After a jump from a terminal to the next need, the rest of a sentence runs no command and answers nothing."""

from contextlib import asynccontextmanager

import pytest

from sot_tui.screens.answers import guards
from sot_tui.screens.terminals import question
from tests.support.screens.scenes import click_words, open_scene, press
from tests.support.sweeps import sweep
from tests.terminals.screens.test_grid import answers
from tests.terminals.screens.test_key_order import F12, burst, typed
from tests.terminals.screens.test_switching import THREE, no_pauses

__all__ = ["no_pauses"]


@asynccontextmanager
async def jump_to_question(monkeypatch, size=(120, 40), reading_secs=0):
    monkeypatch.setattr(question, "READ_SECS", reading_secs)
    async with open_scene(THREE, size) as one:
        await burst(one, f"\r{F12}j\ra")
        one.engine.put("zoo", "? make")
        await press(one, "f9")
        await one.until(lambda: "1 2 3 answer" in one.screen_text())
        yield one


@pytest.mark.parametrize("size", [(80, 24), pytest.param((120, 40), marks=pytest.mark.stress)], ids=str)
async def test_words_after_an_answer_run_nothing_and_one_key_goes_back(monkeypatch, size):
    async with jump_to_question(monkeypatch, size) as one:
        assert "- back to typing" in one.screen_text()
        await press(one, "1")
        await one.until(lambda: answers(one) == [("zoo", "1")])
        await burst(one, " and\x7f\x17 next, quit\r")
        assert (one.app.screen, one.nav.list_has_focus(), one.app.is_running) == (one.nav, True, True)
        assert "Nothing was typed or run" in one.screen_text()
        await press(one, "minus", "b")
        assert [typed(one, name) for name in THREE] == ["", "ab", ""]
        assert "Nothing was typed or run" not in one.screen_text()


async def test_digit_enter_and_hyphen_within_a_sentence_do_nothing(monkeypatch):
    async with jump_to_question(monkeypatch) as one:
        monkeypatch.setattr(guards, "PAUSE_SECS", 60)
        await burst(one, "add 1 well-known test\r1")
        assert (answers(one), [typed(one, name) for name in THREE]) == ([], ["", "a", ""])
        assert one.widget_text("#keys") == "- back to typing  esc stay here"


async def test_digit_right_behind_the_jump_does_not_answer(monkeypatch):
    async with jump_to_question(monkeypatch, reading_secs=60) as one:
        await press(one, "1")
        assert guards.JUST_APPEARED in one.screen_text()
        assert not answers(one)


@sweep(way=["escape", "f12", "down", "click"], in_gate=[("escape",), ("click",)])
async def test_list_has_its_keys_again_once_the_user_turns_to_it(monkeypatch, way):
    async with jump_to_question(monkeypatch) as one:
        await (click_words(one, " api ") if way == "click" else press(one, way))
        assert "? help" in one.screen_text()
        await press(one, "w")
        assert one.app.screen is not one.nav


async def test_key_returns_although_the_need_is_the_agent_that_the_user_typed_to():
    async with open_scene(THREE) as one:
        await burst(one, f"\r{F12}j\ra")
        one.engine.put("web", "? make")
        await press(one, "f9", "minus")
        assert one.nav.terminal.agent == "row:web"


@pytest.mark.parametrize(("words", "expected"), [("Inactive", "ax"), ("1 working", "a")], ids=["heading", "top bar"])
async def test_words_after_a_click_on_a_heading_or_a_count_run_nothing(words, expected):
    async with open_scene({"api": "* Busy", "web": "o"}) as one:
        await press(one, "enter", "a")
        await click_words(one, words)
        await press(one, "x")
        assert (one.app.screen, typed(one, "api")) == (one.nav, expected)


async def test_jump_from_the_list_leaves_its_keys_alone():
    async with open_scene({"api": "o", "web": "? make"}) as one:
        await press(one, "f9", "w")
        assert one.app.screen is not one.nav
