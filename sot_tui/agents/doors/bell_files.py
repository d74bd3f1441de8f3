"""A session's bell: an empty file that its agent watches, and the marks that its hooks leave beside it.

A bell carries nothing. Whoever rings it only makes the session's own hook look for mail. A session has one from the
moment its hook asks for the watch, so the file also proves that this door is open.
"""

from __future__ import annotations

import os
from contextlib import suppress

from sot_tui.agents.conversations import is_id
from sot_tui.base import paths
from sot_tui.base.light_typing import TYPE_CHECKING, NamedTuple

if TYPE_CHECKING:
    from collections.abc import Collection, Mapping

    from sot_tui.comm.home import Home

TURN = "turn"
"""The mark of a turn that has not come to its end. No hook runs at an Esc, so it then stays until the next turn's."""
KEPT_SECS = 30 * 86400.0


def folder(environ: Mapping[str, str]) -> str:
    """Return the folder of all bells."""
    return f"{paths.own_state(environ)}/bells"


class Bell(NamedTuple):
    """The bell of one session, whether it hangs or not."""

    home: Home
    path: str

    @property
    def hangs(self) -> bool:
        """Tell whether the session watches it."""
        return os.path.exists(self.path)

    def hang(self, agent: int) -> str:
        """Make it, and return the session that the agent's process had before, if any. Raises OSError."""
        (place, session), disk, before = os.path.split(self.path), self.home.disk, b""
        paths.make_folder(disk, place)
        self._touch(self.path)
        with suppress(FileNotFoundError):
            before = disk.read_up_to(f"{place}/.of-{agent}", 1024)
        disk.replace(f"{place}/.new-{self.home.procs.pid()}", f"{place}/.of-{agent}", session.encode())
        return before.decode("ascii", "replace")

    def ring(self) -> None:
        """Change its time, which is all that a watcher needs; raises OSError."""
        os.utime(self.path)

    def has(self, mark: str) -> bool:
        """Tell whether a mark stands."""
        return os.path.exists(f"{self.path}.{mark}")

    def mark(self, mark: str) -> None:
        """Set a mark, if the bell hangs."""
        if self.hangs:
            with suppress(OSError):
                self._touch(f"{self.path}.{mark}")

    def unmark(self, mark: str) -> None:
        """Take a mark away."""
        if self.path:
            with suppress(OSError):
                self.home.disk.unlink(f"{self.path}.{mark}")

    def _touch(self, path: str) -> None:
        self.home.disk.close(self.home.disk.open(path, os.O_WRONLY | os.O_CREAT | os.O_TRUNC))


def of(home: Home, environ: Mapping[str, str], session: str) -> Bell:
    """Return a session's bell; it has no path where the id is none."""
    return Bell(home, f"{folder(environ)}/{session}" if is_id(session) else "")


def sweep(home: Home, environ: Mapping[str, str], open_sessions: Collection[str], place: str = "") -> None:
    """Remove the bells and marks of sessions that ended long ago, or their files in another place."""
    place = place or folder(environ)
    with suppress(OSError):
        for name in home.disk.listdir(place):
            path = f"{place}/{name}"
            is_old = home.clock.now() - home.disk.stat(path).st_mtime > KEPT_SECS
            if is_old and name.partition(".")[0] not in open_sessions:
                home.disk.unlink(path)
