"""The table of all user actions and their default keys.

Key bindings, the line of key hints, the help and the command palette are all built from this table, so they cannot
disagree. Each action is implemented on its screen as `action_<name>`. It runs only if
`BaseScreen.explain_why_action_unavailable` is empty; otherwise that reason is shown. Users write action names in their
settings, so never change one.
"""

from sot_tui.base.records import Record
from sot_tui.keys.contexts import KeyContext


class UserAction(Record):
    """An action that the user can run in one key context (a screen or input mode), with its keys and help text."""

    where: KeyContext
    name: str
    keys: tuple[str, ...]
    label: str
    """One or two words for the key line. Empty for obvious keys, such as the arrows."""
    help: str
    """One sentence for the help and the palette."""
    writes: bool = False
    """Whether the action can write to disk. A read-only dashboard refuses such actions."""
    takes_key: bool = False
    """Whether the pressed key is passed to the action as an argument. Such keys are displayed as a range."""
    gives_way: bool = False
    """Whether the action loses its key to a user's binding. Set this on a new action, so that old settings work."""
    added_keys: tuple[str, ...] = ()
    """Those of `keys` that are newer than the action. A user's binding takes such a key, and leaves the others."""


_KEYS_HELP = "Show the keys that work here."
_DRAFTS = "Show drafts, and prompts or messages that could not be sent."
_NEW_LINE = "Start a new line."
_SUGGESTION_UP = "Select the suggestion above. In an empty text box, recall an earlier prompt."
_SUGGESTING = ("complete", "suggestion_up", "suggestion_down")
_EDITOR = "Continue writing in your editor."
_SWITCH = "Switch between the agent's terminal and its conversation."
_TOOL_CALLS = "Unfold or fold the tool calls in the conversation."
_PROJECT = "Choose the files that the project's worktrees get, and its set-up and check commands."
_REVIEW = "Have another agent review the work, or stop that. Asks first."
_ANSWER = "Answer the question; 0 is always No. If part of it is hidden, show it all first."
_PREVIOUS = "Type in the previous terminal."
_RECOVER = "Unlock the address book (the list of agents) after a crash."


def _list_text_box_actions(where: KeyContext, *names: str) -> list[UserAction]:
    """Return actions that mean the same in every text box."""
    shared = {
        "new_line": (("ctrl+j", "alt+enter"), _NEW_LINE),
        "open_editor": (("ctrl+o",), _EDITOR),
        "complete": (("tab",), "Accept the suggested @file, /command or #issue."),
        "suggestion_up": (("up",), _SUGGESTION_UP),
        "suggestion_down": (("down",), "Select the suggestion below, or recall a later prompt."),
        "paste_image": (("ctrl+v",), "Attach the image on the clipboard."),
    }
    actions = []
    for name in names:
        keys, help_text = shared[name]
        label = "new line" if name == "new_line" else ""
        actions.append(UserAction(where, name, keys, label, help_text, gives_way=True))
    return actions


def _make_accept_action(where: KeyContext, label: str, help_text: str) -> UserAction:
    """Return the action that submits a one-line text box. Ctrl+S does that in every text box."""
    return UserAction(where, "accept", ("enter", "ctrl+s"), label, help_text, added_keys=("ctrl+s",))


_ACTIONS = (
    UserAction(KeyContext.AGENTS, "answer", tuple("0123456789"), "", _ANSWER, writes=True, takes_key=True),
    UserAction(
        KeyContext.AGENTS,
        "allow_all",
        ("ctrl+y",),
        "allow all",
        "Allow this command once for every task that asks for it. Asks first.",
        writes=True,
        gives_way=True,
    ),
    UserAction(
        KeyContext.AGENTS,
        "open",
        ("enter",),
        "type",
        "Type in its terminal, go to its tmux pane, or open its messages or proposal. Submits a multiple choice.",
    ),
    UserAction(
        KeyContext.AGENTS,
        "continue_agents",
        ("C",),
        "continue",
        "Continue this stopped agent, or else all that an interruption, a logout or a usage limit has stopped.",
        writes=True,
    ),
    UserAction(
        KeyContext.AGENTS,
        "interrupt",
        ("ctrl+x",),
        "stop turn",
        "Stop its turn, as Esc does, and pause its queue.",
        writes=True,
        gives_way=True,
    ),
    UserAction(
        KeyContext.AGENTS,
        "run_again",
        ("a",),
        "run again",
        "Run an ended agent again, or a planned task now.",
        writes=True,
    ),
    UserAction(KeyContext.AGENTS, "move_up", ("K",), "up", "Move a planned task up.", writes=True, gives_way=True),
    UserAction(
        KeyContext.AGENTS, "move_down", ("J",), "down", "Move a planned task down.", writes=True, gives_way=True
    ),
    UserAction(
        KeyContext.AGENTS,
        "account",
        ("U",),
        "hand over",
        "Hand its work to another account, agent or conversation.",
        writes=True,
    ),
    UserAction(
        KeyContext.AGENTS, "queue", ("Q",), "queue", "Edit, reorder, remove, pause or resume its queued prompts."
    ),
    UserAction(
        KeyContext.AGENTS, "mark_seen", ("d",), "mark seen", "Mark finished work as seen, as a click does.", writes=True
    ),
    UserAction(
        KeyContext.AGENTS,
        "undo",
        ("backspace",),
        "mark unseen",
        'Undo the last "mark seen", or the selected task\'s rejection.',
        writes=True,
    ),
    UserAction(
        KeyContext.AGENTS,
        "feedback",
        ("E",),
        "feedback",
        "Read its check's output or its pull request's feedback, and send that to it. Or unblock its landing.",
        writes=True,
    ),
    UserAction(KeyContext.AGENTS, "next_waiting", ("space",), "who needs you", "Go to the next agent who needs you."),
    UserAction(
        KeyContext.AGENTS, "changes", ("f",), "changes", "Read its changes, and then each task that waits for you."
    ),
    UserAction(
        KeyContext.AGENTS,
        "merge",
        ("M",),
        "merge",
        "Commit in a main checkout, merge the accepted tasks or this branch, or open a pull request. Asks first.",
        writes=True,
    ),
    UserAction(
        KeyContext.AGENTS, "merge_queue", ("L",), "", "Show the merge queue: follow, cancel, ask for a fix or undo."
    ),
    UserAction(KeyContext.AGENTS, "new_agent", ("n",), "new agent", "Start an agent.", writes=True),
    UserAction(
        KeyContext.AGENTS,
        "reply",
        ("r",),
        "prompt",
        "Prompt this agent or all marked ones, or answer in words. An agent that cannot be prompted gets a message.",
        writes=True,
    ),
    UserAction(KeyContext.AGENTS, "switch_view", ("t",), "conversation", _SWITCH),
    UserAction(KeyContext.AGENTS, "drafts", ("u",), "drafts", _DRAFTS),
    UserAction(
        KeyContext.AGENTS,
        "messages",
        ("m",),
        "messages",
        "Read your unread messages, or else the selected agent's last thread.",
    ),
    UserAction(KeyContext.AGENTS, "wall", ("w",), "grid view", "Show several agents side by side."),
    UserAction(KeyContext.AGENTS, "previous_terminal", ("minus",), "", _PREVIOUS, writes=True, gives_way=True),
    UserAction(
        KeyContext.AGENTS,
        "filter",
        ("slash",),
        "filter",
        "Filter the list: any text, is:needs, state:idle, host:name, !not.",
    ),
    UserAction(
        KeyContext.AGENTS,
        "end",
        ("x",),
        "end",
        "End or remove this agent or all marked ones, or discard a worktree. Asks first. "
        "A task that waits for you is rejected instead.",
        writes=True,
    ),
    UserAction(
        KeyContext.AGENTS, "snooze", ("z",), "snooze", "Snooze it until something changes, or undo that.", writes=True
    ),
    UserAction(
        KeyContext.AGENTS,
        "scroll_back",
        ("v",),
        "scroll back",
        "Scroll, search and copy in its terminal or conversation.",
    ),
    UserAction(
        KeyContext.AGENTS, "to_terminal", ("right",), "", "Go to its terminal or conversation, to scroll there."
    ),
    UserAction(KeyContext.AGENTS, "tool_calls", ("O",), "", _TOOL_CALLS),
    UserAction(KeyContext.AGENTS, "zoom", ("Z",), "full screen", "Type in its terminal on the full screen."),
    UserAction(
        KeyContext.AGENTS, "divider_left", ("less_than_sign",), "", "Move the divider to the left.", gives_way=True
    ),
    UserAction(
        KeyContext.AGENTS, "divider_right", ("greater_than_sign",), "", "Move the divider to the right.", gives_way=True
    ),
    UserAction(
        KeyContext.AGENTS,
        "shell",
        ("exclamation_mark",),
        "shell",
        "Open a shell in this agent's folder, or else in the project.",
        writes=True,
    ),
    UserAction(
        KeyContext.AGENTS, "details", ("I",), "details", "Show details: why it has this status, its model and usage."
    ),
    UserAction(KeyContext.AGENTS, "history", ("h",), "history", "Search all conversations, and resume or fork one."),
    UserAction(KeyContext.AGENTS, "review", ("asterisk",), "", _REVIEW, writes=True, gives_way=True),
    UserAction(KeyContext.AGENTS, "finished_work", ("W",), "", "Show the work that was finished today and this week."),
    UserAction(KeyContext.AGENTS, "mark", ("plus",), "mark", "Mark or unmark it, to act on several."),
    UserAction(
        KeyContext.AGENTS, "rename", ("N",), "rename", "Give it a name and a note that only you see.", writes=True
    ),
    UserAction(KeyContext.AGENTS, "pin", ("p",), "pin", "Pin it to the top of its section, or unpin it.", writes=True),
    UserAction(KeyContext.AGENTS, "compose", ("c",), "", "Write a new message to anybody.", writes=True),
    UserAction(
        KeyContext.AGENTS, "broadcast", ("b",), "", "Write to all agents at once. It wakes none of them.", writes=True
    ),
    UserAction(
        KeyContext.AGENTS, "away", ("A",), "", "Toggle away mode: agents ask here, not in their terminals.", writes=True
    ),
    UserAction(KeyContext.AGENTS, "copy", ("y",), "", "Copy the agent's address."),
    UserAction(KeyContext.AGENTS, "events", ("e",), "", "Show the event log."),
    UserAction(KeyContext.AGENTS, "machines", ("at",), "", "Add or remove other machines, or start an agent on one."),
    UserAction(KeyContext.AGENTS, "locks", ("l",), "", "Show which program has locked the address book or an inbox."),
    UserAction(
        KeyContext.AGENTS,
        "set_up_terminals",
        ("H",),
        "",
        "Set up agents in your other terminals. Asks first.",
        writes=True,
    ),
    UserAction(KeyContext.AGENTS, "set_up_project", ("equals_sign",), "", _PROJECT, writes=True, gives_way=True),
    UserAction(
        KeyContext.AGENTS,
        "set_up_phone",
        ("P",),
        "",
        "Set up notifications on your phone. Asks first.",
        writes=True,
    ),
    UserAction(KeyContext.AGENTS, "clear_lock", ("ctrl+r",), "", _RECOVER),
    UserAction(KeyContext.AGENTS, "back", ("escape",), "", "Clear the filter, or else the marks."),
    UserAction(
        KeyContext.TERMINAL,
        "type",
        ("enter", "i"),
        "type",
        "Type in this terminal, or go to its tmux pane.",
        writes=True,
    ),
    UserAction(
        KeyContext.TERMINAL, "search", ("slash",), "search", "Search the terminal and its history, or the conversation."
    ),
    UserAction(
        KeyContext.TERMINAL,
        "copy_text",
        ("y",),
        "copy",
        "Copy the selection, else the screen or the last visible answer.",
    ),
    UserAction(KeyContext.TERMINAL, "tool_calls", ("O",), "tool calls", _TOOL_CALLS),
    UserAction(KeyContext.TERMINAL, "switch_view", ("t",), "conversation", _SWITCH),
    UserAction(KeyContext.TERMINAL, "run_again", ("a",), "run again", "Run an ended agent again.", writes=True),
    UserAction(
        KeyContext.TERMINAL,
        "end",
        ("x",),
        "end",
        "End this agent or all marked ones, or remove ended ones. Asks first.",
        writes=True,
    ),
    UserAction(KeyContext.TERMINAL, "messages", ("m",), "messages", "Read your unread messages, or else this agent's."),
    UserAction(
        KeyContext.TERMINAL, "zoom", ("Z",), "full screen", "Give the terminal the full screen, or show the list again."
    ),
    UserAction(KeyContext.TERMINAL, "to_list", ("left",), "", "Go to the left in a cropped terminal, or to the list."),
    UserAction(KeyContext.TERMINAL, "to_terminal", ("right",), "", "Go to the right in a cropped terminal."),
    UserAction(
        KeyContext.TERMINAL,
        "back",
        ("escape", "ctrl+right_square_bracket"),
        "back",
        "Scroll to the end; then go back to the list.",
    ),
    UserAction(
        KeyContext.WALL, "answer", tuple("0123456789"), "", _ANSWER, writes=True, takes_key=True, gives_way=True
    ),
    UserAction(KeyContext.WALL, "open", ("enter",), "type", "Type in its tile, or read its conversation."),
    UserAction(
        KeyContext.WALL, "zoom", ("Z",), "full screen", "Type in it on the full screen; then come back.", gives_way=True
    ),
    UserAction(KeyContext.WALL, "previous_terminal", ("minus",), "", _PREVIOUS, writes=True, gives_way=True),
    UserAction(KeyContext.WALL, "left", ("left", "shift+tab"), "select", "Select the previous terminal."),
    UserAction(KeyContext.WALL, "right", ("right", "tab"), "", "Select the next terminal."),
    UserAction(KeyContext.WALL, "up", ("up", "k"), "", "Select the terminal above."),
    UserAction(KeyContext.WALL, "down", ("down", "j"), "", "Select the terminal below."),
    UserAction(KeyContext.WALL, "next_waiting", ("space",), "who needs you", "Go to the next agent who needs you."),
    UserAction(KeyContext.WALL, "clear_lock", ("ctrl+r",), "", _RECOVER),
    UserAction(KeyContext.WALL, "back", ("escape", "w"), "back", "Go back to the list."),
    UserAction(
        KeyContext.CHANGES,
        "accept_task",
        ("a",),
        "accept",
        "Accept this task for merging, and open the next.",
        writes=True,
        gives_way=True,
    ),
    UserAction(
        KeyContext.CHANGES, "next_waiting", ("space",), "skip", "Skip this task, and open the next.", gives_way=True
    ),
    UserAction(
        KeyContext.CHANGES,
        "reply",
        ("r",),
        "prompt",
        "Answer or prompt the agent, and open the next task.",
        writes=True,
        gives_way=True,
    ),
    UserAction(
        KeyContext.CHANGES,
        "feedback",
        ("E",),
        "check",
        "Send a failure back, unblock a task that cannot land, or read its check.",
        writes=True,
        gives_way=True,
    ),
    UserAction(
        KeyContext.CHANGES,
        "target",
        ("B",),
        "build on",
        "Let this task build on other tasks, so that they land together.",
        writes=True,
        gives_way=True,
    ),
    UserAction(
        KeyContext.CHANGES,
        "end",
        ("x",),
        "reject",
        "Reject this task, and open the next. Nothing is deleted.",
        writes=True,
        gives_way=True,
    ),
    UserAction(
        KeyContext.CHANGES,
        "undo",
        ("backspace",),
        "undo",
        "Take back the last acceptance, rejection or skip.",
        writes=True,
        gives_way=True,
    ),
    UserAction(
        KeyContext.CHANGES,
        "comment",
        ("c",),
        "comment",
        "Comment on the line or range, or edit a comment.",
        writes=True,
    ),
    UserAction(
        KeyContext.CHANGES,
        "untested",
        ("percent_sign",),
        "ask for tests",
        "Comment on each untested change.",
        writes=True,
    ),
    UserAction(KeyContext.CHANGES, "send", ("ctrl+s",), "send", "Send your comments as one prompt.", writes=True),
    UserAction(
        KeyContext.CHANGES,
        "merge",
        ("M",),
        "merge",
        "Merge accepted tasks, or commit or merge this one. Asks first.",
        writes=True,
    ),
    UserAction(
        KeyContext.CHANGES,
        "switch_view",
        ("t",),
        "",
        "Go from the task and its answer to the diff, or back.",
        gives_way=True,
    ),
    UserAction(
        KeyContext.CHANGES, "next_view", ("tab",), "view", "Show the new changes, all, or the uncommitted ones."
    ),
    UserAction(
        KeyContext.CHANGES,
        "mark",
        ("plus",),
        "viewed",
        "Mark the file as viewed until it changes, or undo that.",
        writes=True,
    ),
    UserAction(KeyContext.CHANGES, "review", ("asterisk",), "review", _REVIEW, writes=True, gives_way=True),
    UserAction(KeyContext.CHANGES, "search", ("slash",), "search", "Search the file names and the diff."),
    UserAction(KeyContext.CHANGES, "to_files", ("left",), "files", "Go to the list of files and comments."),
    UserAction(KeyContext.CHANGES, "to_diff", ("right",), "", "Go to the diff."),
    UserAction(
        KeyContext.CHANGES, "open_editor", ("o",), "editor", "Open this line in your editor or viewer.", writes=True
    ),
    UserAction(
        KeyContext.CHANGES,
        "shell",
        ("exclamation_mark",),
        "shell",
        "Open a shell in this task's folder, then come back.",
        writes=True,
    ),
    UserAction(KeyContext.CHANGES, "range", ("V",), "range", "Start a range of lines to comment on.", writes=True),
    UserAction(
        KeyContext.CHANGES, "fold", ("enter",), "fold", "Show folded lines, fold or unfold a file, or keep a finding."
    ),
    UserAction(
        KeyContext.CHANGES,
        "delete",
        ("delete", "D"),
        "delete",
        "Delete the comment. Asks first if it is unsent.",
        writes=True,
    ),
    UserAction(
        KeyContext.CHANGES,
        "next_change",
        ("right_square_bracket",),
        "next change",
        "Go to the next change, finding or match.",
    ),
    UserAction(
        KeyContext.CHANGES,
        "previous_change",
        ("left_square_bracket",),
        "",
        "Go to the previous change, finding or match.",
    ),
    UserAction(KeyContext.CHANGES, "copy", ("y",), "", "Copy the comments that are ready to send."),
    UserAction(KeyContext.CHANGES, "reload", ("R",), "refresh", "Read the changes again."),
    UserAction(KeyContext.CHANGES, "clear_lock", ("ctrl+r",), "", _RECOVER),
    UserAction(
        KeyContext.CHANGES, "back", ("escape",), "back", "End the search or range, or else go back. Comments are kept."
    ),
    UserAction(KeyContext.COMMENT, "accept", ("enter",), "add comment", "Add the comment, ready to send."),
    UserAction(KeyContext.COMMENT, "new_line", ("ctrl+j", "alt+enter"), "new line", _NEW_LINE),
    UserAction(KeyContext.COMMENT, "send", ("ctrl+s",), "send", "Add the comment, and send all that are ready."),
    UserAction(KeyContext.COMMENT, "back", ("escape",), "close", "Stop writing. A draft is kept, but not sent."),
    *_list_text_box_actions(KeyContext.COMMENT, *_SUGGESTING, "open_editor"),
    UserAction(
        KeyContext.PROMPT, "send", ("enter", "ctrl+s"), "send", "Send the prompt. A busy agent gets it after its turn."
    ),
    UserAction(KeyContext.PROMPT, "new_line", ("ctrl+j", "alt+enter"), "new line", _NEW_LINE),
    UserAction(KeyContext.PROMPT, "back", ("escape",), "keep draft", "Close, and keep the draft."),
    UserAction(
        KeyContext.PROMPT, "send_when", ("ctrl+t",), "when", "Let it wait for a time or another agent.", gives_way=True
    ),
    UserAction(KeyContext.PROMPT, "open_editor", ("ctrl+o",), "editor", _EDITOR),
    *_list_text_box_actions(KeyContext.PROMPT, *_SUGGESTING, "paste_image"),
    UserAction(KeyContext.QUEUE, "pause", ("z",), "pause", "Pause the queue, or resume it.", writes=True),
    UserAction(KeyContext.QUEUE, "edit", ("enter",), "edit", "Edit the selected prompt.", writes=True),
    UserAction(
        KeyContext.QUEUE, "delete", ("delete", "D", "x"), "remove", "Remove it from the queue. Asks first.", writes=True
    ),
    UserAction(KeyContext.QUEUE, "move_up", ("K", "shift+up"), "up", "Move it up, to be sent earlier.", writes=True),
    UserAction(
        KeyContext.QUEUE, "move_down", ("J", "shift+down"), "down", "Move it down, to be sent later.", writes=True
    ),
    UserAction(
        KeyContext.QUEUE,
        "send_when",
        ("ctrl+t",),
        "when",
        "Send it now, or change what it waits for.",
        writes=True,
        gives_way=True,
    ),
    UserAction(KeyContext.QUEUE, "copy", ("y",), "", "Copy the prompt."),
    UserAction(KeyContext.QUEUE, "back", ("escape", "q"), "close", "Close the queue."),
    UserAction(KeyContext.QUEUE, "help", ("question_mark",), "help", _KEYS_HELP),
    UserAction(
        KeyContext.EDIT_PROMPT, "send", ("enter", "ctrl+s"), "save", "Replace the queued prompt with this text."
    ),
    UserAction(KeyContext.EDIT_PROMPT, "new_line", ("ctrl+j", "alt+enter"), "new line", _NEW_LINE),
    UserAction(
        KeyContext.EDIT_PROMPT, "back", ("escape",), "keep draft", "Leave the queue as it is; your edit is a draft."
    ),
    UserAction(KeyContext.EDIT_PROMPT, "open_editor", ("ctrl+o",), "editor", _EDITOR),
    *_list_text_box_actions(KeyContext.EDIT_PROMPT, *_SUGGESTING, "paste_image"),
    _make_accept_action(KeyContext.SEND_WHEN, "choose", "Use this condition."),
    UserAction(KeyContext.SEND_WHEN, "back", ("escape",), "cancel", "Leave it as it is."),
    UserAction(KeyContext.PICK_AGENT, "accept", ("enter",), "choose", "Open the draft as a prompt for this agent."),
    UserAction(KeyContext.PICK_AGENT, "back", ("escape",), "cancel", "Leave the draft as it is."),
    UserAction(KeyContext.LOCKS, "clear_lock", ("ctrl+r", "enter"), "clear lock", _RECOVER),
    UserAction(KeyContext.LOCKS, "reload", ("R",), "refresh", "Check all locks again."),
    UserAction(KeyContext.LOCKS, "back", ("escape",), "back", "Go back."),
    UserAction(
        KeyContext.QUESTION,
        "answer",
        tuple("0123456789"),
        "",
        "Answer; 0 is always No. Until you have seen it all, a Yes shows the next page.",
        writes=True,
        takes_key=True,
    ),
    UserAction(
        KeyContext.QUESTION,
        "open",
        ("enter",),
        "its terminal",
        "Submit your ticks, or go to the terminal if no number answers.",
    ),
    UserAction(KeyContext.QUESTION, "reply", ("r",), "", "Answer in your own words, or say why not.", writes=True),
    UserAction(KeyContext.QUESTION, "page_down", ("pagedown",), "next page", "Show the next page."),
    UserAction(KeyContext.QUESTION, "page_up", ("pageup",), "previous page", "Show the previous page."),
    UserAction(KeyContext.QUESTION, "down", ("down", "j"), "", "One line down."),
    UserAction(KeyContext.QUESTION, "up", ("up", "k"), "", "One line up."),
    UserAction(KeyContext.QUESTION, "back", ("escape",), "back", "Go back without answering."),
    UserAction(KeyContext.ANSWER, "send", ("enter", "ctrl+s"), "send", "Send the answer.", writes=True),
    UserAction(KeyContext.ANSWER, "back", ("escape",), "back", "Go back without answering; your text is kept."),
    UserAction(KeyContext.DETAILS, "back", ("escape", "I", "enter", "q"), "close", "Close the details."),
    _make_accept_action(KeyContext.RENAME, "save", "Save the name and the note."),
    UserAction(KeyContext.RENAME, "next_field", ("tab", "down", "up"), "next field", "Go to the other field."),
    UserAction(KeyContext.RENAME, "back", ("escape",), "cancel", "Close without saving."),
    UserAction(KeyContext.THEME, "accept", ("enter",), "keep", "Use this theme from now on."),
    UserAction(KeyContext.THEME, "back", ("escape",), "cancel", "Go back to the theme you had."),
    UserAction(
        KeyContext.MACHINES, "add", ("n",), "add machine", "Add a machine that you can reach with ssh.", writes=True
    ),
    UserAction(KeyContext.MACHINES, "new_agent", ("enter",), "start an agent", "Start an agent on it.", writes=True),
    UserAction(KeyContext.MACHINES, "reconnect", ("R",), "reconnect", "Try to connect now."),
    UserAction(KeyContext.MACHINES, "remove", ("x",), "remove", "Take it off the list. Asks first.", writes=True),
    UserAction(KeyContext.MACHINES, "back", ("escape", "q"), "back", "Go back to the list."),
    UserAction(KeyContext.MACHINES, "help", ("question_mark",), "help", _KEYS_HELP),
    _make_accept_action(KeyContext.ADD_MACHINE, "add", "Connect to it, and add it."),
    UserAction(KeyContext.ADD_MACHINE, "back", ("escape",), "cancel", "Add nothing."),
    UserAction(
        KeyContext.ACCOUNT, "send", ("ctrl+s",), "hand over", "Hand the work over.", writes=True, gives_way=True
    ),
    UserAction(
        KeyContext.ACCOUNT,
        "accept",
        ("enter",),
        "edit prompt",
        "Edit the new agent's first prompt, or move to the account.",
    ),
    UserAction(KeyContext.ACCOUNT, "back", ("escape",), "cancel", "Close; nothing changes."),
    UserAction(
        KeyContext.HAND_OVER,
        "send",
        ("ctrl+s",),
        "hand over",
        "End the agent, and start the one that takes over.",
        writes=True,
        gives_way=True,
    ),
    UserAction(
        KeyContext.HAND_OVER,
        "back",
        ("escape",),
        "cancel",
        "Close; an edited prompt is kept as a draft.",
        gives_way=True,
    ),
    UserAction(KeyContext.HAND_OVER, "open_editor", ("ctrl+o",), "editor", _EDITOR, gives_way=True),
    *_list_text_box_actions(KeyContext.HAND_OVER, "new_line"),
    UserAction(KeyContext.REMOTE_TERMINAL, "messages", ("m",), "messages", "Read this agent's messages."),
    UserAction(KeyContext.REMOTE_TERMINAL, "back", ("escape",), "back", "Go back."),
    UserAction(KeyContext.EVENTS, "filter", ("slash",), "filter", "Filter the log: any text, kind:mail, !not."),
    UserAction(KeyContext.EVENTS, "copy", ("y",), "copy", "Copy the selected line."),
    UserAction(KeyContext.EVENTS, "clear_lock", ("ctrl+r",), "", _RECOVER),
    UserAction(KeyContext.EVENTS, "back", ("escape",), "back", "Clear the filter, or else go back."),
    UserAction(
        KeyContext.HISTORY, "resume", ("enter",), "resume", "Continue this conversation in the list.", writes=True
    ),
    UserAction(
        KeyContext.HISTORY,
        "fork",
        ("F",),
        "resume a copy",
        "Continue in a copy; the original stays as it is.",
        writes=True,
    ),
    UserAction(KeyContext.HISTORY, "search", ("slash",), "search", "Change the words to look for."),
    UserAction(KeyContext.HISTORY, "pane_right", ("right",), "read", "Scroll in the conversation."),
    UserAction(KeyContext.HISTORY, "pane_left", ("left",), "", "Go back to the results."),
    UserAction(
        KeyContext.HISTORY,
        "finished_work",
        ("W",),
        "finished work",
        "Show the work that was finished today and this week.",
    ),
    UserAction(KeyContext.HISTORY, "history", ("h",), "history", "Search all conversations."),
    UserAction(KeyContext.HISTORY, "copy", ("y",), "copy id", "Copy the conversation's id."),
    UserAction(KeyContext.HISTORY, "tool_calls", ("O",), "tool calls", _TOOL_CALLS),
    UserAction(
        KeyContext.HISTORY,
        "headless",
        ("full_stop",),
        "script runs",
        "Show or hide runs by scripts, such as claude -p.",
    ),
    UserAction(KeyContext.HISTORY, "next_machine", ("at",), "machine", "Look on the next machine."),
    UserAction(KeyContext.HISTORY, "reload", ("R",), "", "Read the conversations again."),
    UserAction(KeyContext.HISTORY, "back", ("escape",), "back", "Go back."),
    UserAction(KeyContext.MESSAGES, "reply", ("r",), "reply", "Reply in this thread.", writes=True),
    UserAction(
        KeyContext.MESSAGES,
        "answer",
        tuple("0123456789"),
        "",
        "Answer the question that is shown; 0 is always No.",
        writes=True,
        takes_key=True,
        gives_way=True,
    ),
    UserAction(
        KeyContext.MESSAGES,
        "open_message",
        ("enter",),
        "read",
        "Go into the thread, to scroll it or select a message.",
    ),
    UserAction(KeyContext.MESSAGES, "messages", ("m",), "agent's threads", "List only the selected agent's threads."),
    UserAction(KeyContext.MESSAGES, "next_unread", ("space",), "next unread", "Go to your next unread message."),
    UserAction(KeyContext.MESSAGES, "compose", ("c",), "new message", "Write a new message to anybody.", writes=True),
    UserAction(KeyContext.MESSAGES, "search", ("slash",), "search", "Search all inboxes."),
    UserAction(
        KeyContext.MESSAGES,
        "pane_left",
        ("left",),
        "panes",
        "Go from the thread to the list, and on to the agents.",
    ),
    UserAction(KeyContext.MESSAGES, "pane_right", ("right",), "", "Go from the list to the thread."),
    UserAction(KeyContext.MESSAGES, "threads", ("t",), "show all", "List all threads."),
    UserAction(KeyContext.MESSAGES, "sent", ("s",), "sent", "Show sent messages, and whether they were read."),
    UserAction(KeyContext.MESSAGES, "broadcast", ("b",), "to all", "Write to all agents at once.", writes=True),
    UserAction(KeyContext.MESSAGES, "copy", ("y",), "copy", "Copy the selected message, or else the last one shown."),
    UserAction(
        KeyContext.MESSAGES, "open_editor", ("o",), "editor", "Open the whole message in your editor.", writes=True
    ),
    UserAction(KeyContext.MESSAGES, "drafts", ("u",), "drafts", _DRAFTS),
    UserAction(KeyContext.MESSAGES, "reload", ("R",), "refresh", "Load the messages again."),
    UserAction(KeyContext.MESSAGES, "clear_lock", ("ctrl+r",), "", _RECOVER),
    UserAction(KeyContext.MESSAGES, "back", ("escape",), "back", "Go back."),
    UserAction(KeyContext.COMPOSE, "send", ("ctrl+s",), "send", "Send the message.", writes=True),
    UserAction(KeyContext.COMPOSE, "complete", ("tab",), "complete", "Accept the suggestion, or go to the next field."),
    UserAction(KeyContext.COMPOSE, "suggestion_up", ("up",), "", _SUGGESTION_UP),
    UserAction(KeyContext.COMPOSE, "suggestion_down", ("down",), "", "Select the suggestion below."),
    UserAction(KeyContext.COMPOSE, "open_editor", ("ctrl+o",), "editor", _EDITOR),
    *_list_text_box_actions(KeyContext.COMPOSE, "new_line"),
    UserAction(KeyContext.COMPOSE, "back", ("escape",), "keep draft", "Close, and keep the draft."),
    UserAction(KeyContext.COMPOSE, "help", ("f1",), "help", _KEYS_HELP),
    UserAction(KeyContext.DRAFTS, "open_draft", ("enter",), "open", "Continue writing the selected draft."),
    UserAction(KeyContext.DRAFTS, "send", ("ctrl+s",), "send again", "Send it as it is.", writes=True),
    UserAction(
        KeyContext.DRAFTS, "reply", ("r",), "prompt", "Make it a prompt for an agent of your choice.", writes=True
    ),
    UserAction(KeyContext.DRAFTS, "copy", ("y",), "copy", "Copy its text."),
    UserAction(KeyContext.DRAFTS, "delete", ("delete", "D"), "delete", "Delete it. Asks first.", writes=True),
    UserAction(KeyContext.DRAFTS, "clear_lock", ("ctrl+r",), "", _RECOVER),
    UserAction(KeyContext.DRAFTS, "back", ("escape",), "back", "Go back."),
    UserAction(KeyContext.CONFIRM, "confirm", ("y",), "", "Yes: press the button after Cancel."),
    UserAction(
        KeyContext.CONFIRM,
        "confirm_alternative",
        ("A",),
        "",
        "Press the third button, as the letter in its label does.",
    ),
    UserAction(
        KeyContext.CONFIRM,
        "discard",
        ("D",),
        "",
        "Press Discard when you end an agent that has a worktree, or Share when you resume in a folder that is in use.",
        gives_way=True,
    ),
    UserAction(
        KeyContext.CONFIRM, "submit", ("ctrl+s",), "confirm", "Yes, while you type in a text box.", gives_way=True
    ),
    UserAction(KeyContext.CONFIRM, "back", ("escape", "n"), "cancel", "Cancel; nothing changes."),
    UserAction(KeyContext.CONFIRM, "down", ("down",), "more", "One line down, if the text is long."),
    UserAction(KeyContext.CONFIRM, "up", ("up",), "", "One line up."),
    UserAction(KeyContext.CONFIRM, "page_down", ("pagedown",), "", "One page down."),
    UserAction(KeyContext.CONFIRM, "page_up", ("pageup",), "", "One page up."),
    UserAction(KeyContext.CONFIRM, "previous_button", ("left",), "choose", "Go to the button on the left."),
    UserAction(KeyContext.CONFIRM, "next_button", ("right",), "", "Go to the button on the right."),
    UserAction(KeyContext.CONFIRM, "press_button", ("enter",), "press", "Press the chosen button."),
    UserAction(KeyContext.NEW_AGENT, "start", ("ctrl+s",), "start", "Start the agent.", writes=True),
    UserAction(
        KeyContext.NEW_AGENT,
        "complete",
        ("tab",),
        "complete",
        "Accept the suggestion, or go to the next field.",
    ),
    UserAction(KeyContext.NEW_AGENT, "suggestion_up", ("up",), "", _SUGGESTION_UP),
    UserAction(KeyContext.NEW_AGENT, "suggestion_down", ("down",), "", "Select the suggestion below."),
    *_list_text_box_actions(KeyContext.NEW_AGENT, "new_line", "open_editor", "paste_image"),
    UserAction(KeyContext.NEW_AGENT, "back", ("escape",), "close", "Close; what you filled in is kept."),
    UserAction(KeyContext.NEW_AGENT, "help", ("f1",), "help", _KEYS_HELP),
    UserAction(
        KeyContext.PLAN, "confirm", ("y",), "", "Plan the tasks, and start those that need not wait.", writes=True
    ),
    UserAction(KeyContext.PLAN, "confirm_alternative", ("A",), "", "Make it one task, or decline a proposed list."),
    UserAction(KeyContext.PLAN, "settle", ("s",), "fix", "Fix the warning that is shown."),
    UserAction(KeyContext.PLAN, "text", ("t",), "full text", "Show the whole text that its agent gets."),
    UserAction(KeyContext.PLAN, "leave_out", ("l",), "leave out", "Leave it out, or put it back."),
    UserAction(KeyContext.PLAN, "agent", ("a",), "its agent", "Give this task to another agent."),
    UserAction(KeyContext.PLAN, "share", ("b",), "both agents", "Share the list with a second agent, or stop that."),
    UserAction(KeyContext.PLAN, "run", ("r",), "run order", "Run side by side, in order or by phase."),
    UserAction(
        KeyContext.PLAN, "details", ("d",), "nested items", "Make nested items tasks, or details of their task."
    ),
    UserAction(KeyContext.PLAN, "mode", ("m",), "mode", "Change the permission mode, or choose the sandbox."),
    UserAction(KeyContext.PLAN, "time_limit", ("w",), "working time", "Change how long each task may work."),
    UserAction(KeyContext.PLAN, "machines", ("at",), "machine", "Run the tasks on another machine, or here again."),
    UserAction(KeyContext.PLAN, "back", ("escape", "n"), "", "Go back."),
    UserAction(KeyContext.PLAN, "down", ("down", "j"), "", "One line down."),
    UserAction(KeyContext.PLAN, "up", ("up", "k"), "", "One line up."),
    UserAction(KeyContext.PLAN, "page_down", ("pagedown",), "", "One page down."),
    UserAction(KeyContext.PLAN, "page_up", ("pageup",), "", "One page up."),
    UserAction(KeyContext.PLAN, "previous_button", ("left",), "", "Go to the button on the left."),
    UserAction(KeyContext.PLAN, "next_button", ("right",), "", "Go to the button on the right."),
    UserAction(KeyContext.PROJECT, "confirm", ("ctrl+s", "y"), "accept", "Save this, and approve the commands."),
    UserAction(
        KeyContext.PROJECT,
        "confirm_alternative",
        ("A",),
        "",
        "Go on without these files and commands, and do not ask again.",
    ),
    UserAction(KeyContext.PROJECT, "down", ("down",), "edit", "Go to the next field."),
    UserAction(KeyContext.PROJECT, "up", ("up",), "", "Go to the previous field."),
    UserAction(KeyContext.PROJECT, "back", ("escape", "n"), "cancel", "Go back without answering."),
    UserAction(KeyContext.PROJECT, "previous_button", ("left",), "", "Go to the button on the left."),
    UserAction(KeyContext.PROJECT, "next_button", ("right",), "", "Go to the button on the right."),
    UserAction(KeyContext.MERGE, "confirm", ("ctrl+s", "y"), "confirm", "Do what the dialog says.", writes=True),
    UserAction(
        KeyContext.MERGE,
        "reply",
        ("r",),
        "ask agent",
        "Ask the agent to resolve, fix or commit, or unblock a task that cannot land.",
        writes=True,
    ),
    UserAction(KeyContext.MERGE, "back", ("escape", "n"), "cancel", "Close, and stop a running check."),
    UserAction(KeyContext.MERGE, "background", ("z",), "background", "Go back to the list while the merge continues."),
    UserAction(KeyContext.MERGE, "details", ("I",), "details", "Show or fold the whole plan.", gives_way=True),
    UserAction(KeyContext.MERGE, "method", ("M",), "method", "Switch between merge, squash, rebase and pull request."),
    UserAction(
        KeyContext.MERGE, "commit", ("S",), "uncommitted", "Commit the uncommitted work first, or leave it out."
    ),
    UserAction(KeyContext.MERGE, "mark", ("plus",), "", "Add all other work in the project that passed its check."),
    UserAction(KeyContext.MERGE, "target", ("B",), "target", "Choose the branch to merge into."),
    UserAction(
        KeyContext.MERGE,
        "undo",
        ("backspace",),
        "undo last merge",
        "Undo the last merge, or withdraw the task's combined pull request. Asks first.",
        writes=True,
    ),
    UserAction(KeyContext.MERGE, "set_up_project", ("equals_sign",), "set up", _PROJECT, writes=True, gives_way=True),
    UserAction(KeyContext.MERGE, "reload", ("R",), "refresh", "Look at both branches again."),
    UserAction(KeyContext.MERGE, "previous_button", ("left",), "", "Go to the button or choice on the left."),
    UserAction(KeyContext.MERGE, "next_button", ("right",), "", "Go to the button or choice on the right."),
    UserAction(KeyContext.MERGE, "up", ("up",), "", "Go to the previous field."),
    UserAction(KeyContext.MERGE, "down", ("down",), "", "Go to the next field."),
    UserAction(KeyContext.MERGE, "page_up", ("pageup",), "", "One page up."),
    UserAction(KeyContext.MERGE, "page_down", ("pagedown",), "", "One page down."),
    UserAction(KeyContext.MERGE, "help", ("question_mark",), "help", _KEYS_HELP),
    _make_accept_action(KeyContext.PICK_TARGET, "choose", "Choose the ticked lines, or else this one."),
    UserAction(KeyContext.PICK_TARGET, "mark", ("tab",), "tick", "Tick this task, or untick it.", gives_way=True),
    UserAction(KeyContext.PICK_TARGET, "back", ("escape",), "cancel", "Close; nothing changes."),
    UserAction(KeyContext.PICK_TARGET, "up", ("up",), "", "Select the line above."),
    UserAction(KeyContext.PICK_TARGET, "down", ("down",), "", "Select the line below."),
    UserAction(KeyContext.CHECK, "reply", ("r",), "ask agent", "Send the failure to the agent.", gives_way=True),
    UserAction(
        KeyContext.CHECK,
        "reload",
        ("R",),
        "check now",
        "Check its work now, and after its later turns.",
        gives_way=True,
    ),
    UserAction(
        KeyContext.CHECK,
        "untested",
        ("percent_sign",),
        "find untested",
        "Check it, and look for untested changes.",
        gives_way=True,
    ),
    UserAction(KeyContext.CHECK, "end", ("x",), "stop retries", "Send no more failures back to it.", gives_way=True),
    UserAction(KeyContext.CHECK, "set_up_project", ("equals_sign",), "set up", _PROJECT, gives_way=True),
    UserAction(KeyContext.CHECK, "back", ("escape",), "close", "Close; the check continues."),
    UserAction(KeyContext.CHECK, "help", ("question_mark",), "help", _KEYS_HELP),
    UserAction(KeyContext.MERGE_QUEUE, "reply", ("r",), "ask agent", "Send unmerged tasks back to their agents."),
    UserAction(KeyContext.MERGE_QUEUE, "end", ("x",), "cancel", "Cancel this merge, and stop its check."),
    UserAction(KeyContext.MERGE_QUEUE, "cancel_all", ("X",), "cancel all", "Cancel every unfinished merge."),
    UserAction(KeyContext.MERGE_QUEUE, "merge", ("M",), "try again", "Plan this merge again."),
    UserAction(KeyContext.MERGE_QUEUE, "changes", ("f",), "changes", "Read this task's changes.", gives_way=True),
    UserAction(
        KeyContext.MERGE_QUEUE,
        "undo",
        ("backspace",),
        "undo",
        "Undo this merge if it was the last, or withdraw its combined pull request. Asks first.",
    ),
    UserAction(KeyContext.MERGE_QUEUE, "delete", ("delete", "D"), "dismiss", "Take a finished merge off the list."),
    UserAction(KeyContext.MERGE_QUEUE, "back", ("escape", "q"), "close", "Close; the merges continue."),
    UserAction(KeyContext.MERGE_QUEUE, "help", ("question_mark",), "help", _KEYS_HELP),
    UserAction(
        KeyContext.PULL_REQUEST,
        "confirm",
        ("ctrl+s", "y"),
        "confirm",
        "Do what the dialog says. If part of it is hidden, show that first.",
        writes=True,
    ),
    UserAction(
        KeyContext.PULL_REQUEST, "reply", ("r",), "ask agent", "Ask the agent to resolve, fix or commit.", writes=True
    ),
    UserAction(KeyContext.PULL_REQUEST, "back", ("escape", "n"), "cancel", "Close, and stop a running check."),
    UserAction(KeyContext.PULL_REQUEST, "merge", ("M",), "merge locally", "Merge on this machine instead."),
    UserAction(KeyContext.PULL_REQUEST, "reload", ("R",), "refresh", "Ask GitHub again."),
    UserAction(KeyContext.PULL_REQUEST, "up", ("up",), "", "Go to the previous field."),
    UserAction(KeyContext.PULL_REQUEST, "down", ("down",), "", "Go to the next field."),
    UserAction(KeyContext.PULL_REQUEST, "previous_button", ("left",), "", "Go to the button or choice on the left."),
    UserAction(KeyContext.PULL_REQUEST, "next_button", ("right",), "", "Go to the button or choice on the right."),
    UserAction(KeyContext.PULL_REQUEST, "page_up", ("pageup",), "", "One page up."),
    UserAction(KeyContext.PULL_REQUEST, "page_down", ("pagedown",), "", "One page down."),
    UserAction(KeyContext.PULL_REQUEST, "help", ("question_mark",), "help", _KEYS_HELP),
    UserAction(KeyContext.PULL_REQUEST_TEXT, "confirm", ("ctrl+s",), "confirm", "Push, and open the pull request."),
    *_list_text_box_actions(KeyContext.PULL_REQUEST_TEXT, "new_line"),
    UserAction(KeyContext.PULL_REQUEST_TEXT, "complete", ("tab",), "next field", "Go to the next field."),
    UserAction(KeyContext.PULL_REQUEST_TEXT, "back", ("escape",), "cancel", "Close without opening it."),
    UserAction(
        KeyContext.FEEDBACK,
        "confirm",
        ("ctrl+s", "y"),
        "send",
        "Send it as your prompt. If part of it is hidden, show that first.",
        writes=True,
    ),
    UserAction(
        KeyContext.FEEDBACK, "mark_seen", ("d",), "mark seen", "Take it off the list without sending it.", writes=True
    ),
    UserAction(KeyContext.FEEDBACK, "back", ("escape", "n"), "cancel", "Close; it still needs you."),
    UserAction(KeyContext.FEEDBACK, "copy", ("Y",), "copy", "Copy the prompt, to edit it yourself."),
    UserAction(KeyContext.FEEDBACK, "up", ("up", "k"), "", "One line up."),
    UserAction(KeyContext.FEEDBACK, "down", ("down", "j"), "", "One line down."),
    UserAction(KeyContext.FEEDBACK, "previous_button", ("left",), "", "Go to the button or choice on the left."),
    UserAction(KeyContext.FEEDBACK, "next_button", ("right",), "", "Go to the button or choice on the right."),
    UserAction(KeyContext.FEEDBACK, "page_up", ("pageup",), "", "One page up."),
    UserAction(KeyContext.FEEDBACK, "page_down", ("pagedown",), "", "One page down."),
    UserAction(KeyContext.FEEDBACK, "help", ("question_mark",), "help", _KEYS_HELP),
    UserAction(KeyContext.CLEAR_LOCK, "back", ("escape", "n"), "close", "Close; nothing changes."),
    UserAction(
        KeyContext.CLEAR_LOCK,
        "confirm",
        ("ctrl+r", "y"),
        "clear lock",
        "Check again that its holder is dead, then clear the lock.",
        writes=True,
    ),
    UserAction(KeyContext.CLEAR_LOCK, "previous_button", ("left",), "", "Go to the button on the left."),
    UserAction(KeyContext.CLEAR_LOCK, "next_button", ("right",), "", "Go to the button on the right."),
    UserAction(KeyContext.HELP, "search", ("slash",), "", "Search the help, in your own words.", gives_way=True),
    UserAction(KeyContext.HELP, "next_view", ("tab",), "", "Show all keys, or the everyday ones.", gives_way=True),
    UserAction(KeyContext.HELP, "back", ("escape", "question_mark", "f1", "enter", "q"), "close", "Close the help."),
    UserAction(KeyContext.FILTER, "accept", ("enter",), "keep filter", "Keep the filter, and go to the list."),
    UserAction(KeyContext.FILTER, "back", ("escape",), "show all", "Clear the filter."),
    UserAction(KeyContext.SEARCH, "previous_match", ("up",), "up", "Go to the previous match."),
    UserAction(KeyContext.SEARCH, "next_match", ("down",), "down", "Go to the next match."),
    UserAction(KeyContext.SEARCH, "back", ("escape",), "close", "End the search, and stay at the match."),
    UserAction(KeyContext.MESSAGE_SEARCH, "accept", ("enter",), "results", "Go to the results."),
    UserAction(KeyContext.MESSAGE_SEARCH, "back", ("escape",), "back", "Go back."),
    UserAction(KeyContext.LISTS, "up", ("up", "k"), "", "One line up."),
    UserAction(KeyContext.LISTS, "down", ("down", "j"), "", "One line down."),
    UserAction(KeyContext.LISTS, "page_up", ("pageup",), "", "One page up."),
    UserAction(KeyContext.LISTS, "page_down", ("pagedown",), "", "One page down."),
    UserAction(KeyContext.LISTS, "first", ("home", "g"), "", "Go to the first line."),
    UserAction(KeyContext.LISTS, "last", ("end", "G"), "", "Go to the last line."),
    UserAction(KeyContext.EVERYWHERE, "help", ("question_mark",), "help", _KEYS_HELP),
    UserAction(
        KeyContext.EVERYWHERE, "command_palette", ("ctrl+p",), "", "Find any action in your own words, or an agent."
    ),
    UserAction(KeyContext.EVERYWHERE, "change_theme", ("T",), "", "Choose a theme."),
    UserAction(KeyContext.EVERYWHERE, "open_settings", ("comma",), "", "Edit your settings and keys in your editor."),
    UserAction(KeyContext.EVERYWHERE, "quit", ("q",), "quit", "Close the dashboard. Your agents keep running."),
)
KEYS_WITHOUT_FN = {"pageup": "ctrl+b", "pagedown": "ctrl+f", "f1": "ctrl+g"}
"""A second key for each key that needs fn on a laptop. It is added wherever the first is bound."""
TABLE = tuple(
    action.replace(keys=(*action.keys, *(KEYS_WITHOUT_FN[key] for key in action.keys if key in KEYS_WITHOUT_FN)))
    for action in _ACTIONS
)
"""Every action, the most used first. That is the order of a key line, except as `keys/everyday.py` says."""

_BY_NAME = {(action.where, action.name): action for action in TABLE}


def actions_for_context(context: KeyContext) -> tuple[UserAction, ...]:
    """Return the actions of a key context (a screen or input mode), excluding the global ones."""
    return tuple(action for action in TABLE if action.where is context)


def find_action(context: KeyContext, name: str) -> UserAction:
    """Return the action with this name on the given screen or input mode (`context`).

    If the agent list has no such action, the terminal pane's actions are searched, because both are on one screen.
    """
    if context is KeyContext.AGENTS and (context, name) not in _BY_NAME:
        context = KeyContext.TERMINAL
    return _BY_NAME[context, name]
