"""The base class of the two history screens: a search field, a result list and a conversation preview.

Each screen shows one machine, whose engine searches the logs.
"""

import asyncio
from collections.abc import Callable
from typing import ClassVar

from textual import on, work
from textual.containers import Vertical
from textual.content import Content
from textual.widgets import Input
lazy from textual.app import ComposeResult

from sot_tui.agents import catalog
from sot_tui.agents.transcripts import text_search
from sot_tui.agents.transcripts.reading.entries import NOTE, TranscriptEntry
from sot_tui.base import paths
from sot_tui.base.plurals import pluralize
from sot_tui.screens import show
from sot_tui.screens.actions import KeyContext, key_label_for
from sot_tui.screens.base_screen import OPENING, BaseScreen
from sot_tui.screens.conversation.values import Transcript
from sot_tui.screens.conversation.view import ConversationView
from sot_tui.screens.history import resuming
from sot_tui.screens.widgets.field import TextField
from sot_tui.screens.widgets.lines import LineList, StyledTextSpan
from sot_tui.screens.widgets.split_view import SplitView
from sot_tui.screens.widgets.status_lines import KeyHintLine, StatusMessageLine
lazy from sot_tui.engine.client import ConversationSearchHit
lazy from sot_tui.screens.window_state import MachineState

DEBOUNCE_SECS = 0.12


class HistoryBrowser(BaseScreen[None]):
    """Base class of the screens that search past conversations and finished work.

    `terminal` is the terminal size to give an agent that is resumed from here. `go_to` is a callback that selects an
    agent in the main list. `open_other` opens the other history screen.
    """

    KEY_CONTEXT = KeyContext.HISTORY
    HIDES_UNAVAILABLE_KEYS = True
    NAME: ClassVar[str]
    HEADING: ClassVar[str]
    HINT: ClassVar[str]

    def __init__(
        self,
        machine_state: MachineState,
        terminal: tuple[int, int],
        go_to: Callable[[str], None],
        open_other: Callable[[MachineState], None],
        query: str = "",
    ) -> None:
        super().__init__(machine_state)
        self.terminal = terminal
        self.go_to = go_to
        self._open_other = open_other
        self.hits: dict[str, ConversationSearchHit] = {}
        self._initial_query = query
        self.search_terms = text_search.parse_query(query)
        self.shows_headless = False
        self._is_starting = False

    def compose(self) -> ComposeResult:
        """Build the screen's widgets. They have the same ids as in the message screens, to share their style sheet."""
        yield show.SanitizedTextWidget(id="mail-title")
        field = TextField(self._initial_query, id="search-words", placeholder=self.HINT, compact=True, max_length=200)
        field.intercepted_keys = frozenset({"enter", "down"})
        field.key_handler = self._move_focus_to_result_list
        yield field
        with SplitView(id="mail"):
            yield LineList(self.paint_result, id="index")
            with Vertical(id="letter"):
                yield show.SanitizedTextWidget(id="letter-head")
                yield ConversationView(id="letter-text")
        yield StatusMessageLine(self.machine_state)
        yield KeyHintLine(KeyContext.HISTORY)

    # -- hooks for subclasses ------------------------------------------------------------------------------------------

    async def load_results(self) -> None:
        """Search past conversations for the current terms and fill the result list."""
        raise NotImplementedError

    def get_transcript_for_result(self, key: str) -> Transcript:
        """Return the transcript to preview for a result."""
        raise NotImplementedError

    def paint_result(self, key: str, width: int, selected: bool) -> tuple[StyledTextSpan, ...]:
        """Return the styled pieces of text for one entry in the result list."""
        raise NotImplementedError

    # -- display -------------------------------------------------------------------------------------------------------

    @property
    def result_list(self) -> LineList:
        return self.get_cached_child("index", LineList)

    @property
    def preview_pane(self) -> ConversationView:
        return self.get_cached_child("letter-text", ConversationView)

    def show_notice_in_preview(self, text: str) -> None:
        """Show a notice in the preview pane instead of a conversation."""
        self.preview_pane.show_transcript(Transcript("", excerpt=(TranscriptEntry(NOTE, text),)))

    def show_title(self, state: str, hidden: int = 0) -> None:
        """Update the title with the search status and the number of hidden headless conversations."""
        if hidden:
            state += f" · {pluralize(hidden, 'script run')} hidden"
        name = f"{self.HEADING} on {self.machine_name}" if len(self.dashboard.machines) > 1 else self.HEADING
        self.set_widget_text(
            "mail-title", show.fill_markup_template(" [b]$name[/]  [$faint]$state[/]", name=name, state=state)
        )

    def show_failure(self, reason: str) -> None:
        """Tell the user that the results are missing or incomplete, so that the list is not mistaken for a full one."""
        self.show_title("incomplete" if self.hits else "not available")
        self.machine_state.show_error(
            f"Could not read the conversations: {reason}. Press "
            f"{key_label_for('reload', KeyContext.HISTORY)} to try again"
        )
        if not self.hits:
            self.show_notice_in_preview(f"Could not read the conversations: {reason}.")

    @property
    def machine_name(self) -> str:
        return self.machine_state.name or "this machine"

    def on_mount(self) -> None:
        self.action_reload()

    def action_reload(self) -> None:
        self._restart_search(0)

    @on(Input.Changed)
    def _handle_query_change(self, event: Input.Changed) -> None:
        terms = text_search.parse_query(event.value)
        if terms != self.search_terms:
            self.search_terms = terms
            self._restart_search(DEBOUNCE_SECS)

    def _restart_search(self, delay: float) -> None:
        self.hits = {}  # clear now, so that a quick Enter cannot resume a result of the previous search
        self.result_list.set_line_keys(())
        self.preview_pane.show_transcript(None)
        self.show_title("searching …")
        self._preview_selected_result()
        self._search_after_delay(delay)

    @work(group="fill", exclusive=True, exit_on_error=False)
    async def _search_after_delay(self, delay: float) -> None:
        await asyncio.sleep(delay)
        await self.load_results()

    @on(LineList.Moved)
    def _preview_selected_result(self) -> None:
        key = self.result_list.selected_key or ""
        head = Content("")
        hit = self.hits.get(key)
        if hit:
            session = resuming.find_open_session(self.machine_state, hit)
            folder = hit.folder
            if session and session.folder:  # it may have been resumed in another folder
                folder = session.folder
            template = "[b]$agent[/]$now [$faint]$id[/]\n[$second]$folder[/]"
            head = show.fill_markup_template(
                template,
                agent=catalog.get_agent_definition(hit.agent).name,
                now=" · open now" if session else "",
                id=hit.id,
                folder=paths.abbreviate_home(folder, self.machine_state.fleet.user_home)[-200:],
            )
        self.set_widget_text("letter-head", head)
        if key:
            self.preview_pane.show_transcript(self.get_transcript_for_result(key))

    # -- actions -------------------------------------------------------------------------------------------------------

    def explain_why_action_unavailable(self, name: str) -> str:
        reason = super().explain_why_action_unavailable(name)
        if reason:
            return reason
        if name in {"resume", "fork", "copy"} and self.result_list.selected_key not in self.hits:
            return "Select a conversation first"
        if name in {"resume", "fork"} and self._is_starting:
            return "Starting …"
        if name == "next_machine" and (len(self.dashboard.machines) == 1 or self.dashboard.only_machine):
            return "This window shows no other machine"
        return "You are there already" if name == self.NAME else ""

    def get_text_field_key_context(self) -> KeyContext | None:
        """Return the key bindings for text entry if the search field has focus, otherwise None."""
        return KeyContext.MESSAGE_SEARCH if isinstance(self.focused, TextField) else None

    def on_descendant_focus(self) -> None:
        """Let the preview fill a narrow screen while it has focus."""
        self.get_cached_child("mail", SplitView).set_class(self.focused is self.preview_pane, "reading")

    def _move_focus_to_result_list(self, _key: str) -> bool:
        self.action_pane_left()
        return True

    def action_typed(self, name: str) -> None:
        """Handle a click on a key hint while the search field has focus.

        If `name` is "accept", the result list gets focus. Any other name goes back.
        """
        if name == "accept":
            self.action_pane_left()
        else:
            self.action_back()

    def action_search(self) -> None:
        self.set_focus(self.get_cached_child("search-words", TextField))

    def action_pane_left(self) -> None:
        self.get_cached_child("mail", SplitView).remove_class("reading")
        self.set_focus(self.result_list)

    def action_pane_right(self) -> None:
        self.set_focus(self.preview_pane)

    def action_back(self) -> None:
        """Move from the preview to the results, or from the results back to the agent list."""
        if self.focused is self.preview_pane:
            self.action_pane_left()
        else:
            self.dismiss()

    def action_finished_work(self) -> None:
        """Switch between the conversations screen and the finished work screen."""
        self.dismiss()
        self._open_other(self.machine_state)

    action_history = action_finished_work

    def action_next_machine(self) -> None:
        """Open the same screen, with the same search, for the next machine."""
        machines = list(self.dashboard.machines.values())
        query = self.get_cached_child("search-words", TextField).value
        index = machines.index(self.machine_state) + 1 if self.machine_state in machines else 0
        self.dismiss()
        machine = machines[index % len(machines)]
        self.app.push_screen(type(self)(machine, self.terminal, self.go_to, self._open_other, query))

    def action_headless(self) -> None:
        """Show or hide the conversations of agents that a script ran non-interactively."""
        self.shows_headless = not self.shows_headless
        self._restart_search(0)

    def action_tool_calls(self) -> None:
        self.preview_pane.toggle_tool_calls()

    def on_text_selected(self) -> None:
        """Copy the text selected with the mouse in the preview."""
        self.copy_selection_in(self.preview_pane)

    def action_copy(self) -> None:
        """Copy the selected conversation's id."""
        conversation = show.sanitize(self.hits[self.result_list.selected_key or ""].id)
        self.copy_with_notice(conversation, conversation)

    @on(LineList.Opened)
    async def _handle_double_click(self) -> None:
        await self.action_act("resume")

    def action_fork(self) -> None:
        self.action_resume(fork=True)

    def action_resume(self, *, fork: bool = False) -> None:
        """Resume or fork the selected conversation, in a worker that keeps running if this screen closes."""
        self._is_starting = True
        hit = self.hits[self.result_list.selected_key or ""]
        self.app.run_worker(self._resume_conversation(hit, fork=fork), group=OPENING, exit_on_error=False)

    async def _resume_conversation(self, hit: ConversationSearchHit, *, fork: bool) -> None:
        try:
            key = await resuming.resume_conversation(self, hit, self.terminal, fork=fork)
            if key and self.is_open:
                self.go_to(self.machine_state.prefix_key_with_machine(key))
        finally:
            self._is_starting = False
            self.update_key_hint_line()
