"""`sot-tui prompt-channel`: relays lines between Claude Code's plugin and the engine, for as long as the session runs.

Whoever listens at the engine's socket could prompt the agent in the user's name. The plugin cannot ask the kernel who
that is, so this process does, with the same proof as a hook that waits for an answer.
"""

from __future__ import annotations

import gc
import os
import select
from contextlib import suppress

from sot_tui.base import options, preload
from sot_tui.base.errors import Exit
from sot_tui.base.light_typing import TYPE_CHECKING
from sot_tui.comm.home import home_here
from sot_tui.verbs.shared.console import misused
from sot_tui.wire import hook_to_engine

if TYPE_CHECKING:
    from _socket import socket

USAGE = """\
Examples:
  sot-tui prompt-channel    what the plugin runs inside Claude Code; you never need to

Usage: sot-tui prompt-channel

It only receives prompts. To send one, use sot-tui prompt.
"""

RETRY_SECS = 1.0
_STDIN, _STDOUT = 0, 1
_CHUNK = 1 << 16


def main(argv: list[str]) -> int:
    """Relay until the plugin closes its end; the exit code is 0, or 2 (usage)."""
    if stray := options.read(argv, USAGE).stray:
        return misused(USAGE, f"sot-tui prompt-channel: {stray}")
    preload.load(__name__)
    gc.enable()  # commands run without it, as most end at once
    home, plugin = home_here(), _Plugin()
    state = hook_to_engine.state_of(home.procs.pid(), os.environ)
    with suppress(EOFError):
        while True:
            if engine := hook_to_engine.connect(home, state):
                with suppress(OSError):
                    _relay(plugin, engine)
                engine.close()
            if select.select([_STDIN], [], [], RETRY_SECS)[0]:
                plugin.read()
    return Exit.OK


class _Plugin:
    """The plugin's end. Only whole lines pass, so that a lost connection leaves no half message on either side."""

    def __init__(self) -> None:
        self.state = b""
        """Its newest report, which each new engine gets first."""
        self._partial = b""

    def read(self) -> bytes:
        """Return the lines that have arrived; raises EOFError when the session has ended."""
        data = os.read(_STDIN, _CHUNK)
        if not data:
            raise EOFError
        *lines, self._partial = (self._partial + data).split(b"\n")
        self.state = next((line + b"\n" for line in reversed(lines) if line.startswith(b'{"type":"state"')), self.state)
        return b"".join(line + b"\n" for line in lines)


def _relay(plugin: _Plugin, engine: socket) -> None:
    engine.settimeout(None)
    engine.sendall(hook_to_engine.PROMPT_CHANNEL + plugin.state)
    partial = b""
    while True:
        ready = select.select([_STDIN, engine.fileno()], [], [])[0]
        if _STDIN in ready:
            engine.sendall(plugin.read())
        if engine.fileno() in ready:
            data = engine.recv(_CHUNK)
            if not data:
                return
            *lines, partial = (partial + data).split(b"\n")
            with open(_STDOUT, "wb", closefd=False) as output:
                output.writelines(line + b"\n" for line in lines if line)
