"""Where the user is in the dashboard, so that they are there again after a restart."""

import asyncio
from contextlib import suppress

from sot_tui.base.records import Record
from sot_tui.screens.actions import KeyContext
from sot_tui.screens.prompts.recipients import find_recipient_entry, get_prompt_draft
from sot_tui.screens.terminals.typing_session import TerminalVisit, can_type_to
lazy from sot_tui.screens.app import SotApp

_LOAD_SECS = 10.0
"""How long a restarted dashboard waits for the agent that was selected. Its machine may be unreachable."""
_POLL_SECS = 0.05


class UserPlace(Record):
    """One build writes this and the next reads it, so every field needs a default."""

    agent: str = ""
    tiles: tuple[str, ...] = ()
    """The agents of the grid."""
    marked: tuple[str, ...] = ()
    filter_text: str = ""
    in_grid: bool = False
    in_terminal: bool = False
    """Whether keys went to the agent's terminal."""
    full_screen: bool = False
    pair: tuple[str, ...] = ()
    """As in `TerminalVisit`."""
    prompt_recipients: tuple[str, ...] = ()
    """Those of the open prompt box."""
    prompt_draft: str = ""
    in_list: bool = False
    """Whether keys were commands for the list or the grid."""


def can_restore_screen(app: SotApp) -> bool:
    """Return whether a `UserPlace` holds all that the user has open."""
    nav = app.nav
    if not nav.is_active:
        return len(app.screen_stack) == 2 and _is_in_grid(app)
    text_field = nav.get_text_field_key_context()
    return text_field in {None, KeyContext.PROMPT} and not nav.answerer.has_ticked_options


def _is_in_grid(app: SotApp) -> bool:
    return app.nav.terminal.context_of_list_or_grid is KeyContext.WALL


def record_place(app: SotApp) -> UserPlace:
    nav = app.nav
    place = UserPlace(
        agent=nav.selection.identity,
        tiles=tuple(nav.terminal.tiles),
        marked=tuple(app.dashboard.marked),
        filter_text=nav.selection.filter.text,
        in_grid=_is_in_grid(app),
    )
    if nav.is_typing_into_agent_terminal:
        visit = nav.terminal.typing.visit
        return place.replace(agent=visit.agent, in_terminal=True, full_screen=visit.full_screen, pair=visit.pair)
    if not can_restore_screen(app) or nav.terminal.typing.is_interrupted:
        return place
    if draft := nav.prompt_bar.draft_being_edited:
        return place.replace(prompt_recipients=draft.recipients, prompt_draft=draft.id_shared_across_dashboards)
    return place.replace(in_list=nav.list_has_focus())


async def restore_place(app: SotApp, place: UserPlace) -> None:
    """Go back to a place. If keys would then mean something else than before, they are held until the user looks."""
    with suppress(TimeoutError):
        async with asyncio.timeout(_LOAD_SECS):
            await app.dashboard.drafts.load_stored_drafts()
            while not _is_loaded(app, place):  # noqa: ASYNC110  (any machine's fleet may bring the agent)
                await asyncio.sleep(_POLL_SECS)
    nav = app.nav
    nav.terminal.tiles = list(place.tiles)
    app.dashboard.marked.update(place.marked)
    if place.filter_text:
        nav.selection.filter.toggle_filter_text(place.filter_text)
    nav.go_to(place.agent)
    if not _is_loaded(app, place):
        nav.terminal.typing.interrupt(is_mid_word=True)
    elif place.in_terminal:
        nav.terminal.return_to_visit(TerminalVisit(place.agent, place.full_screen, place.pair, place.in_grid))
    elif place.prompt_recipients:
        await _reopen_prompt(app, place)
    else:
        if place.in_grid:
            nav.terminal.open_terminal_grid()
        if not place.in_list:
            nav.terminal.typing.interrupt(is_mid_word=True)


def _is_loaded(app: SotApp, place: UserPlace) -> bool:
    state = app.machine_state
    entry = state.find_agent_list_entry(place.agent)
    if place.in_terminal:
        return can_type_to(app.dashboard, entry)
    if place.prompt_recipients:
        return all(find_recipient_entry(state, recipient) for recipient in place.prompt_recipients)
    return entry is not None or not place.agent


async def _reopen_prompt(app: SotApp, place: UserPlace) -> None:
    state = app.machine_state
    entries = (find_recipient_entry(state, recipient) for recipient in place.prompt_recipients)
    draft = app.dashboard.drafts.get(place.prompt_draft) or get_prompt_draft(state, filter(None, entries))
    await app.nav.prompt_bar.open(draft)
