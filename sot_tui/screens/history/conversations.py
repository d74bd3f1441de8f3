"""The screen that searches all past conversations. With no search terms, it lists the newest ones."""

import os
from collections.abc import Callable
from functools import partial

lazy from textual.app import App

from sot_tui.agents.transcripts import text_search
from sot_tui.agents.transcripts.reading import logs
from sot_tui.agents.transcripts.reading.entries import NOTE, TranscriptEntry
from sot_tui.engine.client import CONVERSATIONS_LIMIT, ConversationSearchHit, SearchConversations
from sot_tui.fleet.values.engine import EngineRole
from sot_tui.screens import show
from sot_tui.screens.actions import KeyContext, key_label_for
from sot_tui.screens.conversation.values import Transcript, get_client_if_machine_is_remote
from sot_tui.screens.history.browser import HistoryBrowser
from sot_tui.screens.history.finished import FinishedWorkScreen
from sot_tui.screens.widgets.lines import LineNumberKeys, StyledTextSpan
lazy from sot_tui.screens.window_state import MachineState


class ConversationHistoryScreen(HistoryBrowser):
    """Lists matching conversations, one per line."""

    NAME = "history"
    HEADING = "Conversations"
    HINT = 'Search for words, or "a phrase"'
    AUTO_FOCUS = "#search-words"

    _search_id = ""
    _longest_project_name = 0

    async def load_results(self) -> None:
        """Have the engine search, and show the results as they arrive."""
        hits = self.hits
        terms = self.search_terms
        # Each request continues the search with this id from `offset`. The previous id lets the engine drop the old
        # one.
        previous_id = self._search_id
        self._search_id = os.urandom(8).hex()
        may_index = self.machine_state.fleet.role is not EngineRole.READ_ONLY
        search = SearchConversations(
            search_id=self._search_id,
            terms=terms,
            includes_headless=self.shows_headless,
            offset=0,
            replaces=previous_id,
            may_index=may_index,
        )
        while True:
            results = await self.machine_state.client.run_command(search.replace(offset=len(hits)))
            if results.error:
                self.show_failure(results.error)
                return
            for hit in results.found[: CONVERSATIONS_LIMIT - len(hits)]:
                hits[str(len(hits) + 1)] = hit
            self._longest_project_name = max(
                (show.cell_width(_format_project(hit)) for hit in hits.values()), default=0
            )
            self.result_list.set_line_keys(LineNumberKeys(len(hits)))
            if not results.has_more:
                break
        self.machine_state.show_error(results.warning)
        hidden = results.hidden_headless
        is_cut = len(hits) == CONVERSATIONS_LIMIT
        count = f"the newest {CONVERSATIONS_LIMIT:,}" if is_cut else f"{len(hits)} found, newest first"
        self.show_title(count if hits else "nothing found", hidden)
        if hits:
            return
        if hidden:
            self.show_notice_in_preview(
                f"Only runs by scripts match. Press {key_label_for('accept', KeyContext.MESSAGE_SEARCH)}, then "
                f"{key_label_for('headless', KeyContext.HISTORY)} to show them."
            )
        elif terms:
            self.show_notice_in_preview("No message has all of these words. Try fewer.")
        else:
            self.show_notice_in_preview(
                f"There are no conversations of Claude Code or Codex on {self.machine_name} yet."
            )

    def get_transcript_for_result(self, key: str) -> Transcript:
        """Return a conversation positioned at the match, or at its end if there are no search terms."""
        hit = self.hits[key]
        terms = self.search_terms
        client = get_client_if_machine_is_remote(self.machine_state)
        if not logs.has_transcript_reader(hit.agent):  # another machine may name any agent
            return Transcript("", excerpt=(TranscriptEntry(NOTE, hit.text),), search_terms=terms)
        line = hit.line if terms else 0
        return Transcript(hit.agent, hit.path, hit.id, line=line, search_terms=terms, remote_client=client)

    def paint_result(self, key: str, width: int, selected: bool) -> tuple[StyledTextSpan, ...]:
        """Return the spans of a result: its age, its project, and the matching text in context."""
        hit = self.hits[key]
        project_width = min(self._longest_project_name, width * 2 // 5)
        text_width = width - project_width - 9
        text = hit.text
        first_term = self.search_terms[0] if self.search_terms else ""
        if not self.search_terms:
            text = hit.title or hit.text
        elif text.lower().find(first_term) + len(first_term) >= text_width - 1:  # the match would be cut off
            text = text_search.clip_around_match(text, self.search_terms, text_width, text_width // 3)
        text = show.fit_to_width(show.sanitize(text), text_width)
        start = text.lower().find(first_term)
        if start >= 0:
            end = start + len(first_term)
        else:
            start = end = 0
        return (
            StyledTextSpan("▌" if selected else " ", "bar"),
            StyledTextSpan(
                show.align_right(show.format_age(hit.modified_at, self.machine_state.now()), 4) + " ", "dim"
            ),
            StyledTextSpan(
                show.fit_to_width(_format_project(hit), project_width) + "  ",
                "second",
            ),
            StyledTextSpan(text[:start]),
            StyledTextSpan(text[start:end], "count"),
            StyledTextSpan(text[end:]),
        )


def _format_project(hit: ConversationSearchHit) -> str:
    """Return the name of a conversation's folder as the agent list shows it, such as `shop/search` for a worktree."""
    return show.sanitize(os.path.basename(hit.folder).replace("-wt-", "/"))


def open_history(
    app: App[None], terminal: tuple[int, int], go_to: Callable[[str], None], machine: MachineState, *, finished: bool
) -> None:
    """Open a machine's past conversations or finished work."""
    screen = FinishedWorkScreen if finished else ConversationHistoryScreen
    app.push_screen(
        screen(machine, terminal, go_to, partial(open_history, app, terminal, go_to, finished=not finished))
    )
