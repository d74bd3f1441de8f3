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


class UserPosition(Record):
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
    """Return whether a `UserPosition` holds all that the user has open."""
    nav = app.nav
    if not nav.is_active:
        return len(app.screen_stack) == 2 and _is_in_grid(app)
    text_field = nav.get_text_field_key_context()
    return text_field in {None, KeyContext.PROMPT} and not nav.answerer.has_ticked_options


def _is_in_grid(app: SotApp) -> bool:
    return app.nav.terminal.context_of_list_or_grid is KeyContext.WALL


def record_position(app: SotApp) -> UserPosition:
    nav = app.nav
    position = UserPosition(
        agent=nav.selection.identity,
        tiles=tuple(nav.terminal.tiles),
        marked=tuple(app.dashboard.marked),
        filter_text=nav.selection.filter.text,
        in_grid=_is_in_grid(app),
    )
    if nav.is_typing_into_agent_terminal:
        visit = nav.terminal.typing.visit
        return position.replace(agent=visit.agent, in_terminal=True, full_screen=visit.full_screen, pair=visit.pair)
    if not can_restore_screen(app) or nav.terminal.typing.is_interrupted:
        return position
    if draft := nav.prompt_bar.draft_being_edited:
        return position.replace(prompt_recipients=draft.recipients, prompt_draft=draft.id_shared_across_dashboards)
    return position.replace(in_list=nav.list_has_focus())


async def restore_position(app: SotApp, position: UserPosition) -> None:
    """Go back to a position. If keys would then mean something else than before, they are held until the user looks."""
    with suppress(TimeoutError):
        async with asyncio.timeout(_LOAD_SECS):
            await app.dashboard.drafts.load_stored_drafts()
            while not _is_loaded(app, position):  # noqa: ASYNC110  (any machine's fleet may bring the agent)
                await asyncio.sleep(_POLL_SECS)
    nav = app.nav
    nav.terminal.tiles = list(position.tiles)
    app.dashboard.marked.update(position.marked)
    if position.filter_text:
        nav.selection.filter.toggle_filter_text(position.filter_text)
    nav.go_to(position.agent)
    if not _is_loaded(app, position):
        nav.terminal.typing.interrupt(is_mid_word=True)
    elif position.in_terminal:
        nav.terminal.return_to_visit(
            TerminalVisit(position.agent, position.full_screen, position.pair, position.in_grid)
        )
    elif position.prompt_recipients:
        await _reopen_prompt(app, position)
    else:
        if position.in_grid:
            nav.terminal.open_terminal_grid()
        if not position.in_list:
            nav.terminal.typing.interrupt(is_mid_word=True)


def _is_loaded(app: SotApp, position: UserPosition) -> bool:
    state = app.machine_state
    entry = state.find_agent_list_entry(position.agent)
    if position.in_terminal:
        return can_type_to(app.dashboard, entry)
    if position.prompt_recipients:
        return all(find_recipient_entry(state, recipient) for recipient in position.prompt_recipients)
    return entry is not None or not position.agent


async def _reopen_prompt(app: SotApp, position: UserPosition) -> None:
    state = app.machine_state
    entries = (find_recipient_entry(state, recipient) for recipient in position.prompt_recipients)
    draft = app.dashboard.drafts.get(position.prompt_draft) or get_prompt_draft(state, filter(None, entries))
    await app.nav.prompt_bar.open(draft)
