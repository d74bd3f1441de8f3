"""Handles `Enter` on an agent running outside the dashboard: switches to its tmux pane, or says how to reach it."""

from __future__ import annotations

import asyncio
import os
import shlex
from typing import TYPE_CHECKING

from sot_tui.engine.client import CommandOutcome
from sot_tui.session import tmux_jump

if TYPE_CHECKING:
    from textual.app import App

    from sot_tui.agents.sessions.session import Session


def explain_how_to_attach_to_session(name: str, session: Session) -> str:
    """Return a message on where a session runs, with the command to attach to it if there is one."""
    command = session.attach or (
        shlex.join(tmux_jump.build_tmux_attach_command(session)) if tmux_jump.has_pane(session) else ""
    )
    where = f"{name} runs in {session.place or session.terminal or 'another terminal'}"
    return f"{where}. To attach: {command}" if command else where


def can_jump_to_tmux_pane(app: App[None], session: Session) -> bool:
    """Return whether this window can switch to a session's tmux pane. A browser has no terminal to switch."""
    return tmux_jump.has_pane(session) and not session.attach and not session.elsewhere and not app.is_web


async def jump_to_tmux_pane(app: App[None], name: str, session: Session, *, show_way_back: bool) -> CommandOutcome:
    """Switch to a session's tmux pane. Outside tmux this attaches, and returns when the user detaches.

    With `show_way_back`, tmux displays the keys that return. It freezes the pane meanwhile, so ask for that only once.
    """
    from sot_tui.screens.messages import editor  # noqa: PLC0415  (too slow for the first frame)

    is_same_server = tmux_jump.is_in_same_tmux_server(session, os.environ)
    if os.environ.get("TMUX") and not is_same_server:  # tmux does not nest clients unless it is forced to
        return CommandOutcome(good=False, sentence=explain_how_to_attach_to_session(name, session))
    try:
        await asyncio.to_thread(tmux_jump.select_pane, session)
        hint = (
            await asyncio.to_thread(tmux_jump.build_return_hint_arguments, session, os.environ) if show_way_back else []
        )
        if is_same_server:
            await asyncio.to_thread(tmux_jump.switch_client, session, hint)
        elif await editor.suspend_dashboard_and_run_program(app, tmux_jump.build_tmux_attach_command(session) + hint):
            return CommandOutcome(good=False, sentence=explain_how_to_attach_to_session(name, session))
    except tmux_jump.TmuxError as error:
        return CommandOutcome(good=False, sentence=f"Cannot go to {name}: {error}")
    return CommandOutcome(good=True)
