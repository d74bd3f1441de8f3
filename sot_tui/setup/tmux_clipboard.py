"""Copies text through the tmux that this process runs in.

By default (`set-clipboard external`), tmux drops a program's OSC 52. It does pass on a buffer that is loaded with `-w`,
which it has had since 3.2. Every function here blocks.

Example:
    `3.3a external`, then `DISPLAY=:0` and `-SSH_CONNECTION`: tmux can pass on a buffer, and the user is not on ssh.
"""

import os
import re
from collections.abc import Mapping

from sot_tui.base import runner
from sot_tui.base.errors import RefusedError
from sot_tui.base.records import Record

TIMEOUT_SECS = 5.0
_QUERY = ("display-message", "-p", "#{version} #{set-clipboard}", ";", "show-environment")
_BEFORE_3_2 = re.compile(r"(?:[12]\.\d+|3\.[01])[a-z]?|")
"""The oldest releases print no version."""


class EnclosingTmux(Record):
    version: str
    set_clipboard: str
    """The option's value: `on`, `external` or `off`."""
    variables: Mapping[str, str]
    """The session's variables, which tmux takes from each client that attaches. One that the client lacks is empty."""

    @property
    def accepts_osc_52(self) -> bool:
        """Whether tmux itself puts a program's OSC 52 in a buffer, and passes it on."""
        return self.set_clipboard == "on"

    @property
    def reaches_terminal(self) -> bool:
        """Whether a copy also goes to the terminal around tmux."""
        if self.set_clipboard == "external":
            return not _BEFORE_3_2.fullmatch(self.version)
        return self.accepts_osc_52


def query_tmux(environ: Mapping[str, str]) -> EnclosingTmux:
    """Ask the tmux that `environ` names. Raises RefusedError."""
    heading, _, listing = _run_tmux(environ, *_QUERY).partition("\n")
    version, _, set_clipboard = heading.partition(" ")
    variables = {}
    for line in listing.splitlines():
        name, _, value = line.removeprefix("-").partition("=")
        variables[name] = value
    return EnclosingTmux(version, set_clipboard, variables)


def load_buffer(tmux: EnclosingTmux, text: str, environ: Mapping[str, str]) -> None:
    """Put text in a new paste buffer. Raises RefusedError."""
    # tmux obeys `-w` even if the user has turned `set-clipboard` off.
    flags = ["-w"] if tmux.reaches_terminal else []
    _run_tmux(environ, "load-buffer", *flags, "-", stdin=text.encode())


def _run_tmux(environ: Mapping[str, str], *arguments: str, stdin: bytes = b"") -> str:
    try:
        result = runner.run_program(("tmux", *arguments), TIMEOUT_SECS, env=environ, stdin=stdin)
    except OSError as error:
        raise RefusedError(f"tmux failed: {error.strerror}") from error
    if result.code:
        raise RefusedError(f"tmux says: {result.stderr.decode(errors='replace').strip()[:200]}")
    return os.fsdecode(result.stdout)
