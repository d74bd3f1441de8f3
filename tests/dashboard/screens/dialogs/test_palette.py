"""The palette, the help and the key line: made of one table, so each knows what the others know."""

from pathlib import Path
from typing import Any

import pytest
from textual.command import CommandPalette
from textual.events import Key
from textual.widgets import Input, OptionList

from sot_tui.comm import registry
from sot_tui.screens import actions
from sot_tui.screens.actions import TABLE, KeyContext
from sot_tui.screens.app import SotApp
from sot_tui.screens.base_screen import BaseScreen
from sot_tui.screens.dialogs.confirm import ConfirmDialog
from sot_tui.screens.dialogs.details import AgentDetailsDialog
from sot_tui.screens.dialogs.hand_over import HandOverDialog
from sot_tui.screens.dialogs.help import HelpScreen
from sot_tui.screens.dialogs.name_and_note import NameAndNoteDialog
from sot_tui.screens.dialogs.own_words import TextAnswerDialog
from sot_tui.screens.dialogs.recover import LockRecoveryDialog
from sot_tui.screens.dialogs.theme import ThemePicker
from sot_tui.screens.events import EventsScreen
from sot_tui.screens.list.agent_actions import AgentActions
from sot_tui.screens.list.list_actions import ListActions
from sot_tui.screens.list.main_layout import AgentListScreenLayout
from sot_tui.screens.list.nav import AgentListScreen
from sot_tui.screens.list.opening import OpeningActions
from sot_tui.screens.list.pane_actions import PaneActions
from sot_tui.screens.list.replying import ReplyActions
from sot_tui.screens.locks import LocksScreen
from sot_tui.screens.mail.compose import ComposeScreen
from sot_tui.screens.mail.screen import MessagesScreen
from sot_tui.screens.mail.unsent import AgentPicker, DraftsScreen
from sot_tui.screens.prompts.queue_dialog import PromptQueueDialog
from sot_tui.screens.reviews.comment_actions import CommentActions
from sot_tui.screens.reviews.decisions import TaskDecisions
from sot_tui.screens.reviews.navigation import DiffNavigation
from sot_tui.screens.reviews.reloading import DiffReloader
from sot_tui.screens.reviews.screen import ChangesScreen
from sot_tui.screens.terminals.remote_row import RemoteTerminalScreen
from sot_tui.screens.terminals.wall import TerminalGridScreen
from tests.support.screens.real_engine import OpenDashboard, dashboard, joined_dashboard, put_entries
from tests.support.screens.scenes import MANY_AGENTS, open_scene

WORKING: dict[str, object] = {"state": "working", "floor": "user", "note": "n", "summary": "n"}
SCREENS: dict[KeyContext, type[BaseScreen[Any]]] = {
    KeyContext.AGENTS: AgentListScreen,
    KeyContext.CHANGES: ChangesScreen,
    KeyContext.MESSAGES: MessagesScreen,
    KeyContext.COMPOSE: ComposeScreen,
    KeyContext.DRAFTS: DraftsScreen,
    KeyContext.CONFIRM: ConfirmDialog,
    KeyContext.CLEAR_LOCK: LockRecoveryDialog,
    KeyContext.LOCKS: LocksScreen,
    KeyContext.EVENTS: EventsScreen,
    KeyContext.REMOTE_TERMINAL: RemoteTerminalScreen,
    KeyContext.HELP: HelpScreen,
    KeyContext.ANSWER: TextAnswerDialog,
    KeyContext.WALL: TerminalGridScreen,
    KeyContext.DETAILS: AgentDetailsDialog,
    KeyContext.RENAME: NameAndNoteDialog,
    KeyContext.ACCOUNT: HandOverDialog,
    KeyContext.HAND_OVER: HandOverDialog,
    KeyContext.QUEUE: PromptQueueDialog,
    KeyContext.PICK_AGENT: AgentPicker,
    KeyContext.THEME: ThemePicker,
}


def is_open(opened: OpenDashboard) -> bool:
    return isinstance(opened.app.screen, CommandPalette)


async def open_palette(opened: OpenDashboard, query: str = "") -> list[str]:
    """Open the palette, type, and return what it lists."""
    await opened.pilot.press("ctrl+p")
    await opened.until(lambda: is_open(opened), "the palette")
    if query:
        opened.app.screen.query_one(Input).value = query
    return await listed(opened, query)


async def listed(opened: OpenDashboard, query: str) -> list[str]:
    found = opened.app.screen.query_one(OptionList)

    def names() -> list[str]:
        return [str(found.get_option_at_index(at).prompt) for at in range(found.option_count)]

    await opened.until(lambda: any(query in name for name in names()[:1]), query)
    return names()


async def choose(opened: OpenDashboard) -> None:
    await opened.pilot.press("enter")
    await opened.until(lambda: not is_open(opened), "it is closed")


async def test_palette_lists_every_available_action_and_every_address(comm_home: Path) -> None:
    put_entries(comm_home, anna=WORKING, bob=WORKING)
    async with joined_dashboard(comm_home, (120, 60)) as opened:
        names = "\n".join(await open_palette(opened))
        for action in (
            *actions.actions_for_context(KeyContext.AGENTS),
            *actions.actions_for_context(KeyContext.EVERYWHERE),
        ):
            if not action.takes_key:
                assert f"  ({actions.format_keys(action)})\n" in names
        for handle in ("@anna", "@bob", "@operator-box"):
            assert handle in names


async def test_palette_goes_to_the_chosen_address_despite_the_filter(comm_home: Path) -> None:
    put_entries(comm_home, anna=WORKING, bob=WORKING)
    async with joined_dashboard(comm_home) as opened:
        await opened.pilot.press("slash", *"anna", "enter")
        await opened.until(lambda: list(opened.lines.line_keys) == ["anna"])
        await opened.pilot.press("l")
        await open_palette(opened, "@bob")
        await choose(opened)
        await opened.until(lambda: opened.app.screen is opened.nav, "back in the nav")
        await opened.until(lambda: opened.lines.selected_key == "bob")


async def test_palette_runs_the_chosen_action(comm_home: Path) -> None:
    put_entries(comm_home, anna=WORKING)
    async with joined_dashboard(comm_home) as opened:
        await open_palette(opened, "locks")
        await choose(opened)
        await opened.until(lambda: isinstance(opened.app.screen, LocksScreen))


async def test_palette_says_why_an_action_is_unavailable_before_and_after_it_is_chosen(comm_home: Path) -> None:
    put_entries(comm_home, anna=WORKING)
    async with joined_dashboard(comm_home) as opened:
        opened.nav.select("anna")
        await opened.pilot.pause()
        names = await open_palette(opened, "mark seen")
        assert "Not now: anna has no finished work to mark as seen" in names[0]
        await choose(opened)
        await opened.until(lambda: opened.widget_text("#message") == "anna has no finished work to mark as seen")


async def test_palette_shows_a_hostile_summary_as_inert_text(comm_home: Path) -> None:
    hostile = "[/]\x1b]2;x\x07[@click=app.quit]"
    home = put_entries(comm_home, anna={"state": "waiting", "waiting": "x", "summary": hostile})

    def change(book: registry.Registry) -> bool:
        book.entries_by_handle["bob" + hostile] = dict(book.entry("anna") or {})
        return True

    registry.update_registry(home, change, registry.RegistryLockTimeout.RULED)
    async with dashboard(comm_home) as opened:
        await opened.until(lambda: len(opened.lines.line_keys) == 2, "both agents")
        for query in ("@anna", "@bob", "app.quit", ""):
            names = "\n".join(await open_palette(opened, query))
            assert "[/]␛]2;x␇[@click=app.quit]" in names, query
            await opened.pilot.press("escape")
            await opened.until(lambda: not is_open(opened))


async def test_enter_in_a_burst_of_keys_takes_what_the_typed_letters_find_in_the_palette():
    async with open_scene(MANY_AGENTS) as opened:
        for key in ("ctrl+p", *"idle07", "enter", "ctrl+p", *"events", "enter", "slash", *"mail"):
            opened.app.post_message(Key(key, key if len(key) == 1 else None))
        await opened.until(lambda: opened.app.screen.query_one("#filter").text == "mail")
        assert isinstance(opened.app.screen, EventsScreen)
        assert opened.lines.selected_key == "row:idle07"


# -- the one table ----------------------------------------------------------------------------------------------------


@pytest.mark.parametrize(
    "action", [action for action in TABLE if action.where in SCREENS], ids=lambda a: f"{a.where.name}-{a.name}"
)
def test_every_action_in_the_table_is_implemented_by_its_screen(action: actions.UserAction) -> None:
    in_list = (AgentListScreenLayout, OpeningActions, AgentActions, PaneActions, ListActions, ReplyActions)
    groups = {
        KeyContext.AGENTS: in_list,
        KeyContext.TERMINAL: in_list,
        KeyContext.CHANGES: (CommentActions, DiffNavigation, DiffReloader, TaskDecisions),
    }
    owners = [SCREENS[action.where], *groups.get(action.where, ())]
    assert sum(callable(getattr(owner, f"action_{action.name}", None)) for owner in owners) == 1
    assert SCREENS[action.where].KEY_CONTEXT is {KeyContext.ACCOUNT: KeyContext.HAND_OVER}.get(
        action.where, action.where
    )


@pytest.mark.parametrize("action", actions.actions_for_context(KeyContext.EVERYWHERE), ids=lambda action: action.name)
def test_every_global_action_is_implemented_by_the_app(action: actions.UserAction) -> None:
    assert callable(getattr(SotApp, f"action_{action.name}"))


def test_key_means_the_same_on_every_screen() -> None:
    """A key does the same thing on every screen, though its label may differ."""
    meanings: dict[str, set[str]] = {}
    for action in TABLE:
        # Any key that a person might press closes the help; Enter in a list of locks goes into the first of them.
        closes = action.name == "back" and action.where in {KeyContext.HELP, KeyContext.DETAILS}
        keys = {"escape"} if closes else set(action.keys)
        if (action.where, action.name) == (KeyContext.WALL, "back"):
            keys.discard("w")  # what opens it closes it
        if (action.where, action.name) in {
            (KeyContext.RENAME, "next_field"),
            (KeyContext.HELP, "next_view"),
            (KeyContext.WALL, "right"),
            (KeyContext.CHANGES, "next_view"),
            (KeyContext.PICK_TARGET, "mark"),  # its filter takes the letters, so Tab ticks, as in fzf
        }:
            keys -= {"tab", "up", "down"}  # they go on to the next field or tile
        # In an answer or a prompt, Enter sends.
        sends = action.name == "send" and action.where in {
            KeyContext.ANSWER,
            KeyContext.PROMPT,
            KeyContext.EDIT_PROMPT,
        }
        keys -= {"ctrl+s"} if action.name in {"accept", "submit"} else set()  # it sends, as in every text box
        goes_in = {(KeyContext.LOCKS, "clear_lock"), (KeyContext.MACHINES, "new_agent")}
        if sends or (action.where, action.name) in goes_in:
            keys.discard("enter")
        if (action.where, action.name) == (KeyContext.CLEAR_LOCK, "confirm"):
            keys.discard("ctrl+r")  # what opens it confirms it
        if action.name in {"confirm", "back"}:
            keys -= {"y", "n"}  # yes and no in a confirmation
        if action.name == "back" and action.where in {KeyContext.QUEUE, KeyContext.MERGE_QUEUE, KeyContext.MACHINES}:
            keys.discard("q")  # quits the dialog, which covers the dashboard
        if action.name == "accept_task":
            keys.discard("a")  # the review has nothing to run again
        if action.name == "confirm_alternative":
            keys.discard("A")  # labels a confirmation's third button, as y and n do the other two
        if action.where is KeyContext.PLAN and action.label:
            keys -= {action.label[0], action.name[0]}  # a choice in a dialog, by the first letter of its label or name
        for key in keys:
            meanings.setdefault(key, set()).add(_meaning(action))
    assert {key: names for key, names in meanings.items() if len(names) > 1} == {}


def _meaning(action: actions.UserAction) -> str:
    """Return what an action is about, as a person would say it of its key."""
    about = {
        "messages": "go in", "open_message": "go in", "open_draft": "go in", "lock": "locks", "search": "narrow",
        "filter": "narrow", "help": "help", "reload": "again",
        "suggestion_up": "up", "suggestion_down": "down",
        "pane_left": "beside", "pane_right": "beside",
        "previous_button": "beside", "next_button": "beside",
        "previous_match": "up", "next_match": "down", "start": "send",
        "confirm": "send", "press_button": "go in", "method": "merge",
        "background": "snooze", "next_unread": "next_waiting", "accept": "go in", "open": "go in",
        "type": "go in",
        "to_terminal": "beside", "to_list": "beside", "left": "beside", "right": "beside", "copy_text": "copy",
        "comment": "compose", "fold": "go in", "to_files": "beside", "to_diff": "beside",
        "resume": "go in", "edit": "go in", "pause": "snooze", "threads": "conversation",
        "switch_view": "conversation", "undo": "undo", "add": "new_agent", "reconnect": "again", "remove": "end",
        "next_machine": "machines", "delete": "end", "discard": "end",
    }  # fmt: skip
    return about.get(action.name, action.name)


@pytest.mark.parametrize(
    "where",
    [
        KeyContext.AGENTS,
        pytest.param(KeyContext.LOCKS, marks=pytest.mark.stress),
        pytest.param(KeyContext.EVENTS, marks=pytest.mark.stress),
    ],
)
async def test_help_shows_only_the_keys_of_the_current_screen(comm_home: Path, where: KeyContext) -> None:
    put_entries(comm_home, anna=WORKING)
    async with joined_dashboard(comm_home, (120, 140)) as opened:
        if where is not KeyContext.AGENTS:
            await opened.pilot.press("l" if where is KeyContext.LOCKS else "e")
        await opened.pilot.press("question_mark")
        await opened.until(lambda: isinstance(opened.app.screen, HelpScreen))
        await opened.pilot.press("tab")
        text = " ".join(opened.screen_text().replace("│", " ").split())
        assert f"Keys {where.value}" in text
        for action in (*actions.actions_for_context(where), *actions.actions_for_context(KeyContext.EVERYWHERE)):
            assert action.help in text
        for other in TABLE:
            if other.where in SCREENS and other.where not in {where, KeyContext.HELP}:
                general = (
                    *actions.actions_for_context(KeyContext.LISTS),
                    *actions.actions_for_context(KeyContext.EVERYWHERE),
                )
                mine = {action.help for action in (*actions.actions_for_context(where), *general)}
                assert any(other.help in one for one in mine) or other.help not in text, other


@pytest.mark.parametrize(
    "width", [50, pytest.param(80, marks=pytest.mark.stress), 120, pytest.param(200, marks=pytest.mark.stress)]
)
async def test_narrow_key_line_drops_the_least_important_keys(comm_home: Path, width: int) -> None:
    put_entries(comm_home, anna=WORKING)
    async with joined_dashboard(comm_home, (width, 30)) as opened:
        told = opened.widget_text("#keys").split("  ")
        await opened.pilot.pause()
        can = [
            action
            for action in actions.actions_for_context(KeyContext.AGENTS)
            if action.label and opened.nav.should_show_key_hint(action.name)
        ]
        first = opened.nav.list_most_useful_actions()
        can.sort(key=lambda action: first.index(action.name) if action.name in first else len(first))
        named = [f"{actions.format_key(action.keys[0])} {opened.nav.get_key_hint_label(action)}" for action in can]
        general = [
            f"{actions.format_key(a.keys[0])} {a.label}"
            for a in actions.actions_for_context(KeyContext.EVERYWHERE)
            if a.label
        ]
        assert told[-len(general) :] == general
        shown = told[: -len(general)]
        assert sorted(shown) == sorted(named[: len(shown)])
        assert shown
        assert len("  ".join(told)) <= width - 2
