"""The palette and the help find an action by the user's own words."""

import pytest
from textual.widgets import OptionList

from sot_tui.keys import search_words
from sot_tui.keys.contexts import KeyContext
from sot_tui.keys.search import rank
from sot_tui.keys.table import actions_for_context
from sot_tui.screens.dialogs import findable
from sot_tui.screens.dialogs.help import HelpScreen
from sot_tui.screens.events import EventsScreen
from sot_tui.screens.mail.screen import MessagesScreen
from tests.support.screens.scenes import open_scene, press

IN_THE_LIST = [
    *map(findable.make_searchable, actions_for_context(KeyContext.AGENTS)),
    *map(findable.make_searchable, actions_for_context(KeyContext.EVERYWHERE)),
    *(hint.searchable for hint in findable.list_hints(KeyContext.AGENTS)),
]


def find(query):
    return [IN_THE_LIST[index].name for index in rank(query, IN_THE_LIST)]


@pytest.mark.parametrize(
    ("query", "name"),
    [
        ("diff", "changes"),
        ("show me the diff", "changes"),
        ("mail", "messages"),
        ("split", "grid view"),
        ("split-window", "grid view"),
        ("kill", "end"),
        ("Kill this agent", "end"),
        ("zoom", "full screen"),
        ("detach", "quit"),
        ("copy mode", "scroll back"),
        ("stopping", "stop turn"),
        ("squash", "merge method"),
        ("PR", "commit or merge"),
        ("merge", "commit or merge"),
        ("rate limit", "see usage and limits"),
        ("overnight", "leave a list of tasks"),
        ("approve", "answer"),
        ("scrollb", "scroll back"),
        ("set_up_phone", "set up phone"),
    ],
)
def test_ordinary_words_find_their_action_first(query, name):
    assert find(query)[0] == name


def test_words_that_nothing_has_find_nothing():
    assert find("show the xylophone") == []
    assert find("?!") == []


def test_search_words_name_real_actions_and_cover_the_list():
    for context, words in search_words._WORDS.items():
        assert words.keys() <= {action.name for action in actions_for_context(context)}
    assert all(map(search_words.list_search_words, actions_for_context(KeyContext.AGENTS)))


async def search_palette(opened, query, first):
    await opened.pilot.press("ctrl+p", *query)
    options = opened.app.screen.query_one(OptionList)
    await opened.until(lambda: options.option_count and str(options.get_option_at_index(0).prompt).startswith(first))


async def test_palette_leads_to_an_action_of_another_screen_without_running_it():
    async with open_scene({"shop": "o"}) as opened:
        await search_palette(opened, "receipts", "sent  (m, then s)")
        await opened.pilot.press("enter")
        await opened.until(lambda: isinstance(opened.app.screen, MessagesScreen))
        await search_palette(opened, "kill", "end  (x in the list)")
        await opened.pilot.press("enter")
        await opened.until(lambda: opened.app.screen is opened.nav)
        await press(opened)
        assert opened.app.screen is opened.nav


async def test_palette_names_the_keys_that_answer():
    async with open_scene({"shop": "? make"}) as opened:
        await search_palette(opened, "deny", "answer  (1-9)")
        await opened.pilot.press("enter")
        await opened.until(lambda: "press the key beside your answer" in opened.widget_text("#message"))


async def test_first_page_of_help_has_the_keys_of_a_tmux_user():
    async with open_scene({"shop": "o"}, (80, 24)) as opened:
        await press(opened, "question_mark")
        for words in ("side by side", "full screen", "previous terminal", "Scroll back", "shell", "F12", "/ search"):
            assert words in opened.screen_text()


@pytest.mark.parametrize(
    ("query", "key"),
    [
        pytest.param("split", "w", marks=pytest.mark.stress),
        pytest.param("squash", "M             Then M:", marks=pytest.mark.stress),
        ("leave terminal", "F12"),
        ("Q", "Q"),
    ],
)
async def test_help_is_searched_by_words_or_by_key(query, key):
    async with open_scene({"shop": "o"}, (80, 24)) as opened:
        await press(opened, "question_mark", "slash", *query)
        await opened.until(lambda: opened.widget_text("#help-text").strip().startswith(f"{key} "))
        assert f"Search {query}" in opened.screen_text()
        await press(opened, "escape")
        await opened.until(lambda: "Show the event log" in opened.widget_text("#help-text"))
        await press(opened, "escape")
        assert opened.app.screen is opened.nav


async def test_help_says_when_nothing_is_found_and_runs_a_found_key_on_a_click():
    async with open_scene({"shop": "o"}, (80, 24)) as opened:
        await press(opened, "question_mark", "slash", *"xylophone")
        await opened.until(lambda: "No key here does that" in opened.screen_text())
        assert isinstance(opened.app.screen, HelpScreen)
        await press(opened, "ctrl+u", *"timeline")
        await opened.until(lambda: "Show the event log" in opened.screen_text())
        await opened.pilot.click("#help-text", offset=(3, 0))
        await opened.until(lambda: isinstance(opened.app.screen, EventsScreen))


async def test_agent_comes_before_an_action_that_has_its_name_as_a_search_word():
    async with open_scene({"cleanup": "o"}) as opened:
        await search_palette(opened, "cleanup", "cleanup")
