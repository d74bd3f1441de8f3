"""GitHub's `gh`, run with a time limit and without prompts.

A `gh` that is missing, signed out, offline, rate-limited or slow is a value with a few plain words, never an exception.
"""

from __future__ import annotations

import os
from contextlib import suppress

from sot_tui.work.git import REPOSITORY_VARIABLES, Ran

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
_UNSET = (*REPOSITORY_VARIABLES, "GH_REPO", "GH_FORCE_TTY", "CLICOLOR_FORCE", "GH_DEBUG")


def installed() -> bool:
    """Tell whether `gh` is on the PATH."""
    return any(os.access(os.path.join(folder, "gh"), os.X_OK) for folder in os.get_exec_path())


def run(folder: str, *words: str, bound: float = ASK_S) -> Ran:
    """Run gh in a folder. `why` is one of the sentences above where one fits, else gh's own first line."""
    import signal  # noqa: PLC0415  (as below)
    import subprocess  # noqa: PLC0415  (slow to import, and few verbs start a process)

    if not installed():
        return Ran(ok=False, out=b"", why=MISSING)
    environ = {name: value for name, value in os.environ.items() if name not in _UNSET} | _QUIET
    command, pipe = ["gh", *words], subprocess.PIPE
    try:
        process = subprocess.Popen(
            command, cwd=folder, env=environ, stdin=subprocess.DEVNULL, stdout=pipe, stderr=pipe, start_new_session=True
        )
    except OSError as error:
        return Ran(ok=False, out=b"", why=f"gh could not be run: {error.strerror}")
    with process:
        try:
            out, err = process.communicate(timeout=bound)
        except subprocess.TimeoutExpired:
            return Ran(ok=False, out=b"", why=f"GitHub gave no answer within {bound:g} s")
        finally:
            if process.returncode is None:
                with suppress(OSError):
                    os.killpg(process.pid, signal.SIGKILL)
    said = err.decode("utf-8", "replace").strip()
    known = (why for why, signs in _SIGNS.items() if any(sign in said.lower() for sign in signs))
    why = SIGNED_OUT if process.returncode == _NEEDS_LOGIN else next(known, said.partition("\n")[0])
    return Ran(ok=process.returncode == 0, out=out, why=why or f"gh ended with {process.returncode}")
