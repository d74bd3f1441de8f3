"""Which finished turns the user has seen. Stored in `tui/seen.json`, so that it survives a restart."""

from collections.abc import Mapping

from sot_tui.agents.transcripts.summaries import endings
from sot_tui.base import paths
from sot_tui.base.json_file import JsonFile, stored_as
from sot_tui.base.records import Record
lazy from sot_tui.agents.sessions.session import Session
lazy from sot_tui.comm.home import CommHome

FIRST_START_SECS = 600.0
"""On the very first start, turns that ended longer ago than this count as seen."""

_MAX_SESSIONS = 1000


class LastSeenTurnTimes(Record):
    """Cutoff times, one overall and one per session. A turn that ended before either counts as seen by the user."""

    before: float
    """Every turn that ended before this counts as seen."""
    sessions: Mapping[str, float]
    """The same cutoff for individual sessions."""
    is_stored: bool = True

    def has_unseen_turn(self, session: Session) -> bool:
        """Return whether a session has finished a turn that the user has not seen."""
        # Such a turn neither adds a result nor hides that of the prompt before it.
        result_at = min(session.prompted_at, session.finished) if has_only_read_mail(session) else session.finished
        return result_at > max(self.before, self.sessions.get(_session_key(session), 0.0))


def has_only_read_mail(session: Session) -> bool:
    """Return whether mail began a turn that has no report. Such a turn is no result, with or without hooks."""
    return session.is_mail_turn and not endings.get_headline(session.answer_end)


def read_seen_turns(home: CommHome, environ: Mapping[str, str]) -> LastSeenTurnTimes:
    """Read the stored cutoff times that tell which finished agent turns the user has seen.

    If the file is missing or damaged, all turns that ended over `FIRST_START_SECS` seconds ago count as seen.
    """
    return _get_seen_turns_file(home, environ).read_or_default(
        stored_as(LastSeenTurnTimes), LastSeenTurnTimes(home.clock.now() - FIRST_START_SECS, {}, is_stored=False)
    )


def mark_last_turns_seen(home: CommHome, environ: Mapping[str, str], sessions: list[Session]) -> None:
    """Store that the user has seen the last turn of these sessions; raises OSError."""
    seen = read_seen_turns(home, environ)
    marks = {**seen.sessions, **{_session_key(session): session.finished or home.clock.now() for session in sessions}}
    newest = dict(sorted(marks.items(), key=lambda pair: pair[1])[-_MAX_SESSIONS:])
    _get_seen_turns_file(home, environ).write({"before": seen.before, "sessions": newest}, stored_as(LastSeenTurnTimes))


def _session_key(session: Session) -> str:
    return f"{session.agent}:{session.id}"


def _get_seen_turns_file(home: CommHome, environ: Mapping[str, str]) -> JsonFile:
    return JsonFile(home.disk, f"{paths.tui_state_folder(environ)}/seen.json")
