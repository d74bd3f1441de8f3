"""Going into the selected terminal, to type or to look, and out again.

While a person types, every key but the dashboard's own goes to the agent and the terminal has the pane's size. Keys
wait for a terminal that is being opened. When it ends under a person's hands, the rest of what they are typing goes
nowhere: on the list those letters would be commands.
"""

from __future__ import annotations

import os
from time import monotonic
from typing import TYPE_CHECKING

from textual import on
from textual.containers import Vertical
from textual.content import Content
from textual.events import DescendantFocus, MouseDown, TextSelected

from sot_tui.engine.client import Key
from sot_tui.fleet import glance, state as rules
from sot_tui.fleet.values import Stance, State
from sot_tui.screens import places, show
from sot_tui.screens.actions import Where
from sot_tui.screens.base_screen import Dialog, Place
from sot_tui.screens.list.list_and_pane import Cockpit
from sot_tui.screens.terminal import own_keys
from sot_tui.screens.terminal.pane import Pane
from sot_tui.screens.terminal.view import TerminalView
from sot_tui.screens.widgets.status_lines import GAP, KeyLine, key_words

if TYPE_CHECKING:
    from sot_tui.screens.desk import Desk

PAUSE_SECS = 0.7
"""A pause in the typing after which a person has seen that the terminal is gone."""
OPENING = "opening"
"""The group of workers that keys wait for: each leads to another screen."""


class Entering(Cockpit):
    """The cockpit, whose pane can have the keys."""

    def __init__(self, desk: Desk) -> None:
        super().__init__(desk)
        self._entered = ""
        """The identity of the line whose terminal has the keys."""
        self._wall: list[str] = []
        """What stood on the wall that the person came from."""
        self._came_from = ""
        """The line to go back to from a shell."""
        self._left: tuple[Key, float, str, bool, list[str], str] | None = None
        """By which key and when a terminal was left, and how to get back there."""
        self._deaf_until = 0.0
        self._overdue: set[object] = set()
        self._was_done = False

    @property
    def where(self) -> Where:
        """Return whose keys work now."""
        return Where.ROW if self._entered else Where.NAV

    def has_list(self) -> bool:
        """Tell whether the list has the keys."""
        return not self._entered and not self.prompt_bar.draft

    @property
    def takes_keys(self) -> bool:
        """Tell whether keys go to an agent."""
        return self.pane.view.typing and self.is_active

    @property
    def holds_keys(self) -> set[object]:
        """Return what the next key waits for: a screen, a terminal, or the one that was left until it has got all."""
        view = self.pane.view
        waits = (self._entered and view.is_opening) or (view.is_sending and not view.typing)
        return self._opening() | ({Where.ROW} if waits else set())

    def _opening(self) -> set[object]:
        running: set[object] = {one for one in self.workers if one.group == OPENING and not one.is_finished}
        return running.difference(*(place.askers for place in self.app.screen_stack if isinstance(place, Place)))

    def take(self, what: Key | str | None) -> bool:
        """Take a key or a paste before any screen sees it, and tell whether that was all."""
        keys, at = self.desk.keys, self.desk.typed_at
        own = None if isinstance(what, str) else keys.meant(what)
        left, self._left = self._left, None
        overdue, self._overdue = self._overdue, self._opening()
        if self._overdue - overdue and not (own or self.takes_keys or what == Key("escape")):
            self.drop_typing()  # the keys have waited in vain for the screen that they were typed at
            self.desk.refuse("This is taking a while, so what you typed ahead was ignored")
        if own and own == keys.next_need_key:
            self.go_to_next_need()
        elif own and left and own == left[0] and at - left[1] <= own_keys.AGAIN_SECS and self.desk.line(left[2]):
            self.go_to(left[2])
            self.enter(whole=left[3])
            self._wall, self._came_from = left[4:]
            self.pane.view.type(own)
        elif own and self._entered and self.is_active:
            self._left = (own, at, self._entered, self._whole, self._wall, self._came_from) if self.takes_keys else None
            self.action_leave()
        elif self.takes_keys:
            if what is not None:
                self.pane.view.type(what)
        elif at < self._deaf_until:
            self._deaf_until = 0.0 if own else max(self._deaf_until, at + PAUSE_SECS)
        else:
            return False
        return True

    @on(MouseDown)
    def _clicked_in_between(self) -> None:
        self._left = None

    def drop_typing(self) -> None:
        """Let no key act until the person pauses: the terminal that they are meant for is not there."""
        self._deaf_until = monotonic() + PAUSE_SECS

    # -- in and out --------------------------------------------------------------------------------------------------

    def can_type(self) -> bool:
        """Tell whether the selected line has a terminal that this window may type into."""
        row = self.selected and rules.row_of(self.desk.fleet, self.selected.one)
        return row is not None and not rules.end_of(row) and self.desk.fleet.stance is Stance.HOST

    def enter(self, *, types: bool = True, whole: bool = False) -> None:
        """Give the keys to the selected terminal; where it cannot be typed into, to look at it."""
        view = self.pane.view
        self.prompt_bar.act("back")
        self.selection.stop_following_top()
        self._was_done = True
        self._whole = whole or self._whole or not self.shape.roomy
        self._entered = self.selection.identity
        self.viewed(self.selected, asked=False)
        view.try_again()
        self.pane.close_search()
        self.pane.add_class("entered")
        view.can_focus = self.pane.conversation.can_focus = True
        view.typing = types and self.can_type()
        self._show_pane()
        if self._entered:
            self.set_focus(self.pane.body)
        self.said()

    def _step_out(self) -> None:
        if self._entered:
            view = self.pane.view
            self._entered, self._whole, self._wall, self._came_from = "", False, [], ""
            self.pane.close_search()
            self.pane.remove_class("entered")
            view.can_focus = self.pane.conversation.can_focus = view.typing = False
            view.action_last()
            self._show_pane()
            self.set_focus(self.lines)
            self.said()

    def action_leave(self) -> None:
        """Go back to where the person came from."""
        wall, came_from = self._wall, self._came_from
        self._step_out()
        self.select(came_from)
        if wall:
            self._show_wall(wall)

    action_to_list = _step_out

    def go_to(self, key: str) -> None:
        """Close all that lies over the list, and select a line. Drafts and forms are kept."""
        for screen in self.app.screen_stack[:0:-1]:
            (screen.action_back if isinstance(screen, Dialog) else screen.dismiss)()
        self.prompt_bar.act("back")
        self._step_out()
        self.set_focus(self.lines)
        self.select(key)

    def go_to_next_need(self) -> None:
        """Go to the next who needs the person, from anywhere; with nobody, all stays as it is."""
        if key := self.selection.next_need(shown_only=False, after_this=self.is_active):
            self.go_to(key)
        else:
            self.desk.tell(glance.needs_words(0))

    def action_type(self) -> None:
        """Let every key go to the agent."""
        self.enter()

    def action_zoom(self) -> None:
        """Give the terminal the whole screen, or only its pane again."""
        whole, self._whole = not self._whole, False
        self.enter(types=self.pane.view.typing or not self._entered, whole=whole)

    def action_wall(self) -> None:
        """Show several terminals side by side."""
        self._step_out()
        self._show_wall([])

    def _show_wall(self, before: list[str]) -> None:
        def go_in(chosen: tuple[str, list[str]] | None) -> None:
            if chosen and self.desk.line(chosen[0]):
                self.select(chosen[0])
                self.enter()
                self._wall = chosen[1]

        self.app.push_screen(places.make("wall", self.desk, self.selection.identity, before), go_in)

    @on(DescendantFocus)
    def _focus_moved(self, event: DescendantFocus) -> None:
        """A click on the list or the filter takes the keys back; one outside the prompt box closes that."""
        if event.widget is self.focused and self.prompt_bar not in event.widget.ancestors:
            self.prompt_bar.act("back")
        if event.widget is self.focused and self.pane not in event.widget.ancestors:
            self._step_out()

    @on(TerminalView.Clicked)
    def _terminal_clicked(self) -> None:
        if not self.pane.view.typing:
            self.enter()

    # -- while the terminal has the keys -----------------------------------------------------------------------------

    def terminal_size(self, *, filtered: bool = False) -> tuple[int, int]:
        """Return the size of a terminal that is typed into here."""
        width, height = self.app.size
        return self.shape.terminal(width, height - 3 - filtered - self.piece("banners", Vertical).outer_size.height)

    @on(Pane.Changed)
    @on(TerminalView.Resized)
    def _terminal_changed(self) -> None:
        if self.is_open:
            self._show_pane()
            self.show_keys()

    def _show_pane(self) -> None:
        view = self.pane.view
        self._whole |= bool(self._entered) and not self.shape.roomy
        super()._show_pane()
        self.piece("message", show.Words).set_class(view.typing, "one-line")
        if not self._entered:
            return
        if self.selection.identity != self._entered or (
            view.typing and not (self.can_type() and (view.is_live or view.is_opening))
        ):
            if view.typing and not (self.selection.identity != self._entered and self.selection.by_user):
                self.drop_typing()
                silent = self.selection.identity == self._entered and self.can_type()
                self.desk.tell(
                    "That terminal does not answer. Press enter to try again" if silent else "That terminal has closed"
                )
            self.action_leave()
            return
        if self.focused in {None, view, self.pane.conversation} - {self.pane.body}:
            self.set_focus(self.pane.body)
        if view.typing:
            who = f"{self.desk.fleet.operator or 'a dashboard'} (window {os.getpid()})"
            view.claim(self.terminal_size(filtered=self._filter.display), who)
        is_done = self.selection.require().state is State.DONE
        if is_done and not self._was_done and self.is_active and self.app.app_focus:
            self.viewed(self.selected, asked=False)  # the turn was watched to its end
        self._was_done = is_done

    def show_keys(self) -> None:
        """While a person types, say only how to get back."""
        if not self.pane.view.typing or not self.is_open:
            super().show_keys()
            return
        keys = " or ".join(map(own_keys.spoken, self.desk.keys.leaving)) or "click here:"
        back = key_words(keys, f"back to the {'wall' if self._wall else 'list'}")
        rest = Content.styled(f"every other key goes to the {rules.kind_of(self.pane.view.row)}", "$faint")
        fits = back.cell_length + rest.cell_length + 4 <= self.app.size.width
        self.piece("keys", KeyLine).show((), [(back, "screen.leave"), GAP, *[(rest, ""), GAP] * fits])

    def typing(self) -> Where | None:
        """Return what is typed, when a field for words has the keys."""
        if self.prompt_bar.draft:
            return Where.PROMPT
        return Where.HITS if self.focused is self.pane.searched else super().typing()

    def action_typed(self, name: str) -> None:
        """Do by a click on the key line what a key does in a field."""
        if self.typing() is Where.PROMPT:
            self.prompt_bar.act(name)
        elif self.typing() is Where.HITS:
            self.pane.search_key({"further_up": "up", "further_down": "down", "back": "escape"}[name])
        else:
            super().action_typed(name)

    def action_search(self) -> None:
        """Search in the terminal."""
        self.pane.open_search()

    def action_copy_text(self) -> None:
        """Copy what is marked, else what is shown. Textual runs an action of this name for Ctrl+C too."""
        if self._entered and self.pane.shows_conversation:
            self._copy(self.pane.conversation.text_to_copy)
        elif self._entered:
            self._copy(self.pane.view.marked or self.pane.view.written)
        else:
            super().action_copy_text()

    @on(TerminalView.Marked)
    def _text_marked(self, event: TerminalView.Marked) -> None:
        self._copy(event.text)

    @on(TextSelected)
    def _text_selected(self) -> None:
        if text := self.pane.conversation.selected_text:
            self._copy(text)

    def _copy(self, text: str) -> None:
        self.app.copy_to_clipboard(text)
        self.desk.tell(show.copied(show.counted(len(text), "character")))

    @on(TerminalView.Refused)
    def _refused(self, event: TerminalView.Refused) -> None:
        self.desk.refuse(event.why)
