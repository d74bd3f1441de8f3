"""The main screen: the agent list, and the pane beside it.

It passes Textual's events and the keys' actions to the objects that it owns. An unreadable registry is shown as a
banner above the last good list, never as an empty list. Other screens are imported late, to keep the first frame fast.
"""

from __future__ import annotations

from typing import TYPE_CHECKING

from textual import on, work
from textual.containers import Vertical
from textual.content import Content
from textual.events import DescendantFocus, Key, TextSelected

from sot_tui.engine.client import Outcome, SetAside, SetAway
from sot_tui.fleet import state as rules
from sot_tui.fleet.prompts import target_of
from sot_tui.fleet.values import State
from sot_tui.screens import show
from sot_tui.screens.actions import Where
from sot_tui.screens.base_screen import OPENING, Place
from sot_tui.screens.list import jumping, replying, wording
from sot_tui.screens.list.agent_list import AgentList
from sot_tui.screens.list.answering import Answerer
from sot_tui.screens.list.availability import Availability
from sot_tui.screens.list.cockpit import Cockpit
from sot_tui.screens.list.key_router import KeyRouter
from sot_tui.screens.list.seen import SeenMarks
from sot_tui.screens.list.selection import Selection
from sot_tui.screens.list.terminal_focus import TerminalFocus
from sot_tui.screens.prompts.bar import PromptBar
from sot_tui.screens.prompts.recipients import find_line
from sot_tui.screens.requests.questions import SUBMIT_KEY
from sot_tui.screens.terminal import own_keys
from sot_tui.screens.terminal.pane import Pane
from sot_tui.screens.terminal.view import TerminalView
from sot_tui.screens.widgets.filter import FilterLine
from sot_tui.screens.widgets.lines import Lines
from sot_tui.screens.widgets.status_lines import GAP, KeyLine, LockBanner, MessageLine, key_words

if TYPE_CHECKING:
    from textual.app import ComposeResult

    from sot_tui.agents.sessions.session import Session
    from sot_tui.fleet.glance import Line
    from sot_tui.screens.actions import Action
    from sot_tui.screens.desk import Desk
    from sot_tui.screens.messages.drafts import Draft


class NavScreen(Place[None]):
    """The screen at the bottom of the stack. Its actions are described in `actions.TABLE`."""

    WHERE = Where.NAV
    OFFERS = BLANK = True
    AUTO_FOCUS = "#fleet"

    def __init__(self, desk: Desk) -> None:
        super().__init__(desk)
        self.selection = Selection(desk, on_move=self._show_pane, in_use=self._line_in_use)
        self.pane, self.prompt_bar = Pane(desk), PromptBar(desk, self._prompt_box_toggled)
        self._cockpit = Cockpit(self, self.selection, self.pane, self.prompt_bar)
        self._seen = SeenMarks(self)
        self.terminal = TerminalFocus(self, self.selection, self._cockpit, self._seen, self._show_pane)
        self.router = KeyRouter(self, self.terminal, self._cockpit)
        self.answerer = Answerer(self, self.selection, self.pane, self._is_typing)
        self._availability = Availability(desk, self.selection, self.pane, self._seen, self.answerer)
        self.select, self.go_to = self.selection.select, self.terminal.go_to
        self.terminal_size = self._cockpit.terminal_size
        desk.on_answered, desk.on_open_prompt = self.answerer.advance, self._go_to_prompt

    def compose(self) -> ComposeResult:
        with Vertical(id="banners"):
            yield show.Words(id="stance-banner", classes="banner")
            yield show.Words(id="registry-banner", classes="banner")
            yield LockBanner(self.desk)
        yield self.selection.filter
        yield self._cockpit.compose()
        yield MessageLine(self.desk)
        yield KeyLine(Where.NAV)

    # -- state -------------------------------------------------------------------------------------------------------

    @property
    def selected(self) -> Line | None:
        return self.selection.line

    @property
    def takes_keys(self) -> bool:
        return self.terminal.is_typing

    @property
    def where(self) -> Where:
        return Where.ROW if self.terminal.agent else Where.NAV

    @property
    def is_current(self) -> bool:
        """Whether the screen is visible. Textual also reports this below an opaque screen, and would repaint it."""
        return super().is_current and all(screen.is_modal for screen in self.app.screen_stack[1:])

    def has_list(self) -> bool:
        return not self.terminal.agent and not self.prompt_bar.draft

    def typing(self) -> Where | None:
        if self.prompt_bar.draft:
            return Where.PROMPT
        return Where.HITS if self.focused is self.pane.searched else super().typing()

    def _is_typing(self) -> bool:
        return self.terminal.is_typing or self.prompt_bar.draft is not None

    def _line_in_use(self) -> Line | None:
        return None if self.has_list() else self.prompt_bar.line or self.selection.line

    # -- drawing -----------------------------------------------------------------------------------------------------

    def time_passed(self) -> None:
        if self not in self.app.screen_stack or not self.pane.is_attached:
            return
        fleet, now = self.desk.fleet, self.desk.now()
        for name, text in (("stance", wording.stance(fleet)), ("registry", wording.registry_trouble(fleet, now))):
            self.piece(f"{name}-banner", show.Words).display = bool(text)
            self.put(f"{name}-banner", text)
        self.selection.refresh()
        self._show_pane()

    def fleet_changed(self) -> None:
        self.time_passed()

    on_mount = on_resize = on_screen_resume = on_screen_suspend = fleet_changed

    def _show_pane(self) -> None:
        self._cockpit.full_screen |= bool(self.terminal.agent) and not self._cockpit.shape.roomy
        self._cockpit.refresh()
        self.piece("message", show.Words).set_class(self.pane.view.typing, "one-line")
        self.terminal.pane_updated()
        self.answerer.pane_updated()

    def tells_push(self, words: str, *, good: bool) -> bool:
        """Use the message line while a toast would hide a question or the user's typing."""
        would_hide = self.pane.asked.in_sight or self._is_typing()
        if would_hide:
            self.desk.say(Outcome(good, words))
        return would_hide

    # -- the key line and the help -----------------------------------------------------------------------------------

    def why_not(self, name: str) -> str:
        return super().why_not(name) or self._availability.why_not(name)

    def offers(self, name: str) -> bool:
        return self._availability.is_suggested(name) and super().offers(name)

    def label_of(self, action: Action) -> str:
        return self._availability.label(action)

    def leading_keys(self) -> list[tuple[Content, str]]:
        return self.answerer.key_hints()

    def show_keys(self) -> None:
        """While keys go to an agent, show only the keys that return to the dashboard."""
        if not self.pane.view.typing or not self.is_open:
            super().show_keys()
            return
        keys = " or ".join(map(own_keys.spoken, self.desk.keys.leaving)) or "click here:"
        back = key_words(keys, f"back to the {'wall' if self.terminal.origin.wall else 'list'}")
        rest = Content.styled(f"every other key goes to the {rules.kind_of(self.pane.view.row)}", "$faint")
        fits = back.cell_length + rest.cell_length + 4 <= self.app.size.width
        self.piece("keys", KeyLine).show((), [(back, "screen.leave"), GAP, *[(rest, ""), GAP] * fits])

    def shows_handles(self) -> bool:
        return True

    def signs(self) -> tuple[tuple[str, str], ...]:
        return (("┃", "The whole question is visible: the numbers answer it."), ("+", "Marked."), ("*", "Pinned."))

    # -- events ------------------------------------------------------------------------------------------------------

    def on_key(self) -> None:
        if self.selection.key not in {None, self.desk.fleet.operator}:
            self.selection.stop_following_top()

    on_mouse_scroll_down = on_key

    def on_mouse_down(self) -> None:
        self.router.clicked()
        self.on_key()

    @on(FilterLine.Changed)
    def _filter_changed(self) -> None:
        self.time_passed()
        self.selection.select_exact_match()

    @on(Lines.Moved, "#fleet")
    def _cursor_moved(self) -> None:
        self.selection.cursor_moved()

    @on(Lines.Clicked, "#fleet")
    def _line_clicked(self, event: Lines.Clicked) -> None:
        """A click marks finished work as seen. Moving by keys does not."""
        self._seen.mark(self.desk.line(event.key))

    @on(Lines.Opened, "#fleet")
    async def _line_opened(self, event: Lines.Opened) -> None:
        self.select(event.key)
        await self.action_act("open")

    @on(AgentList.Counted)
    def _count_clicked(self, event: AgentList.Counted) -> None:
        self.show_counted(event.section.name.lower())

    def show_counted(self, what: str) -> None:
        """Show the items behind a count: the user's messages, the drafts, or one section of the list."""
        self.go_to("")
        if what == "messages":
            self._open_mail(self.desk.fleet.operator)
        elif what == "unsent":
            self.action_unsent()
        else:
            self.selection.filter.toggle(f"is:{what}")

    @on(DescendantFocus)
    def _focus_moved(self, event: DescendantFocus) -> None:
        """A click outside the prompt box closes it, and one outside the pane leaves the terminal."""
        if event.widget is self.focused and self.prompt_bar not in event.widget.ancestors:
            self.prompt_bar.act("back")
        if event.widget is self.focused and self.pane not in event.widget.ancestors:
            self.terminal.to_list()

    def _prompt_box_toggled(self) -> None:
        if not self.prompt_bar.draft and (self.focused is None or self.prompt_bar in self.focused.ancestors):
            self.set_focus(self.selection.lines)
        self.time_passed()
        self.said()

    @on(Pane.Changed)
    def _keep_question_in_sight(self) -> None:
        if self.pane.asked.in_sight:
            self.app.clear_notifications()

    @on(Pane.Changed)
    @on(TerminalView.Resized)
    def _pane_changed(self) -> None:
        if self.is_open:
            self._show_pane()
            self.show_keys()

    @on(TerminalView.Clicked)
    def _terminal_clicked(self) -> None:
        if not self.pane.view.typing:
            self.terminal.enter()

    @on(TerminalView.Refused)
    def _terminal_refused(self, event: TerminalView.Refused) -> None:
        self.desk.refuse(event.why)

    @on(TerminalView.Marked)
    def _terminal_text_selected(self, event: TerminalView.Marked) -> None:
        self._copy(event.text)

    @on(TextSelected)
    def _conversation_text_selected(self) -> None:
        if text := self.pane.conversation.selected_text:
            self._copy(text)

    def _copy(self, text: str) -> None:
        self.app.copy_to_clipboard(text)
        self.desk.tell(show.copied(show.counted(len(text), "character")))

    # -- actions: terminal and conversation --------------------------------------------------------------------------

    def action_open(self, *, types: bool = True) -> None:
        from sot_tui.screens.terminal.remote_row import RemoteRowScreen

        fleet, line = self.desk.fleet, self.selection.require()
        if rules.is_row_elsewhere(fleet, line.one):
            self.app.push_screen(RemoteRowScreen(self.desk, line.one.handle))
        elif rules.row_of(fleet, line.one) or not types:
            self.terminal.enter(types=types)
        elif session := self.selection.outside_session:
            self._jump(line, session)
        elif not line.one.label:
            self.action_open_mail()

    def action_look(self) -> None:
        self.action_open(types=False)

    action_type, action_to_terminal = action_open, action_look

    @work(group="jump", exit_on_error=False)
    async def _jump(self, line: Line, session: Session) -> None:
        if line.state is State.ENDED:
            self.desk.refuse(f"{line.name} has ended. Press h to resume its conversation")
        elif not jumping.can_jump(self.app, session):
            if not self.pane.display and self.pane.shows_conversation:
                self.terminal.enter()
            self.desk.tell(jumping.directions(line.name, session))
        elif (outcome := await jumping.jump(self.app, line.name, session)).good:
            self._seen.mark(line, explicit=False)
        else:
            self.desk.say(outcome)

    def action_leave(self) -> None:
        self.terminal.leave()

    def action_to_list(self) -> None:
        self.terminal.to_list()

    def action_zoom(self) -> None:
        self.terminal.toggle_full_screen()

    def action_wall(self) -> None:
        self.terminal.open_wall()

    def action_switch_view(self) -> None:
        """Toggle between terminal and conversation. For an agent in another terminal, focus its conversation."""
        is_outside = self.selection.outside_session is not None
        if not is_outside:
            self.pane.switch_view(to_conversation=not (self.pane.shows_conversation and self.pane.display))
        if is_outside or not self.pane.display:
            self.terminal.enter(types=False)
        self._show_pane()
        self.show_keys()

    def action_tool_calls(self) -> None:
        self.pane.conversation.toggle_tool_calls()

    def action_search(self) -> None:
        self.pane.open_search()

    def action_copy_text(self) -> None:
        """Copy from the focused terminal or conversation. Textual also runs an action of this name for Ctrl+C."""
        if not self.terminal.agent:
            super().action_copy_text()
        elif self.pane.shows_conversation:
            self._copy(self.pane.conversation.text_to_copy)
        else:
            self._copy(self.pane.view.marked or self.pane.view.written)

    def action_typed(self, name: str) -> None:
        if self.typing() is Where.PROMPT:
            self.prompt_bar.act(name)
        elif self.typing() is Where.HITS:
            self.pane.search_key({"further_up": "up", "further_down": "down", "back": "escape"}[name])
        else:
            super().action_typed(name)

    # -- actions: the list -------------------------------------------------------------------------------------------

    def action_next_need(self) -> None:
        self.go_to(self.selection.next_need(shown_only=True))

    def action_filter(self) -> None:
        self.selection.filter.open()
        self.time_passed()

    def action_back(self) -> None:
        if self.pane.is_scrolled:
            self.pane.go_to_end()
        elif not self.has_list():
            self.terminal.leave()
        else:
            self.selection.clear_filter_or_marks()

    def action_mark(self) -> None:
        self.selection.toggle_mark()

    def action_pin(self) -> None:
        line = self.selection.require()
        self.selection.lines.let_go()
        self.desk.mark(self.selection.identity, pinned=not line.mark.pinned)
        self.desk.tell(f"{'Unpinned' if line.mark.pinned else 'Pinned'} {line.name}")

    def action_clear_done(self) -> None:
        self._seen.mark(self.selection.require())

    def action_unclear(self) -> None:
        identity = self._seen.undo()
        self.selection.lines.let_go()
        self.go_to(identity)
        self.desk.tell(f"Marked {self.selection.require().name} as not seen")

    def action_copy(self) -> None:
        handle = self.selection.require().one.handle
        self.app.copy_to_clipboard(handle)
        self.desk.tell(show.copied(handle))

    # -- actions: commands to agents ---------------------------------------------------------------------------------

    def action_answer(self, key: str) -> None:
        self.answerer.answer(key)

    async def key_enter(self, event: Key) -> None:
        """Submit ticked options. Only the key does this, not a double click or the palette's "open"."""
        if self.focused is self.selection.lines and self.answerer.has_ticks:
            event.stop()
            await self.action_act("answer", SUBMIT_KEY)

    async def action_reply(self) -> None:
        takes_words = bool(self.answerer.words_label)
        if recipients := replying.prompt_recipients(self.desk, self.selection, takes_words=takes_words):
            self.selection.stop_following_top()
            self.prompt_bar.act("back")
            self.terminal.to_list()
            await self.prompt_bar.open(self.desk.drafts.open_prompt(recipients))
        elif takes_words and not self.selection.marked:
            self.answerer.answer_in_words()
        else:
            self.app.push_screen(replying.message_dialog(self.desk, self.selection))

    @work(group=OPENING, exit_on_error=False)
    async def _go_to_prompt(self, draft: Draft) -> None:
        line = find_line(self.desk, draft.left[0])
        self.go_to(line.one.handle if line else "")
        await self.prompt_bar.open(draft)

    @work(group="aside", exit_on_error=False)
    async def action_aside(self) -> None:
        line = self.selection.require()
        snooze = not rules.is_set_aside(self.desk.fleet, line.one)
        success = f"Snoozed {line.name} until something changes" if snooze else f"{line.name} needs you again"
        self.desk.report(await self.desk.client.do(SetAside(line.one.handle, snooze)), success)

    @work(group="away", exit_on_error=False)
    async def action_away(self) -> None:
        self.desk.say(await self.desk.client.do(SetAway(not self.desk.fleet.away)))

    @work(group="new", exit_on_error=False)
    async def action_new(self) -> None:
        from sot_tui.screens.list import lifecycle

        self.terminal.to_list()
        await lifecycle.start_agent(self, self.selection, self.terminal_size())

    @work(group=OPENING, exit_on_error=False)
    async def action_shell(self) -> None:
        from sot_tui.screens.list import lifecycle

        await lifecycle.open_shell(self.desk, self.selection, self.terminal, self.terminal_size())

    @work(group="leave", exit_on_error=False)
    async def action_end(self) -> None:
        from sot_tui.screens.list import lifecycle

        await lifecycle.end(self, self.selection.require())

    @work(group=OPENING, exit_on_error=False)
    async def action_run_again(self) -> None:
        from sot_tui.screens.list import lifecycle

        await lifecycle.run_again(self, self.selection.require(), self.terminal_size)

    def action_go_on(self) -> None:
        from sot_tui.screens.list import limits

        line, identity = self.selection.line, self.selection.identity
        self.start_worker(lambda: limits.continue_agents(self, line, identity))

    @work(group=OPENING, exit_on_error=False)
    async def action_account(self) -> None:
        from sot_tui.screens.list import limits

        await limits.change_account(self, self.selection.require(), self.selection.identity)

    # -- actions: other screens --------------------------------------------------------------------------------------

    def action_open_mail(self) -> None:
        self._seen.mark(self.selection.require(), explicit=False)
        self._open_mail(self.selection.require().one.handle)

    def _open_mail(self, handle: str) -> None:
        from sot_tui.screens.messages.mail import MailScreen

        self.app.push_screen(MailScreen(self.desk, handle))

    def action_changes(self) -> None:
        from sot_tui.screens.changes.screen import ChangesScreen

        line = self.selection.require()
        self._seen.mark(line, explicit=False)
        self.app.push_screen(ChangesScreen(self.desk, self.selection.identity, line.name, line.one.root))

    def action_merge(self) -> None:
        from sot_tui.screens.dialogs.merge import MergeDialog

        self.app.push_screen(MergeDialog(self.desk, self.selection.identity))

    def action_details(self) -> None:
        from sot_tui.screens.dialogs.details import Details

        self.app.push_screen(Details(self.desk, self.selection.identity))

    def action_rename(self) -> None:
        from sot_tui.screens.dialogs.name_and_note import NameAndNote

        self.app.push_screen(NameAndNote(self.desk, self.selection.identity, self.selection.require().name))

    def action_queue(self) -> None:
        from sot_tui.screens.prompts.queue_dialog import QueueDialog

        line = self.selection.require()
        self.app.push_screen(QueueDialog(self.desk, target_of(self.desk.fleet, line.one), line.name))

    def action_locks(self) -> None:
        from sot_tui.screens.locks import LocksScreen

        self.app.push_screen(LocksScreen(self.desk))

    def action_events(self) -> None:
        from sot_tui.screens.events import EventsScreen

        self.app.push_screen(EventsScreen(self.desk))

    def action_conversations(self) -> None:
        self.desk.open.history(self.terminal_size(), self.go_to, finished=False)

    def action_finished(self) -> None:
        self.desk.open.history(self.terminal_size(), self.go_to, finished=True)

    def action_hooks(self) -> None:
        self._set_up(hooks=True)

    def action_pushes(self) -> None:
        self._set_up(hooks=False)

    @work(group=OPENING, exit_on_error=False)
    async def _set_up(self, *, hooks: bool) -> None:
        from sot_tui.screens.dialogs import set_up

        if self.desk.home is None:
            self.desk.refuse("Nothing can be set up from this window")
        else:
            await (set_up.hooks if hooks else set_up.pushes)(self.app, self.desk, self.desk.home)
