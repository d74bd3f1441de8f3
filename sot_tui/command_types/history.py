"""Commands that read conversation logs, search past conversations and list finished work."""

from sot_tui.agents.conversations import PastConversation
from sot_tui.agents.transcripts.reading.entries import TranscriptEntry
from sot_tui.base.records import Record
from sot_tui.client.command import READS, WRITES, Command, CommandOutcome, ResultWithErrorField
from sot_tui.command_types.terminals import UsesCallerEnvironment

CONVERSATIONS_LIMIT = 1000
FINISHED_TASKS_LIMIT = 10_000
"""The most results of one search, and the most tasks in the list of finished work."""


class ConversationPage(ResultWithErrorField):
    """Consecutive entries of a conversation log, oldest first, with their start and end positions in the log."""

    entries: tuple[TranscriptEntry, ...] = ()
    start: int = 0
    end: int = 0
    has_more: bool = False
    """Whether the log goes on in the direction in which it was read."""
    file_identity: str = ""
    was_replaced: bool = False
    """The log was truncated or replaced, so earlier positions mean nothing."""
    is_missing: bool = False
    error: str = ""


class ReadConversationPage(Command[ConversationPage], name="read_conversation", access=READS):
    """Return a part of a conversation log. The log must belong to a listed agent, or have been found by a search."""

    agent: str
    path: str
    conversation: str
    position: int | None = None
    """Where to read from; None is the end of the log."""
    forward: bool = False
    line: int = 0
    """If not 0, read forward from this line of the file instead."""
    query: str = ""
    """If not empty, skip ahead to the entries that contain this normalized text, and return only those."""
    file_identity: str = ""
    """As the previous page reported it."""


class ConversationSearchHit(Record):
    """A past conversation, as shown in the history list or in search results.

    It includes the text of one of its messages. In search results, that is the message that matched.
    """

    agent: str
    id: str
    path: str
    agent_folder: str
    """The agent's config folder that holds the log."""
    modified_at: float
    folder: str
    """The folder that the agent worked in."""
    title: str
    text: str
    line: int
    at: float


class ConversationSearchResults(ResultWithErrorField):
    """One batch of results from a search of past conversations, newest first. The search may still be running."""

    found: tuple[ConversationSearchHit, ...] = ()
    has_more: bool = False
    hidden_headless: int = 0
    warning: str = ""
    """Which logs could not be read in full."""
    error: str = ""


class SearchConversations(
    UsesCallerEnvironment, Command[ConversationSearchResults], name="search_conversations", access=READS
):
    """Start a search of past conversations, or fetch more of its results.

    A search stops by itself if the caller no longer fetches its results.
    """

    search_id: str
    """Chosen by the caller. The first command with an id starts the search."""
    terms: tuple[str, ...] = ()
    includes_headless: bool = False
    offset: int = 0
    """How many results the caller already has."""
    replaces: str = ""
    """The id of an earlier search to stop."""
    may_index: bool = False
    """Whether the search may update the index afterwards."""


class FinishedTask(Record):
    """A task that an agent has finished: one prompt from the user, and the agent's answer.

    The prompt's text is in the `conversation` field.
    """

    conversation: ConversationSearchHit
    answer: str
    ended: float
    secs: float
    branch: str
    files: tuple[str, ...]
    merge_status: str
    is_saved: bool
    """Whether its changes are merged, or committed on the main branch."""
    summary: str
    is_headless: bool


class FinishedTaskGroup(Record):
    """The finished tasks of one project in one period, newest first."""

    period: str
    is_today: bool
    project: str
    tasks: tuple[FinishedTask, ...]


# What became of a task.
LANDED = "landed"
REJECTED = "rejected"
STILL_OPEN = "open"
NO_CHANGE = "no change"
"""It was accepted, and had nothing to merge."""
REMOVED = "removed"
"""It is gone, and is known neither to have landed nor to have been rejected."""
UNKNOWN_OUTCOME = "unknown"


class PastTask(Record):
    """A task with a worktree of its own, as our own records know it. Its title is untrusted."""

    title: str
    project: str
    folder: str
    outcome: str
    began_at: float
    changed_at: float
    """When it was last known to finish, or to be decided."""
    agent: str | None = None
    """The id of its agent, while that is listed."""
    cost: float | None = None


class FinishedTasksThisWeek(ResultWithErrorField):
    """The tasks that agents finished this week, grouped by project. Today's groups come before the earlier ones."""

    groups: tuple[FinishedTaskGroup, ...] = ()
    left_out: int = 0
    """How many tasks are beyond `FINISHED_TASKS_LIMIT`."""
    warning: str = ""
    """Which logs could not be read in full."""
    error: str = ""
    past_tasks: tuple[PastTask, ...] = ()


class ListFinishedWork(UsesCallerEnvironment, Command[FinishedTasksThisWeek], name="list_finished_work", access=READS):
    """Return the tasks that agents finished today and this week."""

    today_start: float
    week_start: float
    """When the day and the week began for the caller, whose time zone may differ."""


class AlternativeResumeFolders(ResultWithErrorField):
    """Other folders in which to resume a past conversation, if its original folder is gone or not allowed."""

    repository: str = ""
    """If its folder was in a worktree that has been removed, that worktree's repository."""
    substitute: str = ""
    """A folder of its own, for use if agents may not be started in the original one."""
    error: str = ""
    way_back: str = ""
    """How to get the removed worktree back instead, if git still has its work."""


class FindAlternativeResumeFolders(Command[AlternativeResumeFolders], name="find_resume_folders", access=READS):
    """Return the folders in which a past conversation could be resumed instead of its original one."""

    folder: str
    past: PastConversation


class CreateFolderForResume(Command[CommandOutcome], name="create_substitute_folder", access=WRITES):
    """Create a substitute folder for resuming a conversation whose original folder cannot be used.

    The path is one that `FindAlternativeResumeFolders` proposed.
    """

    folder: str
