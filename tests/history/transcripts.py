"""Writes Claude Code's transcripts in the test's home, and opens the archive of them."""

import json
import os

from sot_tui.comm.home import get_current_comm_home
from sot_tui.history import files


def open_archive():
    return files.TranscriptArchive(get_current_comm_home(), os.environ)


def write_prompts(home, name, *texts):
    path = home / f".claude/projects/p/{name}.jsonl"
    path.parent.mkdir(parents=True, exist_ok=True)
    path.write_text("".join(json.dumps({"type": "user", "message": {"content": text}}) + "\n" for text in texts))
    return path
