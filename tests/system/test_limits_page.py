"""docs/reference/limits.md states the numbers that the code uses."""

import re
from pathlib import Path

from sot_tui.agents import arguments
from sot_tui.agents.channels import blanks, file_edits, request_form
from sot_tui.agents.prompts import attachments
from sot_tui.agents.transcripts.reading import entries, logs
from sot_tui.base import config, crash_log, jsonline, log_file, paths, toml_file
from sot_tui.cli.commands import send
from sot_tui.cli.commands.recordings import screen
from sot_tui.client import rpc
from sot_tui.client.machines import stored, untrusted
from sot_tui.comm import facts, names, poll_pages, questions, registry
from sot_tui.command_types import mail as mail_commands, prompts as prompt_commands
from sot_tui.engine import event_log
from sot_tui.engine.answers import hook_requests, pending as requests
from sot_tui.engine.checks import jobs as check_jobs
from sot_tui.engine.client import CONVERSATIONS_LIMIT, FINISHED_TASKS_LIMIT
from sot_tui.engine.control_socket import acceptor, dispatcher, replay
from sot_tui.engine.control_socket.ops import (
    command_receipts,
    connection,
    terminal_relay,
    terminals as row_ops,
    window_ops,
)
from sot_tui.engine.limits import auto_continue, hand_over_notes, successors
from sot_tui.engine.machines import decoding
from sot_tui.engine.mail import hub, search, user_store
from sot_tui.engine.merges import execution, queue as merge_queue
from sot_tui.engine.planned import recovery, resources
from sot_tui.engine.prompts import completions, queues
from sot_tui.engine.reviews import reviewers
from sot_tui.engine.terminals.capsule import capsule_protocol, capsule_server, emulation, run_folder
from sot_tui.engine.turns import on_change
from sot_tui.engine.wake import typed_notices
from sot_tui.fleet.planned import proposals, values as planned
from sot_tui.git import changes, diff, project
from sot_tui.git.checks import changed_tests
from sot_tui.git.checks.results import MAX_TRIES
from sot_tui.git.merges import passed_trees
from sot_tui.git.pulls import feedback, query
from sot_tui.git.reviews import reviewer_run
from sot_tui.git.untrusted import patches
from sot_tui.git.working_copy import teardown
from sot_tui.hooks import hook_input
from sot_tui.identity import ancestry
from sot_tui.notify import claims, decision_log, engine_pushes, quiet, sender, socket_lines
from sot_tui.notify.phone import budget, button_registry, buttons
from sot_tui.screens.conversation import rendering
from sot_tui.screens.mail import listings, sharing
from sot_tui.screens.reviews import code_text
from sot_tui.screens.terminals import grid_layout
from sot_tui.screens.text_box import recall, sanitized
from sot_tui.servers import secrets
from sot_tui.spawn import start_defaults
from sot_tui.wake import passthrough

PAGE = Path(__file__).parents[2] / "docs" / "reference" / "limits.md"
UNITS = {"": 1, "KiB": 1 << 10, "MiB": 1 << 20}
LIMITS = {
    "Prompt": [prompt_commands.PROMPT_CHARS],
    "Retries after an overload or a lost connection": [auto_continue.MAX_RETRIES, auto_continue.FIRST_RETRY_SECS],
    "Planned tasks": [planned.MAX_TASKS, planned.MAX_TASK_CHARS],
    "A list that an agent proposes": [proposals.MAX_CHARS],
    "Free space for a planned task": [resources.MIN_DISK_BYTES, resources.MIN_FILES, resources.MIN_MEMORY_BYTES],
    "Reboots or kills of a planned task": [recovery.MAX_RESTARTS],
    "Attachment": [attachments.ATTACHMENT_BYTES, attachments.ATTACHMENTS_LIMIT],
    "Quoted issue": [completions.ISSUE_CHARS],
    "Recalled prompts": [recall.RECALL_LIMIT],
    "Queued prompts": [queues.MAX_PROMPTS, queues.MAX_CHARS],
    "Extra arguments for an agent": [arguments.MAX_BYTES],
    "Request from an agent": [request_form.MAX_OPTIONS, request_form.MAX_CHARS],
    "Blanks in a row, in a request": [blanks.MAX_BLANK_CELLS, blanks.MAX_BLANK_LINES],
    "Open requests of one agent": [hook_requests.MAX_REQUESTS_PER_AGENT],
    "File in a proposed edit": [file_edits.MAX_BYTES],
    "Answer in words": [requests.MAX_ANSWER_CHARS],
    "Draft": [user_store.DRAFT_CHARS],
    "Drafts shown": [user_store.DRAFTS_LIMIT],
    "Address": [names.HANDLE_LIMIT],
    "Message given to `send`": [send.BODY_LIMIT],
    "Question from `ask`": [questions.MAX_TEXT_CHARS, questions.MAX_CHOICES, questions.MAX_CHOICE_CHARS],
    "`poll` run by an agent": [poll_pages.PAGE_BYTES, poll_pages.PAGE_LINES],
    "Status text": [facts.TEXT_LIMIT],
    "Message shown in the dashboard": [mail_commands.BODY_CHARS],
    "Paste into a message": [sanitized.PASTE_LIMIT],
    "Text returned from your editor": [user_store.EDITOR_FILE_BYTES],
    "Copy of a message": [sharing.MAX_COPY_BYTES],
    "Hits of a message search": [search.MAX_HITS_PER_INBOX, listings.MAX_RESULTS],
    "Threads in the messages screen": [mail_commands.MAX_THREADS],
    "Messages remembered as opened": [user_store.MARKS_LIMIT],
    "Notices of messages remembered": [typed_notices.SPANS_KEPT],
    "Terminal size": [capsule_protocol.COLUMNS[1], capsule_protocol.LINES[1]],
    "Scrollback": [emulation.HISTORY_LINES],
    "Output waiting to be displayed": [emulation.LAG_LIMIT],
    "Input waiting for an agent": [capsule_protocol.QUEUE_LIMIT],
    "Link": [passthrough.LINK_LIMIT],
    "Copy by an agent": [passthrough.COPY_LIMIT],
    "Viewers of one terminal": [capsule_server.VIEWERS_LIMIT],
    "Terminals in the grid view": [grid_layout.MAX_TILES],
    "Recordings": [run_folder.RUN_LIMIT_BYTES, run_folder.RUNS_KEPT],
    "Recording given to `screen`": [screen._FILE_LIMIT],
    "Record in a conversation's log": [logs.RECORD_BYTES],
    "Message in a conversation": [rendering.MARKDOWN_CHARS, entries.MESSAGE_CHARS],
    "Tool call or its output in a conversation": [entries.TOOL_CHARS],
    "Hits of a conversation search": [CONVERSATIONS_LIMIT],
    "Tasks in finished work": [FINISHED_TASKS_LIMIT],
    "Changed file": [changes.MAX_FILE_BYTES],
    "Uncommitted changes": [changes.MAX_TOTAL_BYTES, changes.MAX_FILES],
    "Diff": [diff.MAX_LINES, diff.MAX_PATCH_CHARS],
    "Files shown of such a diff": [diff._MAX_PATHSPECS],
    "Prompt of a reviewer": [reviewer_run.MAX_PROMPT_DIFF_CHARS, reviewers.MAX_TASK_CHARS],
    "Findings of a review": [reviewer_run.MAX_FINDINGS, reviewer_run.MAX_FINDING_CHARS],
    "Run of a reviewer": [reviewer_run.TIMEOUT_SECS, reviewer_run.MAX_OUTPUT_BYTES],
    "Reviews at once": [reviewers.MAX_RUNNING],
    "Notes for a successor": [hand_over_notes.MAX_CONVERSATION_CHARS, hand_over_notes.MAX_FILES],
    "Start of a successor": [successors.START_SECS],
    "Line in a diff": [code_text._MAX_LINE_CHARS],
    "Tries of a task": [MAX_TRIES],
    "Checks at a time": [check_jobs.MAX_RUNNING],
    "Days for which a pass is reused": [passed_trees.KEEP_DAYS],
    "Changed tests that a check names": [changed_tests.MAX_NAMES],
    "Output of a merge or check in the dashboard": [project.KEPT_OUTPUT_LINES, project.KEPT_OUTPUT_BYTES],
    "Teardown of a worktree": [teardown.TIMEOUT_S],
    "Finished merges in the queue": [merge_queue.MAX_FINISHED_MERGES],
    "Builds of a queued merge whose target keeps moving": [execution.MAX_ATTEMPTS],
    "Pull requests with one branch name": [query.MAX_PER_BRANCH],
    "Checks, reviews, threads or comments of a pull request": [query.MAX_ITEMS],
    "Feedback in one prompt": [feedback.MAX_PROMPT_CHARS, feedback.MAX_LOGS, feedback.MAX_LOG_LINES],
    "Request in a push": [buttons.TEXT_BYTES],
    "Any push": [sender.BODY_BYTES],
    "Pushes in a day while answers are on": [budget.DAILY_LIMIT],
    "Pushes waiting to be sent": [engine_pushes.MAX_QUEUED],
    "Settled pushes whose buttons are remembered": [button_registry.MAX_PUSHES],
    "Pushes held during quiet hours": [quiet.FILE_BYTES],
    "Finished turns remembered as pushed": [claims.CAPACITY],
    "`on_…` commands": [on_change.MAX_CONCURRENT, on_change.MAX_WAITING],
    "Variable of an `on_…` command": [on_change.MAX_VALUE_CHARS],
    "Settings file": [toml_file.MAX_FILE_BYTES],
    "Duration in a setting": [config.MAX_SECS],
    "Address book (`registry.json`)": [registry.MAX_REGISTRY_BYTES, jsonline.MAX_DEPTH],
    "Nesting of a line in an inbox": [jsonline.MAX_DISPLAY_DEPTH],
    "Input of a hook": [hook_input.MAX_INPUT_BYTES],
    "Events shown": [event_log.MEMORY_LINES],
    "`events.log` and `sotd.log`": [log_file.FILE_BYTES],
    "`crash.log` and `warnings.log`": [crash_log.MAX_LOG_BYTES],
    "Log of pushes": [decision_log.ROTATE_BYTES],
    "Projects with remembered start options": [start_defaults.MAX_PROJECTS],
    "Socket frame": [rpc.FRAME_LIMIT],
    "Socket path": [paths.MAX_SOCKET_PATH_BYTES],
    "Connections": [acceptor.CONNECTIONS_LIMIT],
    "Requests in progress": [connection.PENDING_LIMIT, dispatcher.REQUESTS_PER_PROCESS],
    "Events waiting for a client": [connection.EVENTS_BYTES],
    "Events kept for a client that reconnects": [replay.REPLAY_EVENTS, replay.REPLAY_BYTES],
    "Part of a long reply": [window_ops.PART_CHARS],
    "Unfinished long replies per connection": [window_ops.PARTS_LIMIT],
    "`origin` of `pty.input`": [row_ops.ORIGIN_BYTES],
    "Messages in progress on a link": [hub.OFFERS_LIMIT],
    "Other machines": [stored.MACHINES_LIMIT],
    "Copied files sent to a server": [secrets.MAX_FILES, secrets.MAX_SECRET_BYTES],
    "Diff of a server's work": [patches._MAX_CHARS, patches._MAX_TEXT_BYTES],
    "Reply from another machine": [untrusted.REPLY_CHARS, decoding.ENTRIES_LIMIT],
    "Open terminals per connection from another machine": [terminal_relay.CHANNELS_LIMIT],
    "Commands from other machines whose fate is remembered": [command_receipts.RECEIPTS_LIMIT],
    "Request to the notifier": [socket_lines.LINE_BYTES],
    "Ancestors of a calling process": [ancestry.MAX_ANCESTORS],
}


def parse_numbers(cell):
    numbers = re.findall(r"\b(\d[\d,]*)(?: ([KM]iB))?", cell)
    return [int(digits.replace(",", "")) * UNITS[unit] for digits, unit in numbers]


def test_every_documented_limit_agrees_with_its_constant():
    table = PAGE.read_text(encoding="utf-8").split("|---|---|---|\n")[1].split("\n\n")[0]
    rows = [line.split("|")[1:3] for line in table.splitlines() if not line.startswith("| **")]
    assert {name.strip(): parse_numbers(limit) for name, limit in rows} == LIMITS
