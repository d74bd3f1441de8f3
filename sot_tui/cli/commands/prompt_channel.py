"""`sot-tui prompt-channel`: relay lines between Claude Code's plugin and the engine while the session runs.

Whatever listens on the engine's socket can send the agent prompts as the user, so the listener must be verified. The
plugin cannot ask the kernel who is listening, so this process asks on its behalf. It is the same check that a hook
makes before it waits for an answer.
"""

import gc
import os
import select
from collections.abc import Callable
from contextlib import suppress
lazy from _socket import socket

from sot_tui.agents.channels import plugin_errors
from sot_tui.base import options, preload
from sot_tui.base.errors import ExitCode
from sot_tui.client import hook_to_engine
from sot_tui.comm.home import get_current_comm_home

USAGE = """\
Examples:
  sot-tui prompt-channel    what the plugin runs inside Claude Code; you never need to

Usage: sot-tui prompt-channel

It only receives prompts. To send one, use sot-tui prompt.
"""

RETRY_SECS = 1.0
_STDIN = 0
_STDOUT = 1
_CHUNK = 1 << 16


def main(argv: list[str]) -> int:
    """Run `sot-tui prompt-channel`: relay lines between Claude Code's plugin and the engine until stdin closes.

    Exit codes: 0, 2 (usage).
    """
    options.parse_options(argv, USAGE)
    preload.import_reachable_modules(__name__)
    gc.enable()  # subcommands start with it disabled, as most exit at once
    home = get_current_comm_home()
    state = hook_to_engine.find_engine_environ_for_process(home.procs.pid(), os.environ)
    plugin = _PluginLineReader(lambda line: plugin_errors.save_plugin_error(home, state, os.getppid(), line))
    with suppress(EOFError):
        while True:
            engine = hook_to_engine.connect_to_engine(home, state)
            if engine:
                with suppress(OSError):
                    _relay_plugin_messages(plugin, engine)
                engine.close()
            # Without an engine the plugin is still read, to keep its latest state and to notice its end.
            if select.select([_STDIN], [], [], RETRY_SECS)[0]:
                plugin.read_complete_lines()
    return ExitCode.OK


class _PluginLineReader:
    """Reads the plugin's messages from stdin, in whole lines so that a disconnect never splits a message."""

    def __init__(self, keep_error: Callable[[bytes], None]) -> None:
        self._keep_error = keep_error
        self.state = b""
        """The plugin's latest state report, sent first on each new engine connection."""
        self._partial = b""

    def read_complete_lines(self) -> bytes:
        """Read from the plugin and return its complete lines. Raises EOFError when the Claude Code session ends."""
        data = os.read(_STDIN, _CHUNK)
        if not data:
            raise EOFError
        *lines, self._partial = (self._partial + data).split(b"\n")
        self.state = next((line + b"\n" for line in reversed(lines) if line.startswith(b'{"type":"state"')), self.state)
        for line in lines:
            if line.startswith(b'{"type":"error"'):
                self._keep_error(line)
        return b"".join(line + b"\n" for line in lines)


def _relay_plugin_messages(plugin: _PluginLineReader, engine: socket) -> None:
    engine.settimeout(None)
    engine.sendall(hook_to_engine.PROMPT_CHANNEL + plugin.state)
    partial = b""
    while True:
        ready = select.select([_STDIN, engine.fileno()], [], [])[0]
        if _STDIN in ready:
            engine.sendall(plugin.read_complete_lines())
        if engine.fileno() in ready:
            data = engine.recv(_CHUNK)
            if not data:
                return
            *lines, partial = (partial + data).split(b"\n")
            with open(_STDOUT, "wb", closefd=False) as output:
                output.writelines(line + b"\n" for line in lines if line)
