"""Whether a poll is run by an agent, and how far that agent has read into a message that takes several polls."""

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
    """Tell whether this process's output goes to an agent, by its variables or by who started its shell."""
    if any(environ.get(name) for one in catalog.SHIPPED.values() for name in (*one.telltales, one.session_variable)):
        return True
    tables = custom_agents.read(home.disk, environ).tables
    for pid in processes.above(home.procs.pid()):
        name = catalog.program_in(processes.words_of(pid))
        if name.rstrip("0123456789.") not in catalog.INTERPRETERS:  # a shell that only runs a command line
            return catalog.running(name, tables) is not None
    return False


def next_page(
    home: Home, environ: Mapping[str, str], handle: str, start: int, entries: Sequence[bytes], room: int
) -> Page:
    """Return the next page of the entries from line `start`. Another session begins a long message anew."""
    place, _, offset = scratch.read(home, _file(handle)).rpartition(" ")
    goes_on = place == _place(environ, start, entries[0]) and offset.isascii() and offset.isdecimal()
    return poll_pages.next_page(
        entries, int(offset[:12]) if goes_on and int(offset[:12]) < len(entries[0]) else 0, room
    )


def remember(
    home: Home, environ: Mapping[str, str], handle: str, start: int, entries: Sequence[bytes], page: Page
) -> bool:
    """Store the position inside a message after a page was shown; tell whether that worked.

    Mail that remains counts as not announced, so that an agent which stops reading is told again.
    """
    if page.entries < len(entries) and (session := _session(environ)):
        announced_mail.take_back(home, session)
    if not page.offset:
        scratch.remove(home, _file(handle))
        return True
    place = _place(environ, start + page.entries, entries[page.entries])
    return scratch.write(home, _file(handle), f"{place} {page.offset}")


def _file(handle: str) -> str:
    return f"poll-part-{handle}.tick"


def _place(environ: Mapping[str, str], line: int, entry: bytes) -> str:
    return f"{_session(environ)} {line} {cursor.line_hash(entry)}"


def _session(environ: Mapping[str, str]) -> str:
    return scratch.key(next(filter(None, (environ.get(one.session_variable) for one in catalog.SHIPPED.values())), ""))
