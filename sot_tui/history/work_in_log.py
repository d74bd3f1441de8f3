"""Reads from agents' logs what a commit of their work can say: the report line, and who edited which file.

All text is untrusted, and may be private. A log that cannot be read says nothing.
"""

import os
from collections.abc import Collection, Iterable, Iterator, Mapping
from contextlib import suppress

from sot_tui.agents.transcripts.reading import logs
from sot_tui.agents.transcripts.reading.entries import ANSWER, CALL, EDITED, RESULT, TranscriptEntry
from sot_tui.agents.transcripts.summaries.endings import quote_ending
from sot_tui.comm.report_line import find_report
from sot_tui.fleet.checks.turn_end import get_turn_end
from sot_tui.fleet.queries.agent_log import find_transcript
from sot_tui.fleet.roster import get_roster
from sot_tui.git import runner
lazy from sot_tui.comm.home import CommHome
lazy from sot_tui.fleet.agent_view import AgentView
lazy from sot_tui.fleet.values.fleet import Fleet

_MAX_PAGES_OF_EDITS = 32


def read_reported_result(home: CommHome, environ: Mapping[str, str], agent: AgentView) -> str:
    """Return the text of the agent's report line, or "" unless that says that the work is done. Blocks."""
    ending = get_turn_end(agent, home.clock.now()).answer_end
    report = find_report(ending)
    if report is None or report.asks or report.waits:
        return ""
    # The ending has lost its backticks, which show where a subject must not be cut.
    for entry in _read_backwards(home, environ, agent, max_pages=1):
        as_written = find_report(entry.text) if entry.kind == ANSWER else None
        if as_written and quote_ending(entry.text) == ending:
            return as_written.headline
    return report.headline


def find_editors(
    home: CommHome, environ: Mapping[str, str], fleet: Fleet, top: str, names: Collection[str]
) -> dict[str, tuple[str, ...]]:
    """Return, for those of a checkout's files `names` that have any, the ids of the agents that edited them. Blocks.

    Only an editing tool's successful calls since the last commit count. What a shell command wrote is not known.
    """
    committed_at = runner.read_git_or_empty(top, "log", "-1", "--no-show-signature", "--format=%ct", "HEAD", "--")
    if not committed_at.isdecimal():
        return {}
    editors: dict[str, tuple[str, ...]] = {}
    for agent in get_roster(fleet).listed:
        if not agent.is_local or not f"{agent.work_folder}/".startswith(f"{top}/"):
            continue
        edited = _list_edited_paths(_read_backwards(home, environ, agent, _MAX_PAGES_OF_EDITS), int(committed_at))
        folder = agent.session.folder if agent.session else ""
        for name in {_locate(path, folder, top) for path in edited}.intersection(names):
            editors[name] = (*editors.get(name, ()), agent.id)
    return editors


def _list_edited_paths(newest_first: Iterable[TranscriptEntry], since: float) -> set[str]:
    paths: set[str] = set()
    has_succeeded: dict[str, bool] = {}
    for entry in newest_first:
        if not entry.at:
            continue
        if entry.at <= since:
            break
        if entry.kind == RESULT:
            has_succeeded.setdefault(entry.id, not entry.failed)
        elif entry.kind == CALL and entry.verb == EDITED and has_succeeded.get(entry.id):
            paths.update(entry.text.split("\n"))  # a patch can name several
    return paths


def _locate(path: str, agent_folder: str, top: str) -> str:
    """Return the name in the checkout of a path from a log, or "" if that is unknown."""
    absolute = os.path.join(agent_folder, path)
    if not os.path.isabs(absolute) or "\0" in absolute:
        return ""
    return os.path.relpath(os.path.realpath(absolute), os.path.realpath(top))


def _read_backwards(
    home: CommHome, environ: Mapping[str, str], agent: AgentView, max_pages: int
) -> Iterator[TranscriptEntry]:
    with suppress(OSError):
        kind, path, conversation = find_transcript(home, environ, agent)
        if not path:
            return
        log = logs.open_transcript(kind, path, conversation)
        position = None
        for _ in range(max_pages):
            page = log.read_page_before(position)
            yield from reversed(page.entries)
            if not page.has_more:
                return
            position = page.start
