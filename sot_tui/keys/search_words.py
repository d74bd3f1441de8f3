"""What else users call each action, in ordinary words and in those of tmux, git and other tools.

The palette and the help find an action by these words, but never show them. List only what the action really does.
"""

from sot_tui.keys.contexts import KeyContext
from sot_tui.keys.table import UserAction, actions_for_context

_IN_THE_LIST = {
    "answer": "approve, allow, permit, permission, grant, deny, decline, refuse, yes, no, question, request, choose",
    "allow_all": "approve all, permit all, yes to all, bulk approve, permissions",
    "open": "attach, enter, focus, interact, take over, jump in, terminal, select pane, tmux pane, send keys",
    "continue_agents": "resume, retry, go on, carry on, unpause, limit reached, after a reboot",
    "interrupt": "interrupt, stop, cancel, abort, halt, pause, escape, ctrl c, break",
    "run_again": "restart, respawn, rerun, relaunch, revive, reopen, retry, resume, start now",
    "move_up": "reorder, priority, prioritize, earlier",
    "move_down": "reorder, priority, postpone, later",
    "account": "handoff, hand off, transfer, reassign, switch account, switch vendor, log in, login",
    "queue": "prompt queue, queued prompts, pending prompts, backlog, unqueue",
    "mark_seen": "mark read, mark done, clear done, dismiss, acknowledge, ack",
    "undo": "mark unread, undo, reopen, unreject",
    "feedback": (
        "tests, run tests, test results, test output, check, ci, build, lint, failure, errors, "
        "pr comments, pr status, resolve conflicts, fix conflicts"
    ),
    "next_waiting": "next, next waiting, needs me, needs attention, needs input, blocked, stuck, pending, urgent",
    "changes": "diff, git diff, review, code review, patch, changed files, git status, edits, result, round",
    "merge": (
        "merge, commit, land, integrate, ship, apply, stage, git add, push, publish, "
        "pull request, pr, open pr, create pr, github, merge request"
    ),
    "merge_queue": "merges, merge status, merge progress, landings",
    "new_agent": (
        "new, new session, new task, new window, new tab, start, spawn, launch, create, add, run, claude, codex"
    ),
    "reply": (
        "prompt, send prompt, next prompt, queue prompt, follow up, reply, respond, tell, ask, instruct, say, steer, "
        "chat, send keys, attach image, screenshot"
    ),
    "switch_view": "transcript, chat log, chat history, logs, last answer, last response, summary, output, recap",
    "drafts": "unsent, outbox, undelivered, lost prompt, recover text",
    "messages": "mail, email, inbox, unread, threads, chat, dm, communication",
    "wall": (
        "split, split pane, split window, side by side, tile, tiled, layout, panes, windows, wall, "
        "watch, monitor, overview, compare, multiple"
    ),
    "previous_terminal": "last, last window, last pane, previous window, switch back, go back, toggle, alternate",
    "filter": (
        "find, search, narrow, only, hide, switch, jump, go to, choose window, "
        "project, repo, repository, workspace, group, status"
    ),
    "end": (
        "kill, kill pane, kill window, kill session, stop, terminate, close, delete, remove, archive, despawn, "
        "discard, abandon, throw away, clean up, cleanup, prune, delete worktree, remove worktree, delete branch"
    ),
    "snooze": "mute, silence, ignore, hide, later, defer, postpone, remind",
    "scroll_back": "scrollback, copy mode, scroll, scroll up, output, logs, tail, pager, select text, copy output",
    "to_terminal": "preview, peek, right pane",
    "tool_calls": "tool calls, tool use, commands run, expand, collapse, verbose",
    "zoom": "zoom, fullscreen, maximize, maximise, enlarge, zoom pane, hide list",
    "divider_left": "resize, resize pane, wider terminal, narrower list, shrink sidebar, width",
    "divider_right": "resize, resize pane, wider list, narrower terminal, grow sidebar, width",
    "shell": "terminal, new terminal, bash, zsh, console, command line, run command, exec, cd",
    "details": "info, describe, inspect, explain, status, why, path, folder, directory, branch",
    "history": "past sessions, old sessions, resume, search transcripts, search all, grep, archive",
    "review": "second opinion, reviewer, peer review, cross review, ask for a review, critique, audit",
    "finished_work": "done, completed, merged, summary, report, digest, recap, standup, morning, cost, spend",
    "mark": "select, multi select, select several, multiple, bulk, batch, tag, tick",
    "rename": "rename window, change name, name, title, label, note, annotate, alias",
    "pin": "favorite, favourite, star, bookmark, sticky, unpin",
    "compose": "send message, send mail, message, write mail, compose, dm",
    "broadcast": "broadcast, send to all, message all, tell everyone, announce",
    "away": "afk, remote control, leave desk",
    "copy": "yank, clipboard, handle, copy name, copy id",
    "events": "logs, activity, timeline, audit log, journal, debug, errors",
    "machines": "ssh, remote, servers, hosts, connect, add server, add host, vm, cloud",
    "locks": "registry, lock holder",
    "set_up_terminals": "setup, hooks, install hooks, my tmux, adopt, import, existing sessions, external sessions",
    "set_up_project": "project settings, check command, test command, setup script, env files, dependencies",
    "set_up_phone": "notifications, notify, mobile, ntfy, alerts",
    "clear_lock": "registry, dead lock, deadlock, stale lock, stuck lock, recover, repair",
    "back": "clear filter, reset filter, show all, deselect, unmark all",
}
_WORDS = {
    KeyContext.AGENTS: _IN_THE_LIST,
    KeyContext.EVERYWHERE: {
        "help": "keys, keybindings, key bindings, shortcuts, hotkeys, cheat sheet, list keys, legend, symbols",
        "command_palette": "palette, commands, command prompt, fuzzy find, switch, jump, go to",
        "change_theme": "colors, colours, dark mode, light mode, appearance",
        "open_settings": (
            "config, configuration, preferences, options, rebind, remap, keymap, keybindings, "
            "sound, bell, mute all, mute, notifications off, desktop notifications, quiet hours, "
            "do not disturb, mouse, concurrency, parallel limit"
        ),
        "quit": "detach, exit, leave, close, disconnect, background, daemon",
    },
    KeyContext.TERMINAL: {
        "search": "find in terminal, search output, search scrollback, grep",
        "copy_text": "yank, clipboard, copy output, copy answer, copy response, capture pane",
    },
    KeyContext.PROMPT: {"send_when": "schedule, send later, delay, timer, wait for, after another, chain, depend"},
    KeyContext.QUEUE: {"pause": "pause queue, hold prompts"},
    KeyContext.CHANGES: {
        "accept_task": "approve changes, approve work, lgtm, sign off",
        "end": "reject changes, discard changes, decline work",
        "comment": "annotate, line comment, review comment, inline comment, request changes, note",
        "target": "depend on, dependency, stack, chain, go on from",
        "open_editor": "edit file, open file, ide, vim, vscode, vs code",
    },
    KeyContext.MERGE: {
        "method": "squash, rebase, merge strategy",
        "target": "base branch, target branch",
        "undo": "revert, unmerge, roll back, rollback",
    },
    KeyContext.CHECK: {"reload": "run tests, rerun tests, run checks", "untested": "coverage"},
    KeyContext.HISTORY: {"fork": "fork, clone, duplicate, branch off"},
    KeyContext.MESSAGES: {"search": "search mail, search messages, find message", "sent": "sent mail, receipts"},
}
_OPENED_BY = {
    KeyContext.TERMINAL: "scroll_back",
    KeyContext.PROMPT: "reply",
    KeyContext.QUEUE: "queue",
    KeyContext.CHANGES: "changes",
    KeyContext.MERGE: "merge",
    KeyContext.CHECK: "feedback",
    KeyContext.HISTORY: "history",
    KeyContext.MESSAGES: "messages",
}
"""The list's action that opens each screen whose own actions are found from the list."""


def list_search_words(action: UserAction) -> list[str]:
    """Return the other names of an action. One that the list has too, under the same label, shares the list's."""
    words = _WORDS.get(action.where, {}).get(action.name, "")
    is_in_list = any(
        (other.name, other.label) == (action.name, action.label) for other in actions_for_context(KeyContext.AGENTS)
    )
    if not words and is_in_list:
        words = _IN_THE_LIST.get(action.name, "")
    return words.split(", ") if words else []


def list_actions_behind_the_list() -> list[tuple[str, UserAction]]:
    """Return the other screens' actions that a search in the list finds, each with the action that leads there."""
    return [
        (opener, action)
        for context, opener in _OPENED_BY.items()
        for action in actions_for_context(context)
        if action.name in _WORDS[context]
    ]
