"""A few past conversations for the demo, as Claude Code writes them."""

from __future__ import annotations

import json
import os
import time
import uuid
from typing import TYPE_CHECKING

from sot_tui.base.clock import stamp

if TYPE_CHECKING:
    from pathlib import Path

PAST = (
    ("docs", 0.3, "Say in the README how to build the site.", "The README now has a section on building."),
    ("billing", 1, "Why are some invoices off by a cent?", "Each line is rounded. Round once for each tax rate."),
    ("importer", 3, "The shop's API drops requests. Any ideas?", "Retry with backoff, and send an idempotency key."),
    ("infra", 26, "Which step makes the build so slow?", "Downloading packages takes six minutes. Cache them."),
    ("billing", 50, "Is it safe to retry a failed payment?", "Only with the same key, or a customer pays twice."),
    ("docs", 700, "How should we handle translations?", "Use one folder for each language, with English as fallback."),
)
"""Project, hours ago, prompt and answer."""


def write(home: Path) -> None:
    """Write them below the demo's home."""
    for project, hours, asked, answered in PAST:
        path, ended = home / f".claude/projects/{project}/{uuid.uuid4()}.jsonl", time.time() - hours * 3600
        path.parent.mkdir(parents=True, exist_ok=True)
        with path.open("w", encoding="utf-8") as file:
            for role, text, at in (("user", asked, ended - 5 * len(answered)), ("assistant", answered, ended)):
                record = {"type": role, "message": {"content": text, "stop_reason": "end_turn"}, "timestamp": stamp(at)}
                print(json.dumps({**record, "cwd": f"{home}/src/{project}", "gitBranch": "main"}), file=file)
        os.utime(path, (ended, ended))
