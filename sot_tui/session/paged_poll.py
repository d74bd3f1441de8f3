"""Detects whether an agent is running `poll`, and tracks its position in a message that spans several polls."""

from __future__ import annotations

from sot_tui.agents import catalog, custom_agents
from sot_tui.base import processes
from sot_tui.base.light_typing import TYPE_CHECKING
from sot_tui.comm import cursor, poll_pages
from sot_tui.session import announced_mail, scratch

if TYPE_CHECKING:
    from collections.abc import Mapping, Sequence

    from sot_tui.comm.home import Home
    from sot_tui.comm.poll_pages import Page


def is_run_by_agent(home: Home, environ: Mapping[str, str]) -> bool:
    """Return whether an agent reads this process's output, judging by environment variables and ancestors."""
    if any(
        environ.get(name) for agent in catalog.SHIPPED.values() for name in (*agent.telltales, agent.session_variable)
    ):
        return True
    tables = custom_agents.read(home.disk, environ).tables
    for pid in processes.above(home.procs.pid()):
        name = catalog.program_in(processes.words_of(pid))
        if name.rstrip("0123456789.") not in catalog.INTERPRETERS:  # skip shells that only run a command line
            return catalog.running(name, tables) is not None
    return False


def next_page(
    home: Home, environ: Mapping[str, str], handle: str, start: int, entries: Sequence[bytes], page_size: int
) -> Page:
    """Return the next page of `entries`, which begin at inbox line `start`. A new session restarts a long message."""
    position, _, offset = scratch.read(home, _file(handle)).rpartition(" ")
    is_continuation = position == _place(environ, start, entries[0]) and offset.isascii() and offset.isdecimal()
    return poll_pages.next_page(
        entries, int(offset[:12]) if is_continuation and int(offset[:12]) < len(entries[0]) else 0, page_size
    )


def remember(
    home: Home, environ: Mapping[str, str], handle: str, start: int, entries: Sequence[bytes], page: Page
) -> bool:
    """Save the position within a message after showing a page. Returns whether it was saved.

    Remaining mail is marked as unannounced, so that an agent that stops reading is notified again.
    """
    if page.entries < len(entries) and (session := _session(environ)):
        announced_mail.take_back(home, session)
    if not page.offset:
        scratch.remove(home, _file(handle))
        return True
    position = _place(environ, start + page.entries, entries[page.entries])
    return scratch.write(home, _file(handle), f"{position} {page.offset}")


def _file(handle: str) -> str:
    return f"poll-part-{handle}.tick"


def _place(environ: Mapping[str, str], line: int, entry: bytes) -> str:
    return f"{_session(environ)} {line} {cursor.line_hash(entry)}"


def _session(environ: Mapping[str, str]) -> str:
    return scratch.key(
        next(filter(None, (environ.get(agent.session_variable) for agent in catalog.SHIPPED.values())), "")
    )
