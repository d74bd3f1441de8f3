"""The table of places: every screen that another one opens, by its name.

No screen imports the one that it opens, so there is no circle, and the first frame waits for none of them.
"""

from __future__ import annotations

from importlib import import_module
from typing import TYPE_CHECKING, Any

if TYPE_CHECKING:
    from collections.abc import Callable

    from textual.screen import Screen

PLACES = {
    "wall": ("terminal.wall", "WallScreen"),
    "remote row": ("terminal.remote_row", "RemoteRowScreen"),
    "changes": ("changes.screen", "ChangesScreen"),
    "mail": ("messages.mail", "MailScreen"),
    "search": ("messages.mail_search", "SearchScreen"),
    "threads": ("messages.mail_search", "ThreadsScreen"),
    "sent": ("messages.mail_search", "SentScreen"),
    "unsent": ("messages.unsent", "UnsentScreen"),
    "write": ("messages.compose", "anew"),
    "write to": ("messages.compose", "write_to"),
    "write to all": ("messages.compose", "to_all"),
    "write to several": ("messages.compose", "to_several"),
    "reply": ("messages.compose", "reply"),
    "answer": ("messages.compose", "answer"),
    "draft": ("messages.compose", "ComposeScreen"),
    "queue": ("prompts.queue_dialog", "QueueDialog"),
    "pick agent": ("prompts.agent_picker", "AgentPicker"),
    "confirm": ("dialogs.confirm", "Confirm"),
    "new row": ("dialogs.spawn", "SpawnScreen"),
    "merge": ("dialogs.merge", "MergeDialog"),
    "whole dialog": ("dialogs.whole_dialog", "WholeDialog"),
    "own words": ("dialogs.own_words", "OwnWords"),
    "recover": ("dialogs.recover", "RecoverDialog"),
    "details": ("dialogs.details", "Details"),
    "name and note": ("dialogs.name_and_note", "NameAndNote"),
    "account": ("dialogs.account", "AccountPicker"),
    "theme": ("dialogs.theme", "ThemePicker"),
    "palette": ("dialogs.palette", "Palette"),
    "help": ("dialogs.help", "HelpScreen"),
    "conversations": ("history.conversations", "ConversationsScreen"),
    "finished": ("history.finished", "FinishedScreen"),
    "locks": ("locks", "LocksScreen"),
    "events": ("events", "EventsScreen"),
}
"""The module of each below `screens`, and what makes it there. A style sheet of the module's name is read with it."""


def load(name: str) -> Callable[..., Screen[Any]]:
    """Return what makes a place."""
    module, maker = PLACES[name]
    found: Callable[..., Screen[Any]] = getattr(import_module(f"sot_tui.screens.{module}"), maker)
    return found


def make(name: str, *given: object, **named: object) -> Screen[Any]:
    """Return a place, ready to be pushed; each takes the desk first."""
    return load(name)(*given, **named)
