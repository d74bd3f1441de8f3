"""The turns that were finished today and this week, from the agents' files and from git. Nothing is recorded for it.

A prompt that was interrupted, or typed while the agent worked, belongs to the next answer; the pauses do not count.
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
    """One piece of work. Its hit is the prompt."""

    hit: search.Hit
    answered: str
    ended: float
    secs: float
    branch: str
    files: tuple[str, ...]
    state: str = ""

    @property
    def facts(self) -> str:
        """Return how long it took, how much it changed, and what became of that."""
        files = self.files and f"{len(self.files):,} file{'s' * (len(self.files) > 1)}"
        state = "merge not known" if self.state == in_git.UNKNOWN else self.state
        return " · ".join(part for part in (wording.duration(self.secs), files, state) if part)


class Group(NamedTuple):
    """The turns of one project in one period, the newest first."""

    period: str
    project: str
    turns: list[Turn]


def groups(archive: Archive, *, only_today: bool = False) -> list[Group]:
    """Return today's work, then that since Monday, each by project."""
    day = time.localtime(archive.home.clock.now())
    today, monday = (time.mktime((*day[:2], day[2] - back, 0, 0, 0, 0, 0, -1)) for back in (0, day.tm_wday))
    since = today if only_today else monday
    files = (file for file in archive.files() if file.written >= since and is_id(file.id))
    # Not every fork marks the turns that it repeats.
    turns = {key: turn for file in files for key, turn in _turns(archive, file) if turn.ended >= since}
    branch_of = cache(partial(in_git.Branch, since=since))
    judged = []
    for turn in sorted(turns.values(), key=lambda turn: -turn.ended):
        if not archive.stopped:
            branch = branch_of(turn.hit.folder, turn.branch)
            changed, state = branch.judge(turn.files, turn.hit.at, turn.ended)
            judged.append(((turn.ended < today, branch.project), turn._replace(files=changed, state=state)))
    return [
        Group(THIS_WEEK if earlier else TODAY, project, [turn for _, turn in alike])
        for (earlier, project), alike in groupby(sorted(judged, key=lambda one: one[0]), lambda one: one[0])
    ]


def _turns(archive: Archive, file: File) -> Iterator[tuple[object, Turn]]:
    folder = branch = ""
    so_far: list[Said] = []
    for said in said_in(file, archive.lines(file, with_work=True)):
        if said.kind == events.FOLDER:
            folder = said.text[:4096]
        elif said.kind == events.BRANCH:
            branch = said.text
        elif said.kind == events.LOCAL:
            so_far = so_far[:-1] if so_far and so_far[-1].text.startswith(("/", "<")) else so_far
        elif said.kind != events.NAME:
            so_far.append(said._replace(text=search.cut(said.text, (), _TEXT_CHARS, 0)))
        if said.kind == events.ENDED:
            if turn := _turn(file, folder, branch, so_far):
                yield (said.stamp, turn.hit.text, turn.answered), turn
            so_far = []


def _turn(file: File, folder: str, branch: str, all_said: list[Said]) -> Turn | None:
    asked = [said for said in all_said if said.kind in {events.USER, events.MAIL}]
    answers = [said.text for said in all_said if said.kind == events.ASSISTANT]
    files = tuple({said.text for said in all_said if said.kind == events.CHANGED and said.text})
    if not (files or (asked and answers)) or any(said.kind == events.COPIED for said in all_said):
        return None
    first, secs, last = (asked or all_said)[0], 0.0, 0.0
    for said in all_said:
        if at := moment(said.stamp):
            secs += max(0.0, at - last) if last and said.kind not in {events.USER, events.WOKEN} else 0.0
            last = at
    prompt = search.cut("\n".join(said.text for said in asked), (), _TEXT_CHARS, 0)
    hit = search.Hit(file, folder, "", events.USER, prompt, first.line, moment(first.stamp) or last)
    return Turn(hit, "".join(answers[-1:]), last, secs, branch, files)
