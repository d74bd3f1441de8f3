"""docs/reference/limits.md states the numbers that the code uses."""

import re
from pathlib import Path

from sot_tui.agents import arguments
from sot_tui.agents.doors import file_edits, request_form
from sot_tui.agents.transcripts.reading import entries, logs
from sot_tui.base import config, crash_log, jsonline, paths
from sot_tui.comm import facts, names, poll_pages, questions, registry
from sot_tui.engine import desk_store, event_log, screen_verb, waking
from sot_tui.engine.asks import mail as mail_commands, prompts as prompt_commands
from sot_tui.engine.control import connection, server
from sot_tui.engine.doors import hook_requests, requests
from sot_tui.engine.mail import hub, search
from sot_tui.engine.ops import rows as row_ops, window_ops
from sot_tui.engine.prompts import queues
from sot_tui.engine.rows import emulation, lane_server, lane_wire, run_folder
from sot_tui.engine.upkeep import on_change
from sot_tui.hooks import hook_input
from sot_tui.notify import claims, decision_log, engine_pushes, quiet_queue, sender, socket_lines
from sot_tui.notify.phone import budget, envelope, offers
from sot_tui.screens.changes import diff_view
from sot_tui.screens.conversation import rendering
from sot_tui.screens.history import conversations
from sot_tui.screens.messages import compose, letters, mail_search
from sot_tui.screens.terminal import wall
from sot_tui.session import ancestry, start_defaults
from sot_tui.verbs import send
from sot_tui.wake import passthrough
from sot_tui.wire import client as socket_client
from sot_tui.work import changes, diff, pull_requests

PAGE = Path(__file__).parents[1] / "docs" / "reference" / "limits.md"
UNITS = {"": 1, "KiB": 1 << 10, "MiB": 1 << 20}
LIMITS = {
    "Prompt": [prompt_commands.PROMPT_CHARS],
    "Queued prompts": [queues.MOST_PROMPTS, queues.MOST_CHARS],
    "Extra arguments for an agent": [arguments.MAX_BYTES],
    "Request from an agent": [request_form.MOST_OPTIONS, request_form.MOST_CHARS],
    "Open requests of one agent": [hook_requests.MOST_PER_AGENT],
    "File in a proposed edit": [file_edits.MOST_BYTES],
    "Answer in words": [requests.MOST_WORDS],
    "Draft": [desk_store.DRAFT_CHARS],
    "Drafts shown": [desk_store.DRAFTS_LIMIT],
    "Address": [names.HANDLE_LIMIT],
    "Message given to `send`": [send.BODY_LIMIT],
    "Question from `ask`": [questions.TEXT_CHARS, questions.MOST_CHOICES, questions.CHOICE_CHARS],
    "`poll` run by an agent": [poll_pages.PAGE_BYTES, poll_pages.PAGE_LINES],
    "Status text": [facts.TEXT_LIMIT],
    "Message shown in the dashboard": [mail_commands.BODY_CHARS],
    "Paste into a message": [compose.PASTE_LIMIT],
    "Text returned from your editor": [desk_store.SHEET_BYTES],
    "Copy of a message": [letters.COPY_BYTES],
    "Hits of a message search": [search.HITS_OF_ONE, mail_search.HITS_LIMIT],
    "Messages remembered as opened": [desk_store.MARKS_LIMIT],
    "Notifications of mail remembered": [waking.SPANS_KEPT],
    "Terminal size": [lane_wire.COLUMNS[1], lane_wire.LINES[1]],
    "Scrollback": [emulation.HISTORY_LINES],
    "Output waiting to be displayed": [emulation.LAG_LIMIT],
    "Input waiting for an agent": [lane_wire.QUEUE_LIMIT],
    "Link": [passthrough.LINK_LIMIT],
    "Copy by an agent": [passthrough.COPY_LIMIT],
    "Viewers of one terminal": [lane_server.VIEWERS_LIMIT],
    "Terminals on the wall": [wall.MOST],
    "Recordings": [run_folder.RUN_LIMIT_BYTES, run_folder.RUNS_KEPT],
    "Recording given to `screen`": [screen_verb._FILE_LIMIT],
    "Record in a conversation's log": [logs.RECORD_BYTES],
    "Message in a conversation": [rendering.MARKDOWN_CHARS, entries.MESSAGE_CHARS],
    "Hits of a conversation search": [conversations.HITS_LIMIT],
    "Changed file": [changes.FILE_BYTES],
    "Uncommitted changes": [changes.ALL_BYTES, changes.MOST_FILES],
    "Diff": [diff.MOST_LINES],
    "Files shown of such a diff": [diff._MOST_NAMED],
    "Line in a diff": [diff_view._LONGEST],
    "Pull requests of a repository": [pull_requests.MOST],
    "Request in a push": [envelope.TEXT_BYTES],
    "Any push": [sender.BODY_BYTES],
    "Pushes in a day while answers are on": [budget.DAILY],
    "Pushes waiting to be sent": [engine_pushes.WAITING],
    "Settled pushes whose buttons are remembered": [offers.KEPT],
    "Pushes held during quiet hours": [quiet_queue.FILE_BYTES],
    "Finished turns remembered as pushed": [claims.CAPACITY],
    "`on_…` commands": [on_change.AT_ONCE, on_change.MOST_WAITING],
    "Variable of an `on_…` command": [on_change.FACT_CHARS],
    "Settings file": [config.FILE_LIMIT],
    "Duration in a setting": [config.SECS_LIMIT],
    "Address book (`registry.json`)": [registry.REGISTRY_LIMIT, jsonline.DEPTH_LIMIT],
    "Nesting of a line in an inbox": [jsonline.SHOWN_DEPTH_LIMIT],
    "Input of a hook": [hook_input.INPUT_LIMIT],
    "Events shown": [event_log.MEMORY_LINES],
    "`events.log` and `sotd.log`": [event_log.FILE_BYTES],
    "`crash.log` and `warnings.log`": [crash_log.FILE_BYTES],
    "Log of pushes": [decision_log.ROTATE_BYTES],
    "Projects with remembered start options": [start_defaults.MAX_PROJECTS],
    "Socket frame": [socket_client.FRAME_LIMIT],
    "Socket path": [paths.SOCKET_PATH_BYTES],
    "Connections": [server.CONNECTIONS_LIMIT],
    "Requests in progress": [connection.PENDING_LIMIT, server.OF_A_PROCESS],
    "Events waiting for a client": [connection.EVENTS_BYTES],
    "Events kept for a client that reconnects": [server.RING, server.RING_BYTES],
    "Part of a long reply": [window_ops.PART_CHARS],
    "Unfinished long replies per connection": [window_ops.PARTS_LIMIT],
    "`origin` of `pty.input`": [row_ops.ORIGIN_BYTES],
    "Messages in progress on a link": [hub.OFFERS_LIMIT],
    "Request to the notifier": [socket_lines.LINE_BYTES],
    "Ancestors of a calling process": [ancestry.WALK_LIMIT],
}


def parse_numbers(cell):
    numbers = re.findall(r"\b(\d[\d,]*)(?: ([KM]iB))?", cell)
    return [int(digits.replace(",", "")) * UNITS[unit] for digits, unit in numbers]


def test_limits_when_compared_with_the_constants_then_every_number_agrees():
    table = PAGE.read_text(encoding="utf-8").split("|---|---|---|\n")[1].split("\n\n")[0]
    rows = [line.split("|")[1:3] for line in table.splitlines() if not line.startswith("| **")]
    assert {name.strip(): parse_numbers(limit) for name, limit in rows} == LIMITS
