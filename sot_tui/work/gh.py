"""GitHub's `gh`, run with a time limit and without prompts.

A `gh` that is missing, signed out, offline, rate-limited or slow is a value with a few plain words, never an exception.
"""

from __future__ import annotations

import os

from sot_tui.work import timed_process
from sot_tui.work.git import Ran

ASK_S = 20
"""Seconds for one question."""
MISSING = "gh is not installed"
SIGNED_OUT = "gh is not signed in (run: gh auth login)"
OFFLINE = "GitHub cannot be reached"
LIMITED = "GitHub's rate limit is used up"

_NEEDS_LOGIN = 4
"""An exit code of gh."""
_SIGNS = {
    LIMITED: ("rate limit", "http 429"),
    OFFLINE: ("error connecting to", "dial tcp", "no such host", "network is unreachable", "handshake timeout"),
    SIGNED_OUT: ("gh auth login", "http 401", "not logged in"),
}
_QUIET = {"GH_PROMPT_DISABLED": "1", "GH_NO_UPDATE_NOTIFIER": "1", "GIT_TERMINAL_PROMPT": "0", "NO_COLOR": "1"}


def installed() -> bool:
    """Tell whether `gh` is on the PATH."""
    return any(os.access(os.path.join(folder, "gh"), os.X_OK) for folder in os.get_exec_path())


def run(folder: str, *words: str, bound: float = ASK_S) -> Ran:
    """Run gh in a folder. `why` is one of the sentences above where one fits, else gh's own first line."""
    if not installed():
        return Ran(ok=False, out=b"", why=MISSING)
    try:
        code, out, said = timed_process.run(["gh", *words], folder, _QUIET, bound, b"")
    except TimeoutError:
        return Ran(ok=False, out=b"", why=f"GitHub gave no answer within {bound:g} s")
    except OSError as error:
        return Ran(ok=False, out=b"", why=f"gh could not be run: {error.strerror}")
    known = (why for why, signs in _SIGNS.items() if any(sign in said.lower() for sign in signs))
    why = SIGNED_OUT if code == _NEEDS_LOGIN else next(known, said.partition("\n")[0])
    return Ran(ok=code == 0, out=out, why=why or f"gh ended with {code}")
