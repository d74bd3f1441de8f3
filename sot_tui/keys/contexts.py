"""The screens, dialogs and input modes that have their own keys.

Users write these names in their settings (`[keys.in_changes]`), so never change one.
"""

from enum import Enum


class KeyContext(Enum):
    """A screen, dialog or input mode that has its own key bindings."""

    EVERYWHERE = "everywhere"
    LISTS = "in a list"
    AGENTS = "in the list of agents"
    TERMINAL = "while you read a terminal or a conversation"
    WALL = "in the grid view"
    CHANGES = "in an agent's changes"
    COMMENT = "while you write a comment"
    PROMPT = "while you write a prompt"
    QUEUE = "in an agent's queue"
    EDIT_PROMPT = "while you edit a queued prompt"
    SEND_WHEN = "while you choose when a prompt is sent"
    PICK_AGENT = "while you choose an agent for a draft"
    MESSAGES = "in messages"
    COMPOSE = "while you write a message"
    DRAFTS = "in drafts"
    CONFIRM = "when you are asked to confirm"
    NEW_AGENT = "when you start an agent"
    PLAN = "in a plan"
    PROJECT = "when you set up a project"
    MERGE = "when you merge"
    PICK_TARGET = "while you choose a branch to merge into, or tasks to build on"
    MERGE_QUEUE = "in the merge queue"
    CHECK = "in a check's output"
    PULL_REQUEST = "in a pull request"
    PULL_REQUEST_TEXT = "while you edit a pull request's text"
    FEEDBACK = "in a pull request's feedback"
    CLEAR_LOCK = "when you clear a lock"
    LOCKS = "in the list of locks"
    EVENTS = "in the event log"
    HISTORY = "in conversations and finished work"
    REMOTE_TERMINAL = "in a terminal on another machine"
    QUESTION = "while you read a long question"
    ANSWER = "while you write an answer"
    DETAILS = "in the details"
    RENAME = "while you edit a name or note"
    THEME = "while you choose a theme"
    ACCOUNT = "while you choose an account or an agent to take over"
    HAND_OVER = "when you hand work over"
    MACHINES = "in the list of machines"
    ADD_MACHINE = "while you name a machine to add"
    HELP = "in the help"
    FILTER = "while you type a filter"
    SEARCH = "while you search a terminal, a conversation or changes"
    MESSAGE_SEARCH = "while you search messages"


DIALOGS = frozenset(
    {
        KeyContext.COMPOSE,
        KeyContext.CONFIRM,
        KeyContext.NEW_AGENT,
        KeyContext.PLAN,
        KeyContext.PROJECT,
        KeyContext.MERGE,
        KeyContext.PICK_TARGET,
        KeyContext.MERGE_QUEUE,
        KeyContext.CHECK,
        KeyContext.PULL_REQUEST,
        KeyContext.FEEDBACK,
        KeyContext.CLEAR_LOCK,
        KeyContext.HELP,
        KeyContext.ANSWER,
        KeyContext.DETAILS,
        KeyContext.RENAME,
        KeyContext.SEND_WHEN,
        KeyContext.THEME,
        KeyContext.ACCOUNT,
        KeyContext.HAND_OVER,
        KeyContext.MACHINES,
        KeyContext.ADD_MACHINE,
        KeyContext.QUEUE,
        KeyContext.PICK_AGENT,
    }
)
"""The modal contexts. Of the global keys, only the palette's works in them."""
TYPING = frozenset(
    {
        KeyContext.FILTER,
        KeyContext.SEARCH,
        KeyContext.MESSAGE_SEARCH,
        KeyContext.COMMENT,
        KeyContext.PROMPT,
        KeyContext.EDIT_PROMPT,
        KeyContext.PULL_REQUEST_TEXT,
    }
)
"""Contexts in which a text field has focus: keys insert text, except those that end the input."""
WITH_TEXT_FIELD = TYPING | {
    KeyContext.HAND_OVER,
    KeyContext.COMPOSE,
    KeyContext.NEW_AGENT,
    KeyContext.ANSWER,
    KeyContext.RENAME,
    KeyContext.SEND_WHEN,
    KeyContext.ADD_MACHINE,
    KeyContext.PICK_TARGET,
}
"""Contexts in which a key that types or edits text cannot be bound."""
DIALOGS_WITH_LIST = frozenset(
    {
        KeyContext.MERGE_QUEUE,
        KeyContext.THEME,
        KeyContext.ACCOUNT,
        KeyContext.MACHINES,
        KeyContext.QUEUE,
        KeyContext.PICK_AGENT,
    }
)
"""Dialogs in which the keys of `KeyContext.LISTS` work."""
