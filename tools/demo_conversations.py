"""The demo's conversations that have no terminal: a few past ones, and a session in the background."""

import os
import time
from pathlib import Path

from demo_records import SessionFileWriter, TranscriptWriter

PAST_CONVERSATIONS = (
    ("docs", 0.3, "Say in the README how to build the site.", "The README now has a section on building."),
    ("shop", 1, "Why are some invoices off by a cent?", "Each line is rounded. Round once for each tax rate."),
    ("importer", 3, "The shop's API drops requests. Any ideas?", "Retry with backoff, and send an idempotency key."),
    ("infra", 26, "Which step makes the build so slow?", "Downloading packages takes six minutes. Cache them."),
    ("shop", 50, "Is it safe to retry a failed payment?", "Only with the same key, or a customer pays twice."),
    ("docs", 700, "How should we handle translations?", "Use one folder for each language, with English as fallback."),
)
"""Project, hours ago, prompt and answer."""
BACKGROUND_FILES = {"limits.py": "def bucket_for(request):\n    return buckets[request.key]\n"}
BACKGROUND_ANSWER = """\
Limits now apply per API key.

- `Limiter.bucket_for` takes the key from the `Authorization` header.
- Each key gets **600 calls a minute**, as each address did before.

Anonymous calls still share one bucket, so one client can use it up. Tell me if they should be refused instead."""


def write_past_conversations(home: Path) -> None:
    for project, hours, prompt, answer in PAST_CONVERSATIONS:
        transcript = TranscriptWriter(home, home / "src" / project)
        transcript.seconds_ago = hours * 3600 + 5 * len(answer)
        transcript.add_prompt(prompt)
        transcript.seconds_ago = hours * 3600
        transcript.add_answer(answer)
        ended = time.time() - transcript.seconds_ago
        os.utime(transcript.path, (ended, ended))


def simulate_background_session(home: Path, folder: Path) -> None:
    """Make this process look like a background session of Claude Code that has just finished a turn."""
    transcript = TranscriptWriter(home, folder)
    transcript.seconds_ago = 300
    session = SessionFileWriter(home, transcript, "bg")
    transcript.add_prompt("Limit by key instead of by address.")
    transcript.add_title("Rate limiter")
    transcript.add_tool_result(transcript.add_tool_call("Read", file_path=f"{folder}/limits.py"), "2 lines")
    change = {"old_string": "request.address", "new_string": "request.key"}
    transcript.add_tool_result(
        transcript.add_tool_call("Edit", file_path=f"{folder}/limits.py", **change), "The file has been updated."
    )
    transcript.add_tool_result(
        transcript.add_tool_call("Bash", command="pytest -q", description="Run the tests"), "214 passed"
    )
    transcript.seconds_ago = 0
    transcript.add_answer(BACKGROUND_ANSWER)
    session.write_status("idle")
