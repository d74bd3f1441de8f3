"""Runs GitHub's `gh` with a timeout and without prompts.

If `gh` is missing, signed out, offline, rate-limited or slow, the result has a short message. Nothing is raised.
"""

import os

from sot_tui.base.runner import run_program
from sot_tui.git.runner import REPOSITORY_VARIABLES, GitResult

TIMEOUT_S = 20
MISSING = "gh is not installed"
SIGNED_OUT = "gh is not signed in (run: gh auth login)"
OFFLINE = "GitHub cannot be reached"
RATE_LIMITED = "GitHub's rate limit is used up"

_NEEDS_LOGIN = 4
"""The exit code of gh when it is not signed in."""
_ERROR_PHRASES = {
    RATE_LIMITED: ("rate limit", "http 429"),
    OFFLINE: (
        "error connecting to",
        "dial tcp",
        "dial unix",
        "no such host",
        "network is unreachable",
        "handshake timeout",
    ),
    SIGNED_OUT: ("gh auth login", "http 401", "not logged in"),
}
_REMOVED_VARIABLES = (*REPOSITORY_VARIABLES, "GIT_DIFF_OPTS", "GH_REPO", "GH_FORCE_TTY", "GH_DEBUG", "CLICOLOR_FORCE")
_NON_INTERACTIVE_ENV = {
    "GH_PROMPT_DISABLED": "1",
    "GH_NO_UPDATE_NOTIFIER": "1",
    "GIT_TERMINAL_PROMPT": "0",
    "NO_COLOR": "1",
}


def is_gh_installed() -> bool:
    """Return whether `gh` is on the PATH."""
    return any(os.access(os.path.join(folder, "gh"), os.X_OK) for folder in os.get_exec_path())


def run_gh(folder: str, *args: str, timeout: float = TIMEOUT_S, stdin_data: bytes = b"") -> GitResult:
    """Run gh in `folder`. On failure, `error` is one of this module's standard messages, or gh's first stderr line."""
    if not is_gh_installed():
        return GitResult(ok=False, out=b"", error=MISSING)
    environ = {name: value for name, value in os.environ.items() if name not in _REMOVED_VARIABLES}
    environ |= _NON_INTERACTIVE_ENV
    try:
        code, out, err = run_program(["gh", *args], timeout, env=environ, cwd=folder, stdin=stdin_data)
    except TimeoutError:
        return GitResult(ok=False, out=b"", error=f"GitHub gave no answer within {timeout:g} s")
    except OSError as error:
        return GitResult(ok=False, out=b"", error=f"gh could not be run: {error.strerror}")
    stderr = err.decode("utf-8", "replace").strip()
    known = (
        reason for reason, phrases in _ERROR_PHRASES.items() if any(phrase in stderr.lower() for phrase in phrases)
    )
    lines = [line for line in stderr.splitlines() if line.strip() and not line.startswith(("Warning:", "!"))]
    first_line = lines[0].removeprefix("gh: ") if lines else ""
    reason = SIGNED_OUT if code == _NEEDS_LOGIN else next(known, first_line)
    return GitResult(ok=code == 0, out=out, error=reason or f"gh ended with {code}")
