"""Routes each key before any screen sees it.

While the user types into a terminal, every key except the dashboard's own goes to the agent. Keys wait while a screen
or a terminal is being opened.
"""

from __future__ import annotations

from typing import TYPE_CHECKING

from sot_tui.base.light_typing import NamedTuple
from sot_tui.engine.client import Key
from sot_tui.screens.base_screen import OPENING, Place
from sot_tui.screens.list import terminal_focus
from sot_tui.screens.terminal import own_keys

if TYPE_CHECKING:
    from sot_tui.screens.list.cockpit import Cockpit
    from sot_tui.screens.list.terminal_focus import Origin, TerminalFocus


class _Exit(NamedTuple):
    """Records how the user left a terminal. Pressing the same key again at once goes back and sends it to the agent."""

    key: Key
    at: float
    agent: str
    full_screen: bool
    origin: Origin


class KeyRouter:
    """Sends a key to the focused terminal, acts on it, drops it, or leaves it to the screen."""

    def __init__(self, screen: Place[None], focus: TerminalFocus, cockpit: Cockpit) -> None:
        self._screen, self._desk, self._focus = screen, screen.desk, focus
        self._cockpit, self._view = cockpit, cockpit.pane.view
        self._exit: _Exit | None = None
        self._overdue: set[object] = set()

    def blockers(self) -> set[object]:
        """Return the tasks that the next key waits for: an opening screen or terminal, or unsent terminal input."""
        view = self._view
        waits = (self._focus.agent and view.is_opening) or (view.is_sending and not view.typing)
        return self._opening() | ({view.id} if waits else set())

    def _opening(self) -> set[object]:
        app = self._screen.app
        running: set[object] = {worker for worker in app.workers if worker.group == OPENING and not worker.is_finished}
        return running.difference(*(screen.askers for screen in app.screen_stack if isinstance(screen, Place)))

    def clicked(self) -> None:
        """Record a click, so that the keys before and after it do not count as a double press."""
        self._exit = None

    def route(self, key: Key | str | None) -> bool:
        """Handle a key or pasted text, and return whether it is consumed."""
        desk, focus, at = self._desk, self._focus, self._desk.typed_at
        reserved_key = None if isinstance(key, str) else desk.keys.meant(key)
        last, self._exit = self._exit, None
        overdue, self._overdue = self._overdue, self._opening()
        if self._overdue - overdue and not (reserved_key or focus.is_typing or key == Key("escape")):
            focus.drop_typing()  # these keys timed out waiting for the screen that they were meant for
            desk.refuse("This is taking a while, so what you typed ahead was ignored")
        if reserved_key and reserved_key == desk.keys.next_need_key:
            focus.go_to_next_need()
        elif (
            reserved_key
            and last
            and reserved_key == last.key
            and at - last.at <= own_keys.AGAIN_SECS
            and desk.line(last.agent)
        ):
            focus.go_to(last.agent)
            focus.enter(full_screen=last.full_screen, origin=last.origin)
            self._view.type(reserved_key)
        elif reserved_key and focus.agent and self._screen.is_active:
            if focus.is_typing:
                self._exit = _Exit(reserved_key, at, focus.agent, self._cockpit.full_screen, focus.origin)
            focus.leave()
        elif focus.is_typing:
            if key is not None:
                self._view.type(key)
        elif at < focus.ignores_keys_until:
            focus.ignores_keys_until = (
                0.0 if reserved_key else max(focus.ignores_keys_until, at + terminal_focus.PAUSE_SECS)
            )
        else:
            return False
        return True
