"""Splits the output of `sot-tui poll` into pages when an agent reads it.

It detects whether the caller is an agent, and remembers how far it has read in a message that spans several pages.
"""

from collections.abc import Mapping, Sequence

from sot_tui.agents import catalog, custom_agents
from sot_tui.base import processes
from sot_tui.comm import cursor, notice_claims, poll_pages, scratch
from sot_tui.comm.poll_pages import PollOutputPage
lazy from sot_tui.comm.home import CommHome


def is_run_by_agent(home: CommHome, environ: Mapping[str, str]) -> bool:
    """Return whether an agent ran this command, judging by environment variables and ancestor processes."""
    if any(
        environ.get(name) for agent in catalog.BUILT_IN.values() for name in (*agent.telltales, agent.session_variable)
    ):
        return True
    definitions = custom_agents.load_agent_definitions(home.disk, environ).tables
    for pid in processes.iter_ancestors(home.procs.pid()):
        name = catalog.program_name_from_argv(processes.read_arguments_or_process_name(pid))
        if name.rstrip("0123456789.") not in catalog.INTERPRETERS:  # skip shells that only run a command line
            return catalog.find_agent_by_program(name, definitions) is not None
    return False


def build_next_poll_page(
    home: CommHome, environ: Mapping[str, str], handle: str, start: int, entries: Sequence[bytes], page_size: int
) -> PollOutputPage:
    """Return the next page of mail for `poll` to print. `entries` are the inbox's lines from line `start` on.

    A long message continues where this session's last page ended. A different session sees it from its beginning.
    """
    position, _, offset = scratch.read_file(home, _read_position_file_name(handle)).rpartition(" ")
    is_continuation = (
        position == _make_read_position_key(environ, start, entries[0]) and offset.isascii() and offset.isdecimal()
    )
    resume_at = int(offset[:12]) if is_continuation else 0
    if resume_at >= len(entries[0]):
        resume_at = 0
    return poll_pages.build_next_page(entries, resume_at, page_size)


def save_read_position(
    home: CommHome,
    environ: Mapping[str, str],
    handle: str,
    start: int,
    entries: Sequence[bytes],
    page: PollOutputPage,
) -> bool:
    """After `poll` has printed a page, save how far the session has read in a long message. Return False on failure.

    If more mail remains, the claim on it is released, so that an agent that stops reading is notified again.
    """
    session = _get_file_safe_session_id(environ)
    if session and page.entries < len(entries):
        notice_claims.release_claim(home, session)
    if not page.offset:
        scratch.remove_file(home, _read_position_file_name(handle))
        return True
    position = _make_read_position_key(environ, start + page.entries, entries[page.entries])
    return scratch.write_file(home, _read_position_file_name(handle), f"{position} {page.offset}")


def _read_position_file_name(handle: str) -> str:
    return f"poll-part-{handle}.tick"


def _make_read_position_key(environ: Mapping[str, str], line: int, entry: bytes) -> str:
    return f"{_get_file_safe_session_id(environ)} {line} {cursor.compute_line_checksum(entry)}"


def _get_file_safe_session_id(environ: Mapping[str, str]) -> str:
    for agent in catalog.BUILT_IN.values():
        session = environ.get(agent.session_variable)
        if session:
            return scratch.make_id_safe_for_file_name(session)
    return ""
