"""Lists the turns that agents finished today and this week, from their transcripts and git. Nothing is stored.

A prompt that was interrupted, or typed while the agent was working, belongs to the next answer. Time spent waiting for
a prompt is not counted.
"""

from __future__ import annotations

import time
from functools import cache, partial
from itertools import groupby

from sot_tui.agents.conversations import is_id
from sot_tui.agents.sessions.session import moment
from sot_tui.agents.transcripts import events
from sot_tui.base.light_typing import TYPE_CHECKING, NamedTuple
from sot_tui.history import in_git, search, wording
from sot_tui.history.files import said_in

if TYPE_CHECKING:
    from collections.abc import Iterator

    from sot_tui.history.files import Archive, File, Said

TODAY, THIS_WEEK = "Today", "Earlier this week"
NO_PROMPT = "(went on without a prompt)"
_TEXT_CHARS = 1000


class Turn(NamedTuple):
    """One finished turn of an agent. `hit` points to its prompt."""

    hit: search.Hit
    answered: str
    ended: float
    secs: float
    branch: str
    files: tuple[str, ...]
    state: str = ""

    @property
    def facts(self) -> str:
        """The turn's duration, number of changed files and merge status, on one line."""
        files = self.files and f"{len(self.files):,} file{'s' * (len(self.files) > 1)}"
        state = "merge not known" if self.state == in_git.UNKNOWN else self.state
        return " · ".join(part for part in (wording.duration(self.secs), files, state) if part)


class Group(NamedTuple):
    """The finished turns of one project in one period, newest first."""

    period: str
    project: str
    turns: list[Turn]


def groups(archive: Archive, *, only_today: bool = False) -> list[Group]:
    """Return today's finished turns, then the earlier ones since Monday, each grouped by project."""
    day = time.localtime(archive.home.clock.now())
    today, monday = (time.mktime((*day[:2], day[2] - days_back, 0, 0, 0, 0, 0, -1)) for days_back in (0, day.tm_wday))
    since = today if only_today else monday
    files = (file for file in archive.files() if file.written >= since and is_id(file.id))
    # Deduplicate by key, because not every forked conversation marks the turns that it copied.
    turns = {key: turn for file in files for key, turn in _turns(archive, file) if turn.ended >= since}
    get_branch = cache(partial(in_git.Branch, since=since))
    keyed_turns = []
    for turn in sorted(turns.values(), key=lambda turn: -turn.ended):
        if not archive.stopped:
            branch = get_branch(turn.hit.folder, turn.branch)
            changed, state = branch.judge(turn.files, turn.hit.at, turn.ended)
            keyed_turns.append(((turn.ended < today, branch.project), turn._replace(files=changed, state=state)))
    return [
        Group(THIS_WEEK if earlier else TODAY, project, [turn for _, turn in members])
        for (earlier, project), members in groupby(sorted(keyed_turns, key=lambda item: item[0]), lambda item: item[0])
    ]


def _turns(archive: Archive, file: File) -> Iterator[tuple[object, Turn]]:
    folder = branch = ""
    turn_events: list[Said] = []
    for event in said_in(file, archive.lines(file, with_work=True)):
        if event.kind == events.FOLDER:
            folder = event.text[:4096]
        elif event.kind == events.BRANCH:
            branch = event.text
        elif event.kind == events.LOCAL:
            turn_events = (
                turn_events[:-1] if turn_events and turn_events[-1].text.startswith(("/", "<")) else turn_events
            )
        elif event.kind != events.NAME:
            turn_events.append(event._replace(text=search.cut(event.text, (), _TEXT_CHARS, 0)))
        if event.kind == events.ENDED:
            if turn := _turn(file, folder, branch, turn_events):
                yield (event.stamp, turn.hit.text, turn.answered), turn
            turn_events = []


def _turn(file: File, folder: str, branch: str, turn_events: list[Said]) -> Turn | None:
    prompts = [event for event in turn_events if event.kind in {events.USER, events.MAIL}]
    answers = [event.text for event in turn_events if event.kind == events.ASSISTANT]
    files = tuple({event.text for event in turn_events if event.kind == events.CHANGED and event.text})
    if not (files or (prompts and answers)) or any(event.kind == events.COPIED for event in turn_events):
        return None
    first, secs, last = (prompts or turn_events)[0], 0.0, 0.0
    for event in turn_events:
        if event_time := moment(event.stamp):
            secs += max(0.0, event_time - last) if last and event.kind not in {events.USER, events.WOKEN} else 0.0
            last = event_time
    prompt = search.cut("\n".join(event.text for event in prompts), (), _TEXT_CHARS, 0)
    hit = search.Hit(file, folder, "", events.USER, prompt, first.line, moment(first.stamp) or last)
    return Turn(hit, "".join(answers[-1:]), last, secs, branch, files)
