"""The widget that shows a conversation.

It holds only the visible lines. Keys and the mouse queue commands for a `ConversationDocument`. A worker thread runs
them one batch at a time and returns the next frame.
"""

import asyncio
import re
from collections.abc import Callable
from typing import ClassVar

from rich.style import Style
from textual import events, work
from textual.message import Message
from textual.strip import Strip
from textual.widget import Widget
lazy from textual.binding import BindingType
lazy from textual.selection import Selection
lazy from textual.timer import Timer

from sot_tui.screens import actions, show
from sot_tui.screens.conversation.remote_log import RemoteTranscriptReader
from sot_tui.screens.conversation.values import SEARCHING, RenderOptions, Transcript, VisibleConversationLines
from sot_tui.screens.widgets.selection import read_selection
from sot_tui.screens.widgets.step_keys import ScrollKeysMixin
lazy from sot_tui.screens.conversation import rendering
lazy from sot_tui.screens.conversation.document import ConversationDocument

type Command = Callable[[ConversationDocument], object]

POLL_SECS = 0.5
PRELOAD_SECS = 1.0
WHEEL_LINES = 3
_ROLES = ("you", "agent", "tool", "note", "failed", "added", "literal", "keyword")
_WITHOUT_COLOUR = {
    "match": Style(underline=True),
    "current": Style(reverse=True, bold=True),
    "selected": Style(reverse=True),
}


def _apply_commands_and_render(
    document: ConversationDocument | None,
    transcript: Transcript,
    remote: RemoteTranscriptReader | None,
    options: RenderOptions,
    commands: list[Command],
) -> tuple[ConversationDocument, VisibleConversationLines]:
    document = document or ConversationDocument(transcript, options, remote)
    document.set_render_options(options)
    for command in commands:
        command(document)
    return document, document.render_frame()


def _load_renderer() -> None:
    rendering.preload_markdown_renderer()


class ConversationView(ScrollKeysMixin, Widget, can_focus=True):
    """A conversation, newest at the bottom. It follows new messages unless the user has scrolled up."""

    BINDINGS: ClassVar[list[BindingType]] = [*actions.make_key_bindings_for_context(actions.KeyContext.LISTS)]
    COMPONENT_CLASSES: ClassVar[set[str]] = {f"conversation--{role}" for role in (*_ROLES, *_WITHOUT_COLOUR)}
    DEFAULT_CSS = """
    ConversationView { height: 1fr; width: 1fr; }
    ConversationView > .conversation--you { color: $state-you; text-style: bold; }
    ConversationView > .conversation--agent { color: $primary; text-style: bold; }
    ConversationView > .conversation--tool { color: $second; }
    ConversationView > .conversation--note { color: $faint; }
    ConversationView > .conversation--failed { color: $state-error; }
    ConversationView > .conversation--added { color: $state-done; }
    ConversationView > .conversation--literal { color: $literal; }
    ConversationView > .conversation--keyword { color: $primary; }
    ConversationView > .conversation--selected { background: #3b5b85; color: #f5f7fa; }
    ConversationView > .conversation--match { background: #0d6a76; color: #f5f7fa; }
    ConversationView > .conversation--current { background: #9fe2e8; color: #101014; }
    """

    class Changed(Message):
        """Posted when the view scrolls to or away from the end of the conversation, or the search status changes."""

    class ScrolledPastEnd(Message):
        """Posted when the user scrolls down while the end is already visible."""

    def __init__(self, *, id: str | None = None) -> None:  # noqa: A002  (Textual's own name)
        super().__init__(id=id)
        self.transcript: Transcript | None = None
        self.frame = VisibleConversationLines()
        self.unfolded = False
        self._document: ConversationDocument | None = None
        self._remote: RemoteTranscriptReader | None = None
        self._commands: list[Command] = []
        self._is_stale = False
        self._is_updating = False
        self._is_preloaded = False
        self._is_search_queued = False
        """Whether `frame` is older than the last search command."""
        self._role_styles: dict[str, Style] = {}
        self._poll_timer: Timer | None = None

    def show_transcript(self, transcript: Transcript | None, *, is_growing: bool = False) -> None:
        """Show a conversation, or check the current one for new messages. With `is_growing`, keep polling its log."""
        if transcript != self.transcript:
            self.transcript = transcript
            self._document = None
            self._commands = []
            self._is_search_queued = False
            self._close_remote_log()
            if transcript and transcript.remote_client:
                self._remote = RemoteTranscriptReader(
                    transcript.remote_client, transcript, self._queue_commands_and_request_redraw
                )
            self._display_frame(VisibleConversationLines())
            unfolded = self.unfolded
            if unfolded:
                self._commands.append(lambda document: document.set_all_tool_calls_unfolded(unfolded=unfolded))
        if transcript and is_growing:
            if self._poll_timer is None:
                self._poll_timer = self.set_interval(POLL_SECS, self._poll_log)
        elif self._poll_timer:
            self._poll_timer.stop()
            self._poll_timer = None
        if self._remote:
            self._remote.mark_cache_stale_if_engine_changed()
        self._queue_commands_and_request_redraw()

    def _poll_log(self) -> None:
        if self._remote:
            self._remote.mark_cache_stale()
        self._queue_commands_and_request_redraw()

    def _close_remote_log(self) -> None:
        if self._remote:
            self._remote.close()
        self._remote = None

    def on_unmount(self) -> None:
        self._close_remote_log()

    def preload_renderer_in_background(self) -> None:
        """Import the Markdown renderer in the background after a delay, so the first conversation opens quickly."""
        if not self._is_preloaded:
            self._is_preloaded = True
            self.set_timer(PRELOAD_SECS, lambda: self.run_worker(_load_renderer, thread=True, exit_on_error=False))

    def _queue_commands_and_request_redraw(self, *commands: Command) -> None:
        if self.transcript is None:
            return
        self._commands += commands
        self._is_stale = True
        if not self._is_updating:
            self._is_updating = True
            self._apply_queued_commands_and_redraw()

    @work(exit_on_error=False)
    async def _apply_queued_commands_and_redraw(self) -> None:
        try:
            while self._is_stale and self.transcript is not None and self.size.area:
                transcript = self.transcript
                self._is_stale = False
                commands = self._commands
                self._commands = []
                options = RenderOptions(*self.size, self._get_text_styles_by_name())
                before = self._document
                document, frame = await asyncio.to_thread(
                    _apply_commands_and_render, before, transcript, self._remote, options, commands
                )
                # The user may have opened another conversation while this frame was being rendered.
                if transcript is self.transcript and before is self._document:
                    self._document = document
                    self._is_stale |= frame.is_partial
                    self._display_frame(frame)
                    if self._is_search_queued and not self._commands:
                        self._is_search_queued = False
                        self.post_message(self.Changed())
        finally:
            self._is_updating = False

    def _display_frame(self, frame: VisibleConversationLines) -> None:
        before = self.frame
        self.frame = frame
        if frame != before:
            # A selection is stored by screen position, so after a scroll it would cover other text.
            if self.is_attached and self.text_selection is not None and frame.lines[:1] != before.lines[:1]:
                self.screen.clear_selection()
            self.refresh()
        if (frame.at_end, frame.search_state) != (before.at_end, before.search_state):
            self.post_message(self.Changed())

    def _get_text_styles_by_name(self) -> dict[str, Style]:
        if not self._role_styles:
            for role in (*_ROLES, *_WITHOUT_COLOUR):
                style = self.get_component_rich_style(f"conversation--{role}", partial=True)
                self._role_styles[role] = _WITHOUT_COLOUR.get(role, style) if self.app.native_ansi_color else style
        return self._role_styles

    def notify_style_update(self) -> None:
        """Render again with the new theme's colours."""
        super().notify_style_update()
        self._role_styles = {}
        self._queue_commands_and_request_redraw()

    def on_resize(self) -> None:
        self._queue_commands_and_request_redraw()

    on_show = on_resize

    # -- painting ------------------------------------------------------------------------------------------------------

    @property
    def visible_text(self) -> str:
        return "\n".join(line.text.rstrip() for line in self.frame.lines)

    def render_line(self, y: int) -> Strip:
        """Return a visible line, with matches and the selection highlighted."""
        width = self.size.width
        base = self.rich_style
        if y >= len(self.frame.lines):
            return Strip.blank(width, base)
        line = self.frame.lines[y].apply_style(base)
        text = line.text
        for start, end, role in self._find_highlighted_spans(text, y):
            left = show.cell_width(text[:start])
            right = show.cell_width(text[:end])
            highlight = self._get_text_styles_by_name()[role]
            marked = [part._replace(style=(part.style or base) + highlight) for part in line.crop(left, right)]
            line = Strip.join([line.crop(0, left), Strip(marked), line.crop(right)])
        return line.adjust_cell_length(width, base).apply_offsets(0, y)

    def _find_highlighted_spans(self, text: str, y: int) -> list[tuple[int, int, str]]:
        role = "current" if y == self.frame.match_line else "match"
        matches = (
            match for word in self.frame.search_terms for match in re.finditer(re.escape(word), text, re.IGNORECASE)
        )
        spans = [(match.start(), match.end(), role) for match in matches]
        span = self.text_selection.get_span(y) if self.text_selection is not None else None
        if span:
            start, end = span
            spans.append((start, len(text) if end == -1 else end, "selected"))  # -1 means the end of the line
        return spans

    def get_selection(self, selection: Selection) -> tuple[str, str] | None:
        spans = ((line, selection.get_span(y)) for y, line in enumerate(self.visible_text.split("\n")))
        return "\n".join(line[span[0] : None if span[1] == -1 else span[1]] for line, span in spans if span), "\n"

    def selection_updated(self, selection: Selection | None) -> None:
        del selection
        self.refresh()

    @property
    def text_to_copy(self) -> str:
        """The selected text, or else the Markdown source of the last visible answer, or else all visible text."""
        return read_selection(self) or show.sanitize_for_editing(self.frame.answer) or self.visible_text

    # -- keys and mouse ------------------------------------------------------------------------------------------------

    def move_by_lines(self, lines: int) -> None:
        """Scroll down, or up for a negative number."""
        if lines > 0 and self.frame.at_end and not self._commands:
            self.post_message(self.ScrolledPastEnd())
        self._queue_commands_and_request_redraw(lambda document: document.scroll(lines))

    def action_first(self) -> None:
        self._queue_commands_and_request_redraw(lambda document: document.go_to_start())

    def action_last(self) -> None:
        self._queue_commands_and_request_redraw(lambda document: document.go_to_end())

    def on_mouse_scroll_up(self, event: events.MouseScrollUp) -> None:
        event.stop()
        self.move_by_lines(-WHEEL_LINES)

    def on_mouse_scroll_down(self, event: events.MouseScrollDown) -> None:
        event.stop()
        self.move_by_lines(WHEEL_LINES)

    def on_click(self, event: events.Click) -> None:
        """Unfold or fold the tool calls that were clicked."""
        offset = event.get_content_offset(self)
        if offset and not read_selection(self):
            self._queue_commands_and_request_redraw(lambda document: document.toggle_tool_calls_at_line(offset.y))

    def toggle_tool_calls(self) -> None:
        self.unfolded = not self.unfolded
        unfolded = self.unfolded
        self._queue_commands_and_request_redraw(
            lambda document: document.set_all_tool_calls_unfolded(unfolded=unfolded)
        )

    @property
    def search_state(self) -> str:
        """What to tell the user about the search. It is empty at a match."""
        return SEARCHING if self._is_search_queued else self.frame.search_state

    def search(self, query: str) -> None:
        """Search the conversation for `query`, and scroll to its last match. An empty query ends the search."""
        self._is_search_queued = self.transcript is not None
        self._queue_commands_and_request_redraw(lambda document: document.search(query))

    def go_to_next_match(self, direction: int) -> None:
        """Scroll to the next search match if `direction` is 1, or to the previous one if it is -1."""
        self._is_search_queued = self.transcript is not None
        self._queue_commands_and_request_redraw(lambda document: document.go_to_next_match(direction))
