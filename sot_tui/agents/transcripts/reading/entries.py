"""Agent-independent types for displaying a transcript, and excerpts for another agent. All text is untrusted."""

import json
from collections.abc import Collection, Iterable

from sot_tui.agents.transcripts.summaries.wording import (
    extract_question,
    extract_shell_command,
    list_patched_files,
    spell_talk_call,
)
from sot_tui.base.records import Record

PROMPT = "prompt"
ANSWER = "answer"
MAIL = "mail"
CALL = "call"
RESULT = "result"
NOTE = "note"
ENTRY_KINDS = (PROMPT, ANSWER, MAIL, CALL, RESULT, NOTE)

RAN = "Ran"
READ = "Read"
EDITED = "Edited"
SEARCHED = "Searched"
USED = "Used"
PENDING = "Pending:"
TRIED = "Tried"
REFUSED = "Refused:"
STOPPED = "Stopped:"
INTERRUPTED = "Interrupted"
COMPACTED = "The conversation was compacted"

MESSAGE_CHARS = 200_000
TOOL_CHARS = 2000
"""The maximum length of a message, and of a tool's input or output. Longer text is cut in the middle."""

_VERBS = {
    RAN: "bash shell exec_command shell_command run_shell_command powershell",
    READ: "read read_file read_many_files view view_image",
    EDITED: "edit write multiedit notebookedit apply_patch patch write_file replace create",
    SEARCHED: "grep glob find ls rg grep_search search_file_content list_directory websearch web_search "
    "google_web_search",
}
_VERB_OF_TOOL = {tool: verb for verb, tools in _VERBS.items() for tool in tools.split()}
_SUBJECT_KEYS = (
    "pattern query file_path filePath notebook_path path dir_path url description task_name agent_name input"
)
_STRIP_MARKDOWN = str.maketrans("", "", "*`")
_MAX_PAGES = 200
_ENTRY_OVERHEAD_CHARS = 20


class TranscriptEntry(Record):
    """A message, a tool call, a call's result, or a note such as an error."""

    kind: str
    text: str
    """For a call, its subject: the command, file or pattern."""
    at: float = 0.0
    id: str = ""
    """Pairs a result with its call. A later entry of the same kind and id replaces an earlier one."""
    verb: str = ""
    """For a result, `REFUSED` or `STOPPED` if the user kept the call from finishing."""
    failed: bool = False
    key: tuple[int, int] = (0, 0)
    """The position of its record in the log, and its index within the record."""


class TranscriptPage(Record):
    """Consecutive transcript entries, oldest first, with the positions of the adjacent pages."""

    entries: list[TranscriptEntry]
    start: int
    end: int
    has_more: bool
    """Whether there are more entries in the direction in which this page was read."""


class TranscriptReader:
    """Base class for reading a transcript page by page from any position. Methods raise OSError."""

    file_identity = ""
    """Identifies the file that was last read, so that its replacement is noticed. Empty if unknown."""

    def read_page_before(self, position: int | None) -> TranscriptPage:
        """Return the page that ends at `position`, or the last page if it is None."""
        raise NotImplementedError

    def read_page_after(self, position: int) -> TranscriptPage:
        """Return the page of transcript entries that starts at `position`."""
        raise NotImplementedError

    def read_next_page_for_search(self, position: int | None, direction: int, query: str) -> TranscriptPage:
        """Return the next page of transcript entries to search: after `position`, or before it if `direction` is -1.

        A subclass may leave out the entries that do not contain `query`.
        """
        del query
        return self.read_page_before(position) if direction < 0 or position is None else self.read_page_after(position)

    def find_line_offset(self, line: int) -> int:
        """Return the position at which a line of the log starts, counting from 1.

        A transcript that is not stored as lines, such as a database, returns the position of its start.
        """
        del line
        return 0


class PageNotReadyError(Exception):
    """Raised while a page requested from another machine has not arrived yet. Repeat the call later."""


class LogReplacedError(OSError):
    """Raised when a transcript was truncated or replaced, which invalidates earlier positions."""


class InMemoryTranscript(TranscriptReader):
    """A transcript whose entries are already in memory."""

    def __init__(self, entries: Iterable[TranscriptEntry]) -> None:
        self._entries = [entry.replace(key=(number, 0)) for number, entry in enumerate(entries)]

    def read_page_before(self, position: int | None) -> TranscriptPage:
        entries = self._entries[:position]
        return TranscriptPage(entries, 0, len(entries), has_more=False)

    def read_page_after(self, position: int) -> TranscriptPage:
        return TranscriptPage(self._entries[position:], position, len(self._entries), has_more=False)


def prepare_entries_for_display(entries: Iterable[TranscriptEntry], position: int, at: float) -> list[TranscriptEntry]:
    """Prepare the transcript entries of one log record for display: truncate long text and drop empty messages.

    Each entry gets the timestamp `at`, and a unique key made of the record's `position` and the entry's index.
    """
    return [
        entry.replace(
            text=truncate_middle(entry.text, TOOL_CHARS if entry.kind in {CALL, RESULT} else MESSAGE_CHARS),
            key=(position, index),
            at=at,
        )
        for index, entry in enumerate(entries)
        if entry.text.strip() or entry.kind in {CALL, RESULT}
    ]


def normalize_for_search(text: str) -> str:
    """Normalize text for searching: lowercase it, collapse whitespace and drop Markdown emphasis and code marks."""
    return " ".join(text.lower().translate(_STRIP_MARKDOWN).split())


def entry_matches_query(entry: TranscriptEntry, query: str) -> bool:
    """Return whether a message or tool call contains a normalized query. Tool output is not searched."""
    return entry.kind != RESULT and query in normalize_for_search(f"{entry.verb} {entry.text}")


def truncate_middle(text: str, limit: int) -> str:
    if len(text) <= limit:
        return text
    return f"{text[: limit // 2]}\n… {len(text) - limit:,} characters left out …\n{text[-limit // 2 :]}"


def build_tool_call_entry(call_id: str, tool: str, arguments: object) -> TranscriptEntry:
    """Build the entry for a tool call, with a verb such as "Ran" and a subject such as the command."""
    if talk := spell_talk_call(tool, arguments):
        return TranscriptEntry(CALL, talk, id=call_id, verb=RAN)
    verb = _VERB_OF_TOOL.get(tool.lower(), USED)
    subject = _summarize_tool_arguments(arguments)
    if files := list_patched_files(tool, arguments):
        verb = EDITED
        subject = "\n".join(files)
    return TranscriptEntry(CALL, f"{tool} {subject}".strip() if verb == USED else subject, id=call_id, verb=verb)


def merge_entry_versions(earlier: TranscriptEntry, later: TranscriptEntry) -> TranscriptEntry:
    """Return `later`, the newer version of a transcript entry, with the sort key of the `earlier` version.

    If the earlier version was a tool call marked as refused, the result is marked as refused too.
    """
    if earlier.verb == REFUSED:
        later = later.replace(verb=REFUSED, failed=True)
    return later.replace(key=earlier.key)


def label_tool_call_with_outcome(call: TranscriptEntry, result: TranscriptEntry | None) -> TranscriptEntry:
    """Return a tool call's entry with its leading verb, such as "Ran", changed to reflect the result.

    The verb becomes "Pending:" if there is no result yet, and says what went wrong if the call failed. A successful
    call is unchanged.
    """
    if result is None:
        return call.replace(verb=PENDING) if call.id else call
    return call.replace(verb=result.verb or TRIED) if result.failed else call


def _summarize_tool_arguments(arguments: object) -> str:
    """Return what a tool call is about: its command, question or other subject, else all its arguments as JSON."""
    if not isinstance(arguments, dict):
        return arguments if isinstance(arguments, str) else ""
    for value in (
        extract_shell_command(arguments),
        extract_question(arguments),
        *map(arguments.get, _SUBJECT_KEYS.split()),
    ):
        if value and isinstance(value, str):
            return value
    return json.dumps(arguments, ensure_ascii=False) if arguments else ""


class ConversationExcerpt(Record):
    first_prompt: str = ""
    newest: tuple[TranscriptEntry, ...] = ()
    """Entries after the first prompt, oldest first. A tool call says how it ended, but has no output."""
    has_gap: bool = False
    """Whether entries between the two may have been left out."""


def read_excerpt(log: TranscriptReader, kinds: Collection[str], max_chars: int) -> ConversationExcerpt:
    """Return the first prompt, and as many of the newest entries of these kinds as fit. Raises OSError."""
    first = _find_first_prompt(log)
    first_text = truncate_middle(first.text, max_chars // 2) if first else ""
    room = max_chars - len(first_text)
    position = None
    has_more = True
    newest: dict[object, TranscriptEntry] = {}
    results: dict[str, TranscriptEntry] = {}
    for _ in range(_MAX_PAGES):
        page = log.read_page_before(position)
        # Reading backwards finds each result before its call, and the latest version of an entry first.
        for entry in reversed(page.entries):
            identity = (entry.kind, entry.id or entry.key)
            if entry.kind == RESULT:
                results.setdefault(entry.id, entry.replace(text=""))
            elif entry.kind in kinds and identity not in newest and (first is None or entry.key > first.key):
                text = truncate_middle(entry.text, max_chars // 4)
                room -= len(text) + _ENTRY_OVERHEAD_CHARS
                if room < 0:
                    break
                labelled = label_tool_call_with_outcome(entry, results.get(entry.id)) if entry.verb else entry
                newest[identity] = labelled.replace(text=text)
        position = page.start
        has_more = page.has_more
        if room < 0 or not has_more:
            break
    return ConversationExcerpt(first_text, tuple(reversed(newest.values())), room < 0 or has_more)


def _find_first_prompt(log: TranscriptReader) -> TranscriptEntry | None:
    position = 0
    for _ in range(_MAX_PAGES):
        page = log.read_page_after(position)
        for entry in page.entries:
            is_bare_command = entry.text.startswith("/") and len(entry.text.split()) == 1  # such as /clear
            if entry.kind == PROMPT and not is_bare_command:
                return entry
        if not page.has_more:
            break
        position = page.end
    return None
