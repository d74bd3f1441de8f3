"""The messages screen: the conversations of all machines on the left, and the selected one as a page.

Search, sent mail and one agent's mail are other listings in the same list (`listings.py`).
"""

import asyncio
from collections.abc import Awaitable, Callable
from contextlib import suppress
from functools import partial

from textual import on, work
from textual.containers import Container
from textual.events import Click, Key
from textual.widgets import Input
lazy from textual.app import App, ComposeResult
lazy from textual.content import Content
lazy from textual.widget import AwaitMount

from sot_tui.comm import questions
from sot_tui.comm.threads import ThreadId, ThreadKind, identify_thread
from sot_tui.engine.client import InboxMessage, ThreadStart
from sot_tui.screens import show
from sot_tui.screens.actions import KeyContext, UserAction, key_label_for
from sot_tui.screens.answers.rows import format_answer_hints
from sot_tui.screens.base_screen import OPENING, BaseScreen
from sot_tui.screens.mail import compose, sharing
from sot_tui.screens.mail.listings import Conversations, Listing, SearchResults, SentMessages
from sot_tui.screens.mail.names import AddressBook
from sot_tui.screens.mail.reply import ReplyBox
from sot_tui.screens.mail.thread_list import SYMBOL_LEGEND, ThreadListView
from sot_tui.screens.mail.thread_pane import ThreadPane
from sot_tui.screens.mail.thread_view import ThreadView
from sot_tui.screens.mail.threads import ListedThread, find_last_exchange
from sot_tui.screens.widgets.field import TextField
from sot_tui.screens.widgets.lines import LineList
from sot_tui.screens.widgets.status_lines import KeyHintLine, StatusMessageLine, StuckLockBanner
lazy from sot_tui.screens.window_state import MachineState

_KEYS_WAIT_SECS = 2.0
"""The longest that keys wait for a page, on which they are meant to act."""
_NEEDS_MESSAGE = frozenset({"open_message", "pane_right", "reply", "copy", "open_editor"})


class MessagesScreen(BaseScreen[None]):
    """Opens at the user's unread mail, or else at the last exchange of the address `agent` on `machine_state`.

    With `only_agent`, it lists that agent's conversations alone.
    """

    KEY_CONTEXT = KeyContext.MESSAGES
    HIDES_UNAVAILABLE_KEYS = True
    AUTO_FOCUS = "#threads"

    def __init__(self, machine_state: MachineState, agent: str = "", *, only_agent: bool = False) -> None:
        super().__init__(machine_state)
        self._agent = "" if agent == machine_state.fleet.operator else agent
        self._books: dict[MachineState, AddressBook] = {}
        self.pane = ThreadPane(self._get_book)
        self.thread_list = ThreadListView(self._get_book, self.pane.view)
        self._search_field = TextField(
            id="search-words", placeholder="words · from:address · to:address", compact=True, max_length=200
        )
        self._search_field.intercepted_keys = frozenset({"enter", "down"})
        self._search_field.key_handler = self._leave_search_field
        self._conversations = (
            self._list_agents_mail() if only_agent and self._agent else Conversations(self.dashboard.listed_machines)
        )
        """The listing to which a search or the sent mail leads back."""
        self.listing: Listing = self._conversations
        self._is_outdated: dict[MachineState, asyncio.Event] = {}
        self._loaded_mail: dict[MachineState, object] = {}
        self._has_listed = asyncio.Event()
        self._find_wanted: Callable[[], ListedThread | None] | None = self._find_opening_thread
        """Finds the entry to select, which may not be listed yet."""

    def compose(self) -> ComposeResult:
        yield show.SanitizedTextWidget(id="mail-title")
        yield StuckLockBanner(self.machine_state)
        yield self._search_field
        yield show.SanitizedTextWidget(id="mail-problems")
        yield Container(self.thread_list, self.pane, id="conversations")
        yield StatusMessageLine(self.machine_state)
        yield KeyHintLine(KeyContext.MESSAGES)

    def on_mount(self) -> None:
        self._switch_to(self.listing)

    def _get_book(self, machine: MachineState) -> AddressBook:
        if machine not in self._books:
            self._books[machine] = AddressBook(machine)
        return self._books[machine]

    @property
    def _agent_name(self) -> str:
        return self._get_book(self.machine_state).look_up(self._agent).name

    def _list_agents_mail(self) -> Conversations:
        # On another machine that has this address too, it may be another agent's.
        machines = [
            machine
            for machine in self.dashboard.listed_machines
            if machine is self.machine_state or self._agent not in machine.fleet.registry_entries
        ]
        return Conversations(machines, f"Messages of {self._agent_name}", party=self._agent)

    # -- loading -------------------------------------------------------------------------------------------------------

    def _switch_to(self, listing: Listing) -> None:
        self.workers.cancel_group(self, "listing")
        self.listing = listing
        if isinstance(listing, Conversations):
            self._conversations = listing
        self._search_field.display = isinstance(listing, SearchResults)
        self._is_outdated = {machine: asyncio.Event() for machine in listing.machines}
        self._has_listed.clear()
        for machine, is_outdated in self._is_outdated.items():
            self._follow_machine(listing, machine, is_outdated)
        self.thread_list.show_entries(())
        self._show_listing()
        if not isinstance(listing, SearchResults):
            self._hold_keys_until_page_is_shown()

    @work(group="listing", exit_on_error=False)
    async def _follow_machine(self, listing: Listing, machine: MachineState, is_outdated: asyncio.Event) -> None:
        while True:
            is_outdated.clear()
            self._loaded_mail[machine] = _identify_mail(machine)
            await listing.load(machine, self._show_listing)
            listing.pending.discard(machine)
            self.pane.reload()
            self._show_listing()
            await asyncio.sleep(listing.RELOAD_SECS)
            await is_outdated.wait()

    @work(group=OPENING, exit_on_error=False)
    async def _hold_keys_until_page_is_shown(self) -> None:
        """Without this, a reply that is typed right after `m r` would be taken for commands."""
        with suppress(TimeoutError):
            async with asyncio.timeout(_KEYS_WAIT_SECS):
                await self._has_listed.wait()
                await self.pane.is_settled.wait()

    def refresh_from_agent_snapshot(self) -> None:
        if not self.is_open:
            return
        for machine, is_outdated in self._is_outdated.items():
            if self._loaded_mail.get(machine) != _identify_mail(machine):
                is_outdated.set()
        self._books.clear()
        self.refresh_on_clock_tick()

    def refresh_on_clock_tick(self) -> None:
        if self.is_open and self.pane.view.is_attached:  # on quitting, the widgets go before the screen
            self.thread_list.repaint()
            self.pane.view.redraw()

    def on_screen_resume(self) -> None:
        self.refresh_on_clock_tick()  # the reply's draft may have been sent or deleted on the screen above

    def action_reload(self) -> None:
        for is_outdated in self._is_outdated.values():
            is_outdated.set()

    # -- drawing -------------------------------------------------------------------------------------------------------

    def _show_listing(self) -> None:
        listing = self.listing
        self.thread_list.show_entries(listing.entries)
        wanted = self._find_wanted() if self._find_wanted else None
        if wanted:
            self.thread_list.select_key(wanted.key)
        if wanted or not listing.pending:
            self._find_wanted = None
        if not listing.pending or (listing.entries and not self._find_wanted):
            self._has_listed.set()
        details = " · ".join(self._list_title_details())
        title = show.fill_markup_template(
            " [b]$heading[/]  [$second]$details[/]", heading=listing.heading, details=details
        )
        self.set_widget_text("mail-title", title)
        self.set_widget_line("mail-problems", "; ".join(listing.problems), "$warning")
        self.get_cached_child("mail-problems", show.SanitizedTextWidget).display = bool(listing.problems)
        self._show_selected_thread()

    def _list_title_details(self) -> list[str]:
        listing = self.listing
        if listing.pending:
            return [*listing.describe(), "loading …"]
        # Otherwise the thread on the page could be taken for the selected agent's.
        has_only_others = listing.entries and all(self._agent not in entry.thread.parties for entry in listing.entries)
        if self._agent and self._lists_everything and has_only_others and not listing.problems:
            return [*listing.describe(), f"{self._agent_name} has no messages"]
        return listing.describe()

    @property
    def _lists_everything(self) -> bool:
        return self.listing is self._conversations and not self._conversations.party

    def _find_opening_thread(self) -> ListedThread | None:
        """Prefer unread mail, then the agent's. Return None while a machine that may have either is still loading."""
        listing = self.listing
        if any(machine is self.machine_state or machine.unopened_message_count for machine in listing.pending):
            return None
        candidates = [entry for entry in listing.entries if entry.unread] or listing.entries
        return find_last_exchange(candidates, self.machine_state, self._agent) or next(iter(candidates), None)

    def _want_thread(self, machine: MachineState, thread: ThreadId) -> None:
        def find() -> ListedThread | None:
            matches = (entry for entry in self.listing.entries if entry.thread == thread and machine in entry.machines)
            return next(matches, None)

        self._find_wanted = find

    @on(LineList.Moved)
    def _show_selected_thread(self) -> None:
        entry = self.thread_list.selected_entry
        if entry:
            self.pane.show_thread(entry, self.listing.terms)
        elif self.listing.pending:
            self.pane.show_notice_only("")
        elif self.listing.problems:
            key = key_label_for("reload", KeyContext.MESSAGES)
            self.pane.show_notice_only(f"Press {key} to try again, or run sot-tui doctor")
        else:
            self.pane.show_notice_only(self.listing.describe_emptiness())

    def on_descendant_focus(self) -> None:
        is_reading = self.focused in {self.pane.view, self.pane.reply.field}
        self.get_cached_child("conversations", Container).set_class(is_reading, "reading")
        self.pane.note_shown_messages(is_deliberate=is_reading)

    def get_symbol_legend(self) -> tuple[tuple[str, str], ...]:
        return SYMBOL_LEGEND

    # -- keys ----------------------------------------------------------------------------------------------------------

    @property
    def _is_writing(self) -> bool:
        return self.focused is self.pane.reply.field

    @property
    def active_context(self) -> KeyContext:
        return KeyContext.COMPOSE if self._is_writing else KeyContext.MESSAGES

    def get_text_field_key_context(self) -> KeyContext | None:
        return KeyContext.MESSAGE_SEARCH if self.focused is self._search_field else None

    def observe_key_before_dispatch(self, event: Key) -> None:
        del event
        self._find_wanted = None  # a slow machine's answer must not move the selection under the user's hands

    async def action_act(self, name: str, key: str = "") -> None:
        if self._is_writing and name == "help":
            await self.app.run_action("app.help")
        elif self._is_writing and name != "back":
            self.pane.reply.run_compose_action(name)
        elif name in _NEEDS_MESSAGE and not self.pane.is_settled.is_set():
            self._act_once_page_is_shown(name)
        else:
            await super().action_act(name, key)

    @work(group=OPENING, exit_on_error=False)
    async def _act_once_page_is_shown(self, name: str) -> None:
        await self.pane.is_settled.wait()
        await super().action_act(name)

    def action_typed(self, name: str) -> None:
        """Handle a click on a key hint while the search field has focus."""
        if name == "accept":
            self._leave_search_field(name)
        else:
            self.action_back()

    @on(ThreadView.Moved)
    def _update_keys_for_page(self) -> None:
        if self.pane.is_settled.is_set():  # otherwise the hints would flicker with each move in the list
            self.update_key_hint_line()

    def should_show_key_hint(self, name: str) -> bool:
        if name == "complete":
            return self.pane.reply.can_change_recipient
        is_done_already = {"open_message": self.pane.view.has_focus, "messages": bool(self._conversations.party)}
        return not is_done_already.get(name) and super().should_show_key_hint(name)

    def list_most_useful_actions(self) -> tuple[str, ...]:
        return ("reply", "next_unread", "open_message", "threads", "search", "compose")

    def get_key_hint_label(self, action: UserAction) -> str:
        return "other recipient" if action.name == "complete" else action.label

    def get_key_hints_to_show_first(self) -> list[tuple[Content, str]]:
        question = None if self._is_writing else self.pane.question
        choices = questions.parse_choices(question.text) if question else ()
        keys = tuple(str(number) for number, _ in enumerate(choices, 1))
        return format_answer_hints([(keys, "answer")], KeyContext.MESSAGES) if keys else []

    def explain_why_action_unavailable(self, name: str) -> str:
        if self._is_writing:
            return ""
        reason = super().explain_why_action_unavailable(name)
        if reason:
            return reason
        if name in _NEEDS_MESSAGE and self.pane.entry is None:
            return "No message is selected"
        obstacles = {
            "reply": (
                not (self.pane.reply.display or self.pane.shows_own_broadcasts),
                "There is nobody here to reply to",
            ),
            "answer": (self.pane.question is None, "No question with choices for you is in sight"),
            "pane_right": (self.pane.view.has_focus, "There is nothing further right"),
            "messages": (not self._agent, "Go back and select an agent first"),
            "threads": (self._lists_everything, "These are all threads"),
            "next_unread": (not self._list_unread(), "You have no unread messages here"),
        }
        is_blocked, reason = obstacles.get(name, (False, ""))
        return reason if is_blocked else ""

    # -- reading -------------------------------------------------------------------------------------------------------

    def action_pane_right(self) -> None:
        self.set_focus(self.pane.view)

    action_open_message = action_pane_right

    @on(LineList.Opened)
    def _open_on_double_click(self) -> None:
        self.set_focus(self.pane.view)

    def action_back(self) -> None:
        if self.focused in {self.pane.view, self.pane.reply.field}:
            self.set_focus(self.thread_list)
        elif self.listing is not self._conversations:
            self._show_other_listing(self._conversations)
        else:
            self.pane.note_shown_messages()
            self.dismiss()

    action_pane_left = action_back

    def _list_unread(self) -> list[ListedThread]:
        """A new question is among them, although the top bar counts it as a need and not as a message."""
        entries = self.listing.entries
        return [
            entry for entry in entries if entry.unread or (entry.has_unshown and entry.thread.kind is ThreadKind.PAIR)
        ]

    @on(Click, "#mail-title")
    def _go_to_unread_on_click(self) -> None:
        if self._list_unread() and not self._is_writing:
            self.action_next_unread()

    @work(group=OPENING, exit_on_error=False)
    async def action_next_unread(self) -> None:
        """Go to the next new message of this thread, or else to the next thread that has one."""
        self.pane.note_shown_messages(is_deliberate=True)
        current = self.pane.entry
        if current and self.pane.shown:
            await self.pane.shown.wait_until_stored()
            await self.listing.load(current.users_machine, self._show_listing)
            self._show_listing()
        keys = [entry.key for entry in self._list_unread()]
        if current and current.key in keys:
            self.pane.go_to(ThreadStart.NEW)
        elif keys:
            self.thread_list.select_key(keys[0])
            self._show_selected_thread()
        await self.pane.is_settled.wait()

    def action_copy(self) -> None:
        self._share_selected_message(sharing.copy_message)

    def action_open_editor(self) -> None:
        self._share_selected_message(sharing.open_in_editor)

    def _share_selected_message(
        self, share: Callable[[App[None], MachineState, InboxMessage], Awaitable[None]]
    ) -> None:
        message = self.pane.view.selected_message
        if message and self.pane.entry:
            self.pane.note_shown_messages(is_deliberate=True)
            self.start_worker(partial(share, self.app, self.pane.entry.find_holder(message), message))

    # -- other listings ------------------------------------------------------------------------------------------------

    def _show_other_listing(self, listing: Listing) -> None:
        """Switch the list. Among conversations, the thread on the page stays selected."""
        self._find_wanted = None
        if self.pane.entry and isinstance(listing, Conversations):
            self._want_thread(self.pane.entry.users_machine, self.pane.entry.thread)
        self.set_focus(self.thread_list)
        self._switch_to(listing)

    def action_threads(self) -> None:
        self._show_other_listing(Conversations(self.dashboard.listed_machines))

    def action_messages(self) -> None:
        self._show_other_listing(self._list_agents_mail())

    def action_sent(self) -> None:
        if isinstance(self.listing, SentMessages):
            self._show_other_listing(self._conversations)
        elif self._conversations.party:
            self._show_other_listing(
                SentMessages(self._conversations.machines, f"Sent by {self._agent_name}", self._agent)
            )
        else:
            self._show_other_listing(SentMessages(self.dashboard.listed_machines))

    def action_search(self) -> None:
        if not isinstance(self.listing, SearchResults):
            self._search_field.value = ""
            self._show_other_listing(SearchResults(self.dashboard.listed_machines, ""))
        self.set_focus(self._search_field)

    @on(Input.Changed, "#search-words")
    def _search_again(self, event: Input.Changed) -> None:
        if isinstance(self.listing, SearchResults):
            self._switch_to(SearchResults(self.dashboard.listed_machines, event.value))

    def _leave_search_field(self, _key: str) -> bool:
        self.set_focus(self.thread_list)
        self._hold_keys_until_page_is_shown()
        return True

    # -- writing -------------------------------------------------------------------------------------------------------

    def action_reply(self) -> AwaitMount | None:
        if self.pane.shows_own_broadcasts and self.pane.entry:
            return self.pane.entry.users_machine.open("broadcast")
        self.set_focus(self.pane.reply.field)
        return None

    def on_text_selected(self) -> None:
        self.copy_selection_in(self.pane.view)

    def on_paste(self) -> None:
        self.machine_state.show_error(f"Nothing was pasted. Press {key_label_for('reply', KeyContext.MESSAGES)} first")

    def action_compose(self) -> AwaitMount:
        """Start a new message. Among one agent's conversations, it is addressed to that agent."""
        if not self._conversations.party:
            return super().action_compose()
        return self.app.push_screen(compose.make_compose_dialog_for_address(self.machine_state, self._agent))

    @on(ReplyBox.Sent)
    def _show_sent_message(self, event: ReplyBox.Sent) -> None:
        """Go to the user's own conversation with the recipient, which has the message and will get the answer."""
        thread = identify_thread(event.machine.fleet.operator, event.recipient)
        if self.pane.entry and self.pane.entry.thread == thread:
            self.pane.go_to(ThreadStart.LAST)
        else:
            self._want_thread(event.machine, thread)
            self._switch_to(Conversations(self.dashboard.listed_machines))

    @work(group=OPENING, exit_on_error=False)
    async def action_answer(self, key: str) -> None:
        await self.pane.answer_question(int(key))


def _identify_mail(machine: MachineState) -> object:
    """Return a value that changes when a machine's threads may have."""
    return (machine.fleet.mail, machine.fleet.operator, machine.outage is None)
