"""Compares the records of two nights from `small_night.py`, value by value."""

import json
import re
from fnmatch import fnmatchcase
from typing import NamedTuple

MISSING = "<missing>"
_PLACEHOLDERS = {
    r"\d{4}-\d\d-\d\dT\d\d:\d\d:\d\dZ": "<time>",
    r"\b[0-9a-f]{8}(-[0-9a-f]{4}){3}-[0-9a-f]{12}\b": "<uuid>",
    r"\b[0-9a-f]{40}\b": "<hash>",
    r"\b[0-9a-f]{8}\b": "<id>",
    r"\b(pts/|ttys)\d+": "<terminal>",
}
_DURATIONS = {"age_s", "duration_s"}
_ORDERED_BY_TIME = {"agents", "needs_you", "needs", "turns"}
"""These lists are compared task by task, because the tasks finish in any order."""


class Difference(NamedTuple):
    place: str
    """The stage, the call and the key, as in `morning: list --json > json.agents.fails.check.state`."""
    released: object
    today: object


class Correction(NamedTuple):
    """A difference that is intended. In `place`, a `*` stands for any text."""

    place: str
    released: object
    today: object
    reason: str

    def explains(self, difference):
        has_same_values = (self.released, self.today) == (difference.released, difference.today)
        return has_same_values and fnmatchcase(difference.place, self.place)


def read_record(text, folder):
    """Return the record of the night in `folder`, with placeholders for its times, ids, hashes and paths."""
    for agent in json.loads(text)["morning: list --json"]["json"]["agents"]:
        # A task's id must last through the undo, so its placeholder names the task.
        text = text.replace(agent["task_id"], f"<id of {agent['listed_as']}>")
    text = text.replace(str(folder), "<folder>")
    text = text.replace(re.sub("[^A-Za-z0-9]", "-", str(folder)), "<folder>")  # as in the path of a conversation
    for pattern, placeholder in _PLACEHOLDERS.items():
        text = re.sub(pattern, placeholder, text)
    return json.loads(text, object_hook=_remove_timing)


class _ItemsByTask(dict):
    """Stands for a list, so that a further item is a difference and not a new key."""

    def __init__(self, items):
        for item in items:
            name = re.search(r"shop-wt-([a-z]+)", json.dumps(item))
            key = name[1] if name else "other"
            while key in self:
                key += " again"
            self[key] = item


def _remove_timing(fields):
    for key, value in fields.items():
        if key in _DURATIONS and isinstance(value, int):
            fields[key] = "<seconds>"
        elif key in _ORDERED_BY_TIME and isinstance(value, list):
            fields[key] = _ItemsByTask(value)
    return fields


def _compare(place, released, today):
    if type(released) is not type(today):
        yield Difference(place, released, today)
    elif isinstance(released, dict):
        keys = released | today if isinstance(released, _ItemsByTask) else released
        for key in keys:
            yield from _compare(f"{place}.{key}", released.get(key, MISSING), today.get(key, MISSING))
    elif isinstance(released, list) and len(released) == len(today):
        for index, item in enumerate(released):
            yield from _compare(f"{place}.{index}", item, today[index])
    elif released != today:
        yield Difference(place, released, today)


def find_problems(released, today, corrections):
    """Describe each difference that no correction explains, and each correction that explains none."""
    differences = []
    for call, parts in released.items():
        for part, value in parts.items():
            differences += _compare(f"{call} > {part}", value, today[call][part])
    unexplained = [
        f"{difference.place} was {difference.released!r} and is {difference.today!r}"
        for difference in differences
        if not any(correction.explains(difference) for correction in corrections)
    ]
    unused = [
        f"{correction.place} does not differ as its correction says"
        for correction in corrections
        if not any(map(correction.explains, differences))
    ]
    return unexplained + unused
