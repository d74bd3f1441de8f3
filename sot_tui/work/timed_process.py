"""Programs that hold none of a repository's locks, and so can be killed with their children when their time is over."""

from __future__ import annotations

import os
import time

from sot_tui.base import runner
from sot_tui.base.errors import Unreadable
from sot_tui.work.git import READ_S, REPOSITORY_VARIABLES

_UNSET = (*REPOSITORY_VARIABLES, "GIT_DIFF_OPTS", "GH_REPO", "GH_FORCE_TTY", "GH_DEBUG", "CLICOLOR_FORCE")
_LOOKING = {"LC_ALL": "C", "GIT_OPTIONAL_LOCKS": "0", "GIT_ALLOW_PROTOCOL": ""}
"""With no protocol allowed, a partial clone fetches nothing."""
_SETTINGS = (
    "core.fsmonitor=", "core.hooksPath=/dev/null", "core.splitIndex=false", "core.safecrlf=false",
    "core.bigFileThreshold=10m", "core.ignoreStat=false", "status.showStash=false", "diff.suppressBlankEmpty=false",
)  # fmt: skip


def run(command: list[str], folder: str, more: dict[str, str], bound: float, feed: bytes) -> tuple[int, bytes, str]:
    """Return a program's exit code, output and complaints; raises TimeoutError and other OSErrors."""
    environ = {name: value for name, value in os.environ.items() if name not in _UNSET} | more
    code, out, err = runner.run(command, bound, env=environ, cwd=folder, stdin=feed)
    return code, out, err.decode("utf-8", "replace").strip()


class Look:
    """Questions to git in one folder, with one time limit for all of them."""

    def __init__(self, folder: str, bound: float = READ_S) -> None:
        self.folder, self.environ, self._until = folder, dict(_LOOKING), time.monotonic() + bound

    def ask(self, *words: str, feed: bytes = b"") -> bytes:
        """Return what git prints, which is nothing when it silently says no; raises Unreadable."""
        command = ["git", *(word for setting in _SETTINGS for word in ("-c", setting)), *words]
        try:
            code, out, said = run(command, self.folder, self.environ, self._until - time.monotonic(), feed)
        except TimeoutError:
            raise Unreadable("git took too long") from None
        except OSError as error:
            raise Unreadable(f"git could not be run: {error.strerror}") from error
        faults = [line.partition(" ")[2] for line in said.split("\n") if line.startswith(("fatal:", "error:"))]
        if code not in {0, 1} or (code and faults):
            raise Unreadable(faults[0] if faults else f"git {words[0]} ended with {code}")
        return out

    def line(self, *words: str) -> str:
        """Return the same as text, without the last line break."""
        return os.fsdecode(self.ask(*words).removesuffix(b"\n"))
