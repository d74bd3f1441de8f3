"""The table of all user actions and their keys.

Key bindings, the key line, the help and the palette are all built from this table, so they cannot disagree. A key has
the same meaning everywhere. Each action is implemented on its screen as `action_<name>`. Before it runs,
`BaseScreen.refusal_reason` is checked, and any reason is shown instead.
"""

from __future__ import annotations

from enum import Enum

from textual.binding import Binding

from sot_tui.base.light_typing import NamedTuple


class Where(Enum):
    """A screen, dialog or input mode that has its own key bindings."""

    EVERYWHERE = "everywhere"
    LINES = "in a list"
    NAV = "in the list of agents"
    ROW = "while you read a terminal or a conversation"
    WALL = "on the wall"
    CHANGES = "in an agent's changes"
    COMMENT = "while you write a comment"
    PROMPT = "while you write a prompt"
    QUEUE = "in an agent's queue"
    EDIT_PROMPT = "while you edit a queued prompt"
    PICK_AGENT = "while you choose an agent for a draft"
    MAIL = "in messages"
    COMPOSE = "while you write a message"
    UNSENT = "in drafts"
    CONFIRM = "when you are asked to confirm"
    SPAWN = "when you start an agent"
    MERGE = "when you merge"
    RECOVER = "when you clear a lock"
    LOCKS = "in the list of locks"
    EVENTS = "in the event log"
    HISTORY = "in conversations and finished work"
    FAR = "at a terminal on another machine"
    WHOLE = "at a long question"
    OWN_WORDS = "while you write an answer"
    DETAILS = "in the details"
    NAME = "while you edit a name or note"
    THEME = "while you choose a theme"
    ACCOUNT = "while you choose an account"
    HELP = "in the help"
    FILTER = "while you type a filter"
    HITS = "while you search a terminal or a conversation"
    WORDS = "while you search messages"


class Action(NamedTuple):
    """A user action in one key context, with its keys and help text."""

    where: Where
    name: str
    keys: tuple[str, ...]
    label: str
    """One or two words for the key line. Empty for obvious keys, such as the arrows."""
    help: str
    """One sentence for the help and the palette."""
    writes: bool = False
    """Whether the action can write to disk. A read-only dashboard refuses such actions."""
    each: bool = False
    """Whether the pressed key is passed to the action as an argument. Such keys are displayed as a range."""


_KEYS = "Show the keys that work here."
_DRAFTS = "Show drafts, and prompts or messages that could not be sent."
_NEW_LINE = "Start a new line."
_EDITOR = "Continue writing in your editor."
_SWITCH = "Switch between the agent's terminal and its conversation."
_TOOL_CALLS = "Unfold or fold the tool calls in the conversation."
_RECOVER = "Clear a lock that a dead process has left on the address book."

TABLE = (
    Action(
        Where.NAV,
        "answer",
        tuple("0123456789"),
        "",
        "Answer the question; 0 is always No. If part of it is hidden, show it all first.",
        writes=True,
        each=True,
    ),
    Action(
        Where.NAV,
        "open",
        ("enter",),
        "type",
        "Type in its terminal, go to its tmux pane, or open its messages. Submits ticks.",
    ),
    Action(
        Where.NAV,
        "go_on",
        ("C",),
        "continue",
        "Continue this interrupted agent, or else all that are interrupted or stopped by a usage limit.",
        writes=True,
    ),
    Action(Where.NAV, "run_again", ("a",), "run again", "Run an ended agent again.", writes=True),
    Action(Where.NAV, "account", ("U",), "account", "Move it to another account. Asks first.", writes=True),
    Action(Where.NAV, "queue", ("Q",), "queue", "Edit, reorder, remove, pause or resume its queued prompts."),
    Action(Where.NAV, "clear_done", ("d",), "mark seen", "Mark finished work as seen, as a click does.", writes=True),
    Action(Where.NAV, "unclear", ("backspace",), "undo", 'Undo the last "mark seen".', writes=True),
    Action(Where.NAV, "next_need", ("space",), "next need", "Go to the next agent who needs you."),
    Action(Where.NAV, "changes", ("f",), "changes", "Show what this agent has changed, and comment on it."),
    Action(Where.NAV, "merge", ("M",), "merge", "Merge its branch, and clean up. Shows the plan first.", writes=True),
    Action(Where.NAV, "new", ("n",), "new agent", "Start an agent.", writes=True),
    Action(
        Where.NAV,
        "reply",
        ("r",),
        "prompt",
        "Prompt this agent or all marked ones, or answer in words. A shell or a peer gets a message.",
        writes=True,
    ),
    Action(Where.NAV, "switch_view", ("t",), "conversation", _SWITCH),
    Action(Where.NAV, "unsent", ("u",), "drafts", _DRAFTS),
    Action(
        Where.NAV, "open_mail", ("m",), "messages", 'Read this agent\'s messages, or your own if "You" is selected.'
    ),
    Action(Where.NAV, "wall", ("w",), "wall", "Watch up to nine agents side by side."),
    Action(
        Where.NAV, "filter", ("slash",), "filter", "Filter the list: any text, is:needs, state:idle, host:name, !not."
    ),
    Action(Where.NAV, "end", ("x",), "end", "End the agent, or remove an ended one. Asks first.", writes=True),
    Action(Where.NAV, "aside", ("z",), "snooze", "Snooze it until something changes, or undo that.", writes=True),
    Action(Where.NAV, "look", ("v",), "scroll back", "Scroll, search and copy in its terminal or conversation."),
    Action(Where.NAV, "to_terminal", ("right",), "", "Same as v."),
    Action(Where.NAV, "tool_calls", ("O",), "", _TOOL_CALLS),
    Action(Where.NAV, "zoom", ("Z",), "full screen", "Type in its terminal on the full screen."),
    Action(Where.NAV, "shell", ("exclamation_mark",), "shell", "Open a shell in this agent's folder.", writes=True),
    Action(Where.NAV, "details", ("I",), "details", "Show details: why it has this status, and since when."),
    Action(Where.NAV, "conversations", ("h",), "history", "Search all conversations, and resume or fork one."),
    Action(Where.NAV, "finished", ("W",), "", "Show the work that was finished today and this week."),
    Action(Where.NAV, "mark", ("plus",), "mark", "Mark or unmark it, for the wall or for one prompt to several."),
    Action(Where.NAV, "rename", ("N",), "rename", "Give it a name and a note that only you see.", writes=True),
    Action(Where.NAV, "pin", ("p",), "pin", "Pin it to the top of its section, or unpin it.", writes=True),
    Action(Where.NAV, "compose", ("c",), "", "Write a new message to anybody.", writes=True),
    Action(Where.NAV, "broadcast", ("b",), "", "Write to all agents at once.", writes=True),
    Action(Where.NAV, "away", ("A",), "", "Toggle away mode: more prompts are held for you here.", writes=True),
    Action(Where.NAV, "copy", ("y",), "", "Copy the agent's address."),
    Action(Where.NAV, "events", ("e",), "", "Show the event log."),
    Action(Where.NAV, "locks", ("l",), "", "Show who holds the locks of the address book and the inboxes."),
    Action(Where.NAV, "hooks", ("H",), "", "Set up your other terminals. Asks first.", writes=True),
    Action(Where.NAV, "pushes", ("P",), "", "Set up push notifications to your phone. Asks first.", writes=True),
    Action(Where.NAV, "recover", ("ctrl+r",), "", _RECOVER),
    Action(Where.NAV, "back", ("escape",), "", "Clear the filter, or else the marks."),
    Action(Where.ROW, "type", ("enter", "i"), "type", "Type in this terminal, or go to its tmux pane.", writes=True),
    Action(Where.ROW, "search", ("slash",), "search", "Search the terminal and its history, or the conversation."),
    Action(Where.ROW, "copy_text", ("y",), "copy", "Copy the selection, else the screen or the last visible answer."),
    Action(Where.ROW, "tool_calls", ("O",), "tool calls", _TOOL_CALLS),
    Action(Where.ROW, "switch_view", ("t",), "conversation", _SWITCH),
    Action(Where.ROW, "run_again", ("a",), "run again", "Run an ended agent again.", writes=True),
    Action(Where.ROW, "end", ("x",), "end", "End the agent, or remove an ended one. Asks first.", writes=True),
    Action(Where.ROW, "open_mail", ("m",), "messages", "Read this agent's messages."),
    Action(Where.ROW, "zoom", ("Z",), "full screen", "Give the terminal the full screen, or show the list again."),
    Action(Where.ROW, "to_list", ("left",), "", "Go to the list."),
    Action(Where.ROW, "to_terminal", ("right",), "", "Go from the list to the terminal."),
    Action(
        Where.ROW,
        "back",
        ("escape", "ctrl+right_square_bracket"),
        "back",
        "Scroll to the end; then go back to the list.",
    ),
    Action(Where.WALL, "open", ("enter",), "type", "Type in the terminal, or read the conversation; then come back."),
    Action(Where.WALL, "left", ("left", "shift+tab"), "select", "Select the previous terminal."),
    Action(Where.WALL, "right", ("right", "tab"), "", "Select the next terminal."),
    Action(Where.WALL, "up", ("up", "k"), "", "Select the terminal above."),
    Action(Where.WALL, "down", ("down", "j"), "", "Select the terminal below."),
    Action(Where.WALL, "next_need", ("space",), "next need", "Go to the next agent who needs you."),
    Action(Where.WALL, "recover", ("ctrl+r",), "", _RECOVER),
    Action(Where.WALL, "back", ("escape", "w"), "back", "Go back to the list."),
    Action(
        Where.CHANGES, "comment", ("c",), "comment", "Comment on the line or range, or edit a comment.", writes=True
    ),
    Action(Where.CHANGES, "send", ("ctrl+s",), "send", "Send your comments as one prompt.", writes=True),
    Action(Where.CHANGES, "view", ("tab",), "view", "Switch: since you last looked, all, not committed."),
    Action(Where.CHANGES, "merge", ("M",), "merge", "Merge this work. Shows what will happen first.", writes=True),
    Action(Where.CHANGES, "to_files", ("left",), "files", "Go to the list of files and comments."),
    Action(Where.CHANGES, "to_diff", ("right",), "", "Go to the diff."),
    Action(Where.CHANGES, "open_outside", ("o",), "editor", "Open this line in your editor or viewer.", writes=True),
    Action(Where.CHANGES, "range", ("V",), "range", "Start a range of lines to comment on.", writes=True),
    Action(Where.CHANGES, "fold", ("enter",), "fold", "Show folded lines. On a file's name, fold or unfold the file."),
    Action(Where.CHANGES, "delete", ("delete", "D"), "delete", "Delete the comment. Asks first.", writes=True),
    Action(Where.CHANGES, "next_change", ("right_square_bracket",), "next change", "Go to the next change."),
    Action(Where.CHANGES, "previous_change", ("left_square_bracket",), "", "Go to the previous change."),
    Action(Where.CHANGES, "copy", ("y",), "", "Copy the comments that are ready to send."),
    Action(Where.CHANGES, "reload", ("R",), "refresh", "Read the changes again."),
    Action(Where.CHANGES, "recover", ("ctrl+r",), "", _RECOVER),
    Action(Where.CHANGES, "back", ("escape",), "back", "End the range, or else go back. Comments are kept."),
    Action(Where.COMMENT, "keep", ("enter",), "add comment", "Add the comment, ready to send."),
    Action(Where.COMMENT, "new_line", ("alt+enter", "ctrl+j"), "new line", _NEW_LINE),
    Action(Where.COMMENT, "send", ("ctrl+s",), "", "Add the comment, and send all that are ready."),
    Action(Where.COMMENT, "back", ("escape",), "close", "Stop writing. A draft is kept, but not sent."),
    Action(Where.PROMPT, "send", ("enter", "ctrl+s"), "send", "Send the prompt. A busy agent gets it after its turn."),
    Action(Where.PROMPT, "new_line", ("ctrl+j", "alt+enter"), "new line", _NEW_LINE),
    Action(Where.PROMPT, "back", ("escape",), "keep draft", "Close, and keep the draft."),
    Action(Where.PROMPT, "open_outside", ("ctrl+o",), "editor", _EDITOR),
    Action(Where.QUEUE, "pause", ("z",), "pause", "Pause the queue, or resume it.", writes=True),
    Action(Where.QUEUE, "edit", ("enter",), "edit", "Edit the selected prompt.", writes=True),
    Action(Where.QUEUE, "delete", ("delete", "D"), "remove", "Remove it from the queue. Asks first.", writes=True),
    Action(Where.QUEUE, "earlier", ("K", "shift+up"), "up", "Move it up, to be sent earlier.", writes=True),
    Action(Where.QUEUE, "later", ("J", "shift+down"), "down", "Move it down, to be sent later.", writes=True),
    Action(Where.QUEUE, "copy", ("y",), "", "Copy the prompt."),
    Action(Where.QUEUE, "back", ("escape",), "close", "Close the queue."),
    Action(Where.QUEUE, "keys", ("question_mark",), "help", _KEYS),
    Action(Where.EDIT_PROMPT, "send", ("enter", "ctrl+s"), "save", "Put this text in the place of the queued one."),
    Action(Where.EDIT_PROMPT, "new_line", ("ctrl+j", "alt+enter"), "new line", _NEW_LINE),
    Action(Where.EDIT_PROMPT, "back", ("escape",), "keep draft", "Leave the queue as it is; your edit is a draft."),
    Action(Where.EDIT_PROMPT, "open_outside", ("ctrl+o",), "editor", _EDITOR),
    Action(Where.PICK_AGENT, "keep", ("enter",), "choose", "Open the draft as a prompt for this agent."),
    Action(Where.PICK_AGENT, "back", ("escape",), "cancel", "Leave the draft as it is."),
    Action(Where.LOCKS, "recover", ("ctrl+r", "enter"), "clear lock", _RECOVER),
    Action(Where.LOCKS, "reload", ("R",), "refresh", "Check all locks again."),
    Action(Where.LOCKS, "back", ("escape",), "back", "Go back."),
    Action(
        Where.WHOLE,
        "answer",
        tuple("0123456789"),
        "",
        "Answer; 0 is always No. Until you have seen it all, a Yes shows the next page.",
        writes=True,
        each=True,
    ),
    Action(
        Where.WHOLE,
        "open",
        ("enter",),
        "its terminal",
        "Submit your ticks, or go to the terminal if no number answers.",
    ),
    Action(Where.WHOLE, "page_down", ("pagedown",), "next page", "Show the next page."),
    Action(Where.WHOLE, "page_up", ("pageup",), "previous page", "Show the previous page."),
    Action(Where.WHOLE, "down", ("down", "j"), "", "One line down."),
    Action(Where.WHOLE, "up", ("up", "k"), "", "One line up."),
    Action(Where.WHOLE, "back", ("escape",), "back", "Go back without answering."),
    Action(Where.OWN_WORDS, "send", ("enter",), "send", "Send the answer.", writes=True),
    Action(Where.OWN_WORDS, "back", ("escape",), "back", "Go back without answering; your text is kept."),
    Action(Where.DETAILS, "back", ("escape", "I", "enter"), "close", "Close the details."),
    Action(Where.NAME, "keep", ("enter",), "save", "Save the name and the note."),
    Action(Where.NAME, "next", ("tab", "down", "up"), "next field", "Go to the other field."),
    Action(Where.NAME, "back", ("escape",), "cancel", "Close without saving."),
    Action(Where.THEME, "keep", ("enter",), "keep", "Use this theme from now on."),
    Action(Where.THEME, "back", ("escape",), "cancel", "Go back to the theme you had."),
    Action(Where.ACCOUNT, "keep", ("enter",), "choose", "Choose this account."),
    Action(Where.ACCOUNT, "back", ("escape",), "cancel", "Keep the account it has."),
    Action(Where.FAR, "open_mail", ("m",), "messages", "Read this agent's messages."),
    Action(Where.FAR, "back", ("escape",), "back", "Go back."),
    Action(Where.EVENTS, "filter", ("slash",), "filter", "Filter the log: any text, kind:mail, !not."),
    Action(Where.EVENTS, "copy", ("y",), "copy", "Copy the selected line."),
    Action(Where.EVENTS, "recover", ("ctrl+r",), "", _RECOVER),
    Action(Where.EVENTS, "back", ("escape",), "back", "Clear the filter, or else go back."),
    Action(Where.HISTORY, "take_up", ("enter",), "resume", "Continue this conversation in the list.", writes=True),
    Action(Where.HISTORY, "fork", ("F",), "fork", "Continue in a copy; the original stays as it is.", writes=True),
    Action(Where.HISTORY, "search", ("slash",), "search", "Change the words to look for."),
    Action(Where.HISTORY, "pane_right", ("right",), "read", "Scroll in the conversation."),
    Action(Where.HISTORY, "pane_left", ("left",), "", "Go back to the results."),
    Action(Where.HISTORY, "finished", ("W",), "finished work", "Show the work that was finished today and this week."),
    Action(Where.HISTORY, "conversations", ("h",), "history", "Search all conversations."),
    Action(Where.HISTORY, "copy", ("y",), "copy id", "Copy the conversation's id."),
    Action(Where.HISTORY, "tool_calls", ("O",), "tool calls", _TOOL_CALLS),
    Action(Where.HISTORY, "headless", ("full_stop",), "headless", "Show or hide runs by scripts, such as claude -p."),
    Action(Where.HISTORY, "reload", ("R",), "", "Read the conversations again."),
    Action(Where.HISTORY, "back", ("escape",), "back", "Go back."),
    Action(Where.MAIL, "reply", ("r",), "reply", "Reply to the selected message.", writes=True),
    Action(Where.MAIL, "open_letter", ("enter",), "open", "Open the selected message; from a search, in its inbox."),
    Action(Where.MAIL, "next_need", ("space",), "next unread", "Go to your next unread message."),
    Action(Where.MAIL, "compose", ("c",), "new message", "Write a new message to anybody.", writes=True),
    Action(Where.MAIL, "search", ("slash",), "search", "Search all inboxes."),
    Action(Where.MAIL, "pane_left", ("left",), "panes", "Go from the message to the index, and on to the agents."),
    Action(Where.MAIL, "pane_right", ("right",), "", "Go from the index to the message."),
    Action(Where.MAIL, "threads", ("t",), "threads", "Show the conversation with each agent."),
    Action(Where.MAIL, "sent", ("s",), "sent", "Show sent messages, and whether they were read."),
    Action(Where.MAIL, "broadcast", ("b",), "to all", "Write to all agents at once.", writes=True),
    Action(Where.MAIL, "copy", ("y",), "copy", "Copy the message."),
    Action(Where.MAIL, "open_outside", ("o",), "editor", "Open the whole message in your editor.", writes=True),
    Action(Where.MAIL, "unsent", ("u",), "drafts", _DRAFTS),
    Action(Where.MAIL, "reload", ("R",), "refresh", "Load the messages again."),
    Action(Where.MAIL, "recover", ("ctrl+r",), "", _RECOVER),
    Action(Where.MAIL, "back", ("escape",), "back", "Go back."),
    Action(Where.COMPOSE, "send", ("ctrl+s",), "send", "Send the message.", writes=True),
    Action(Where.COMPOSE, "complete", ("tab",), "complete", "Accept the suggested address, or go to the next field."),
    Action(Where.COMPOSE, "known_up", ("up",), "", "Select the suggestion above."),
    Action(Where.COMPOSE, "known_down", ("down",), "", "Select the suggestion below."),
    Action(Where.COMPOSE, "open_outside", ("ctrl+o",), "editor", _EDITOR),
    Action(Where.COMPOSE, "back", ("escape",), "keep draft", "Close, and keep the draft."),
    Action(Where.COMPOSE, "keys", ("f1",), "help", _KEYS),
    Action(Where.UNSENT, "open_draft", ("enter",), "open", "Continue writing the selected draft."),
    Action(Where.UNSENT, "send", ("ctrl+s",), "send again", "Send it as it is.", writes=True),
    Action(Where.UNSENT, "reply", ("r",), "prompt", "Make it a prompt for an agent of your choice.", writes=True),
    Action(Where.UNSENT, "copy", ("y",), "copy", "Copy its text."),
    Action(Where.UNSENT, "delete", ("delete", "D"), "delete", "Delete it. Asks first.", writes=True),
    Action(Where.UNSENT, "recover", ("ctrl+r",), "", _RECOVER),
    Action(Where.UNSENT, "back", ("escape",), "back", "Go back."),
    Action(Where.CONFIRM, "back", ("escape",), "cancel", "Cancel; nothing changes."),
    Action(Where.CONFIRM, "other", ("left",), "choose", "Go to the button on the left."),
    Action(Where.CONFIRM, "other_next", ("right",), "", "Go to the button on the right."),
    Action(Where.CONFIRM, "keep", ("enter",), "press", "Press the chosen button."),
    Action(Where.SPAWN, "start", ("ctrl+s",), "start", "Start the agent.", writes=True),
    Action(
        Where.SPAWN,
        "complete",
        ("tab",),
        "complete",
        "Accept the suggested folder or account, or go to the next field.",
    ),
    Action(Where.SPAWN, "known_up", ("up",), "", "Select the suggestion above."),
    Action(Where.SPAWN, "known_down", ("down",), "", "Select the suggestion below."),
    Action(Where.SPAWN, "back", ("escape",), "close", "Close; what you filled in is kept."),
    Action(Where.SPAWN, "keys", ("f1",), "help", _KEYS),
    Action(Where.MERGE, "start", ("ctrl+s",), "confirm", "Do what the dialog says.", writes=True),
    Action(Where.MERGE, "reply", ("r",), "ask agent", "Ask the agent to resolve, fix or commit.", writes=True),
    Action(Where.MERGE, "back", ("escape",), "cancel", "Close, and stop a running check."),
    Action(Where.MERGE, "merge", ("M",), "method", "Switch between merge, squash and pull request."),
    Action(Where.MERGE, "reload", ("R",), "refresh", "Look at both branches again."),
    Action(Where.MERGE, "other", ("left",), "", "Go to the button or choice on the left."),
    Action(Where.MERGE, "other_next", ("right",), "", "Go to the button or choice on the right."),
    Action(Where.MERGE, "up", ("up",), "", "Go to the previous field."),
    Action(Where.MERGE, "down", ("down",), "", "Go to the next field."),
    Action(Where.MERGE, "page_up", ("pageup",), "", "One page up."),
    Action(Where.MERGE, "page_down", ("pagedown",), "", "One page down."),
    Action(Where.MERGE, "keys", ("question_mark",), "help", _KEYS),
    Action(Where.RECOVER, "back", ("escape",), "close", "Close; nothing changes."),
    Action(
        Where.RECOVER,
        "recover",
        ("ctrl+r",),
        "clear lock",
        "Check again that its holder is dead, then clear the lock.",
        writes=True,
    ),
    Action(Where.HELP, "back", ("escape", "question_mark", "f1", "enter"), "close", "Close the help."),
    Action(Where.FILTER, "keep", ("enter",), "keep filter", "Keep the filter, and go to the list."),
    Action(Where.FILTER, "back", ("escape",), "show all", "Clear the filter."),
    Action(Where.HITS, "further_up", ("up",), "up", "Go to the previous match."),
    Action(Where.HITS, "further_down", ("down",), "down", "Go to the next match."),
    Action(Where.HITS, "back", ("escape",), "close", "End the search, and stay at the match."),
    Action(Where.WORDS, "keep", ("enter",), "results", "Go to the results."),
    Action(Where.WORDS, "back", ("escape",), "back", "Go back."),
    Action(Where.LINES, "up", ("up", "k"), "", "One line up."),
    Action(Where.LINES, "down", ("down", "j"), "", "One line down."),
    Action(Where.LINES, "page_up", ("pageup",), "", "One page up."),
    Action(Where.LINES, "page_down", ("pagedown",), "", "One page down."),
    Action(Where.LINES, "first", ("home", "g"), "", "Go to the first line."),
    Action(Where.LINES, "last", ("end", "G"), "", "Go to the last line."),
    Action(Where.EVERYWHERE, "keys", ("question_mark",), "help", _KEYS),
    Action(Where.EVERYWHERE, "command_palette", ("ctrl+p",), "", "Find any action or agent by name."),
    Action(Where.EVERYWHERE, "change_theme", ("T",), "", "Choose a theme."),
    Action(Where.EVERYWHERE, "quit", ("q",), "quit", "Close the dashboard. Your agents keep running."),
)
"""Every action, in key line order: the most used come first."""

DIALOGS = frozenset(
    {
        Where.COMPOSE,
        Where.CONFIRM,
        Where.SPAWN,
        Where.MERGE,
        Where.RECOVER,
        Where.HELP,
        Where.OWN_WORDS,
        Where.DETAILS,
        Where.NAME,
        Where.THEME,
        Where.ACCOUNT,
        Where.QUEUE,
        Where.PICK_AGENT,
    }
)
"""The modal contexts. Of the global keys, only the palette's works in them."""
TYPING = frozenset({Where.FILTER, Where.HITS, Where.WORDS, Where.COMMENT, Where.PROMPT, Where.EDIT_PROMPT})
"""Contexts in which a text field has focus: keys insert text, except those that end the input."""
_RUN_AT_ONCE = frozenset({Where.EVERYWHERE, Where.LINES})
"""Contexts whose actions belong to the app or to a list widget, and are never refused."""

_BY_NAME = {(action.where, action.name): action for action in TABLE}
_SPOKEN = {
    "enter": "enter",
    "escape": "esc",
    "question_mark": "?",
    "f1": "F1",
    "ctrl+p": "^p",
    "space": "space",
    "up": "↑",
    "down": "↓",
    "pageup": "pgup",
    "pagedown": "pgdn",
    "home": "home",
    "end": "end",
    "ctrl+s": "^s",
    "ctrl+o": "^o",
    "ctrl+j": "^j",
    "slash": "/",
    "plus": "+",
    "full_stop": ".",
    "left_square_bracket": "[",
    "right_square_bracket": "]",
    "exclamation_mark": "!",
    "tab": "tab",
    "left": "←",
    "right": "→",
    "delete": "del",
    "ctrl+r": "^r",
    "ctrl+right_square_bracket": "^]",
}


def of(context: Where) -> tuple[Action, ...]:
    """Return the actions of a key context, excluding the global ones."""
    return tuple(action for action in TABLE if action.where is context)


def named(context: Where, name: str) -> Action:
    """Look up an action by name. The agent list also has the terminal's actions, since they share a screen."""
    return _BY_NAME.get((context, name)) or _BY_NAME[Where.ROW if context is Where.NAV else context, name]


def call(action: Action) -> str:
    """Return the Textual action string. Screen actions go through `action_act`, which may refuse them."""
    if action.where in TYPING:
        return f"typed('{action.name}')"
    return action.name if action.where in _RUN_AT_ONCE else f"act('{action.name}')"


def call_from_anywhere(action: Action) -> str:
    """Return the Textual action string, prefixed with `app.` or `screen.` so that any widget can run it."""
    return f"{'app' if action.where is Where.EVERYWHERE else 'screen'}.{call(action)}"


def bindings(context: Where, scope: str = "") -> list[Binding]:
    return [
        Binding(keys, scope + target, action.label or action.help, show=False)
        for action in of(context)
        for keys, target in _runs(action)
    ]


def _runs(action: Action) -> list[tuple[str, str]]:
    """Return the (keys, Textual action string) pairs to bind for an action."""
    if action.each:
        return [(key, call_with(action, key)) for key in action.keys]
    return [(",".join(action.keys), call(action))]


def call_with(action: Action, key: str) -> str:
    return f"act('{action.name}', '{key}')"


def spoken(key: str) -> str:
    """Return the display name of a key, such as `^p` for `ctrl+p`."""
    return _SPOKEN.get(key, key)


def spoken_keys(action: Action) -> str:
    """Return how all keys of an action are called on the screen."""
    # 0 is not one of the numbered answers; the action's text explains it.
    return "1-9" if action.each else " ".join(map(spoken, action.keys))


def shown_key(action: Action) -> str:
    """Return the key to show in the key line: the action's first key, or both arrows for `left`."""
    return "←→" if action.keys[0] == "left" else spoken(action.keys[0])
