"""Lists the turns that agents finished today and this week, from their transcripts, the tasks' records and git.

A prompt that was interrupted, or typed while the agent was working, is counted in the turn that the next answer ends. A
turn's duration excludes the time that the agent spent waiting for a prompt.
"""

from collections.abc import Iterator
from functools import cache, partial
from itertools import groupby

from sot_tui.agents.conversations import is_valid_conversation_id
from sot_tui.agents.sessions.session import parse_timestamp
from sot_tui.agents.transcripts import events, text_search
from sot_tui.base import clock
from sot_tui.base.plurals import pluralize
from sot_tui.base.records import Record
from sot_tui.history import merge_status, search
from sot_tui.history.files import TranscriptArchive, TranscriptEvent, TranscriptFile, parse_transcript_events
from sot_tui.history.recorded_status import RecordedTurns

TODAY = "Today"
THIS_WEEK = "Earlier this week"
_MAX_TEXT_CHARS = 1000


class FinishedTurn(Record):
    """One finished turn of an agent. `hit` locates the turn's prompt in the transcript."""

    hit: search.ConversationHit
    answer: str
    ended: float
    secs: float
    branch: str
    files: tuple[str, ...]
    state: str = ""

    @property
    def summary(self) -> str:
        """The turn's duration, number of changed files and merge status, on one line."""
        parts = [clock.format_duration(self.secs)]
        if self.files:
            parts.append(pluralize(len(self.files), "file"))
        parts.append("merge not known" if self.state == merge_status.UNKNOWN else self.state)
        return " · ".join(filter(None, parts))


class FinishedTurnGroup(Record):
    """The finished turns of one project in one period, newest first."""

    period: str
    project: str
    turns: list[FinishedTurn]


def list_finished_turns(
    archive: TranscriptArchive, *, only_today: bool = False, period_starts: tuple[float, float] | None = None
) -> list[FinishedTurnGroup]:
    """Return the turns that agents finished this week, grouped by project, with today's groups first.

    `period_starts` overrides the times at which today and the week began. By default they are local midnight and
    Monday.
    """
    today, monday = period_starts or clock.get_day_and_week_start_times(archive.home.clock.now())
    since = today if only_today else monday
    files = (file for file in archive.list_files() if file.modified_at >= since and is_valid_conversation_id(file.id))
    # Deduplicate by key, because not every forked conversation marks the turns that it copied.
    turns = {key: turn for file in files for key, turn in _read_finished_turns(archive, file) if turn.ended >= since}
    get_branch = cache(partial(merge_status.BranchMergeHistory, since=since))
    recorded = RecordedTurns(archive.environ)
    keyed_turns = []
    for turn in sorted(turns.values(), key=lambda turn: -turn.ended):
        if not archive.stopped:
            status = recorded.find_status(turn.hit.folder, turn.files, turn.hit.at, turn.ended)
            if status and status.state is not None:
                project = status.project
                changed = status.files
                state = status.state
            else:
                branch = get_branch(turn.hit.folder, turn.branch)
                edited = status.files if status else turn.files
                changed, state = branch.get_turn_files_and_merge_status(edited, turn.hit.at, turn.ended)
                project = branch.project
            keyed_turns.append(((turn.ended < today, project), turn.replace(files=changed, state=state)))
    archive.skipped |= recorded.describe_damage()
    return [
        FinishedTurnGroup(THIS_WEEK if earlier else TODAY, project, [turn for _, turn in members])
        for (earlier, project), members in groupby(sorted(keyed_turns, key=lambda item: item[0]), lambda item: item[0])
    ]


def _read_finished_turns(archive: TranscriptArchive, file: TranscriptFile) -> Iterator[tuple[object, FinishedTurn]]:
    folder = ""
    branch = ""
    turn_events: list[TranscriptEvent] = []
    for event in parse_transcript_events(file, archive.read_lines(file, with_work=True)):
        if event.kind == events.FOLDER:
            folder = event.text[:4096]
        elif event.kind == events.BRANCH:
            branch = event.text
        elif event.kind == events.LOCAL:
            # The command before this event ran locally, so it was not a prompt.
            if turn_events and turn_events[-1].text.startswith(("/", "<")):
                turn_events.pop()
        elif event.kind != events.NAME:
            turn_events.append(event._replace(text=text_search.clip_around_match(event.text, (), _MAX_TEXT_CHARS, 0)))
        if event.kind == events.ENDED:
            turn = _build_finished_turn(file, folder, branch, turn_events)
            if turn:
                yield (event.timestamp, turn.hit.text, turn.answer), turn
            turn_events = []


def _build_finished_turn(
    file: TranscriptFile, folder: str, branch: str, turn_events: list[TranscriptEvent]
) -> FinishedTurn | None:
    prompts = [event for event in turn_events if event.kind in {events.USER, events.MAIL}]
    answers = [event.text for event in turn_events if event.kind == events.ASSISTANT]
    files = tuple({event.text for event in turn_events if event.kind == events.CHANGED and event.text})
    has_result = files or (prompts and answers)
    if not has_result or any(event.kind == events.COPIED for event in turn_events):
        return None
    first = prompts[0] if prompts else turn_events[0]
    working_secs, ended_at = _measure_turn(turn_events)
    prompt = text_search.clip_around_match("\n".join(event.text for event in prompts), (), _MAX_TEXT_CHARS, 0)
    hit = search.ConversationHit(
        file=file,
        folder=folder,
        title="",
        role=events.MAIL if first.kind == events.MAIL else events.USER,
        text=prompt,
        line=first.line,
        at=parse_timestamp(first.timestamp) or ended_at,
    )
    last_answer = answers[-1] if answers else ""
    return FinishedTurn(hit, last_answer, ended_at, working_secs, branch, files)


def _measure_turn(turn_events: list[TranscriptEvent]) -> tuple[float, float]:
    """Return how many seconds the agent worked in a turn, and the time of the turn's last event (0 if unknown)."""
    working_secs = 0.0
    last_time = 0.0
    for event in turn_events:
        event_time = parse_timestamp(event.timestamp)
        if event_time:
            # The time before a prompt or a wake-up was spent waiting.
            if last_time and event.kind not in {events.USER, events.WOKEN}:
                working_secs += max(0.0, event_time - last_time)
            last_time = event_time
    return working_secs, last_time
