"""What happened in a night, in order: one file of JSON lines, to which the user, the agents and the check append."""

import fcntl
import json
import os
from contextlib import contextmanager
from types import SimpleNamespace

from tests.nights import wall_clock


class History:
    def __init__(self, path):
        self.path = path
        self._events = []
        self._bytes_read = 0

    def add(self, who, what, **fields):
        line = json.dumps({"at": wall_clock.read_real_time(), "who": who, "what": what, **fields})
        file = os.open(self.path, os.O_WRONLY | os.O_APPEND | os.O_CREAT, 0o600)
        os.write(file, f"{line}\n".encode())
        os.close(file)

    def read(self):
        """Return all events so far. Each has the attributes `at`, `who` and `what`, and its own fields."""
        with open(self.path, "rb") as file:
            file.seek(self._bytes_read)
            for line in file:
                if line.endswith(b"\n"):
                    self._bytes_read += len(line)
                    self._events.append(SimpleNamespace(**json.loads(line)))
        return self._events

    @contextmanager
    def without_kills(self):
        """Keep a deed and its record together. The night takes the same lock before it kills."""
        with open(self.path, "rb") as file:
            fcntl.flock(file, fcntl.LOCK_EX)
            yield


def tell_story(events):
    """Return a line for each event. A view is reduced to the tasks whose line has changed."""
    shown = {}
    story = []
    for event in events:
        details = {key: value for key, value in vars(event).items() if key not in {"at", "who", "what"}}
        if event.what == "is_compared":
            continue
        if event.what == "shows":
            summaries = {line["name"]: _summarize_line(line) for line in event.lines}
            details = {name: summaries.get(name, "not listed") for name in shown | summaries}
            details = {name: summary for name, summary in details.items() if shown.get(name) != summary}
            shown = summaries
            if not details:
                continue
        words = ", ".join(f"{key}: {_shorten(value)}" for key, value in details.items() if value)
        story.append(f"{event.at - events[0].at:6.1f}  {event.who} {event.what}  {words}".rstrip())
    return story


def _summarize_line(line):
    need = f"NEED {line['need']}" if line["need"] else ""
    reason = line["reason"] or f"{line['state']} {line['check'] or ''} {line['summary']}"
    return " ".join(filter(None, (line["phase"], need, f"({reason})")))


def _shorten(value):
    text = " ".join(map(str, value)) if isinstance(value, list) else " ".join(str(value).split())
    return text if len(text) <= 200 else f"{text[:200]}…"
