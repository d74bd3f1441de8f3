"""Chooses this system's confinement, and proves that it holds before anything relies on it."""

import os
import socket
import sys
from collections.abc import Mapping
from contextlib import suppress
from tempfile import TemporaryDirectory

from sot_tui.agents.sandboxes.interface import run_trial
from sot_tui.base.errors import RefusedError, SotError, describe_error
from sot_tui.git.confinement import bubblewrap, seatbelt
from sot_tui.git.confinement.access import CANNOT_CONFINE, START_ATTEMPTS, Access

_PROBE = """\
import socket, sys

def attempt(name, action):
    try:
        action()
    except OSError:
        return
    print(name)

def use_own_port():
    with socket.create_server(("127.0.0.1", 0)) as server:
        socket.create_connection(server.getsockname()).close()

attempt("write in its own folder", lambda: open("own/file", "w").close())
attempt("open a port of its own", use_own_port)
attempt("write outside its folder", lambda: open("file", "w").close())
attempt("read a denied file", lambda: open("secret").close())
attempt("reach a Unix socket of yours", lambda: socket.socket(socket.AF_UNIX).connect("socket"))
if sys.argv[1:]:
    attempt("reach a port of yours", lambda: socket.create_connection(("127.0.0.1", int(sys.argv[1]))))
"""
"""Prints what it is able to do."""
_MUST_WORK = ("write in its own folder", "open a port of its own")


class SystemConfinement:
    """A confinement that has passed its probe. Creating one raises RefusedError with the cause otherwise."""

    def __init__(self, environ: Mapping[str, str]) -> None:
        """The program is looked up on the PATH of `environ`, to which no task may be able to write."""
        self._is_mac = sys.platform == "darwin"
        self._backend = seatbelt if self._is_mac else bubblewrap
        try:
            self.program: str = self._backend.find_program(environ)
            self._require_expected_abilities(self._probe_with_retries(environ))
        except (SotError, OSError) as error:
            raise RefusedError(f"{CANNOT_CONFINE}: {describe_error(error)}") from error

    def _require_expected_abilities(self, abilities: list[str]) -> None:
        for ability in abilities:
            if ability not in _MUST_WORK:
                raise RefusedError(f"under {self.program}, a command could {ability}")
        for ability in _MUST_WORK:
            if ability not in abilities:
                raise RefusedError(f"under {self.program}, a command could not {ability}")

    def build_prefix(self, access: Access, environ: Mapping[str, str]) -> list[str]:
        """Return the arguments to put before a command that gets `environ`. Raises OSError."""
        os.makedirs(access.temporary)
        prefix: list[str] = self._backend.build_prefix(self.program, access, environ)
        return prefix

    def _probe_with_retries(self, environ: Mapping[str, str]) -> list[str]:
        for _ in range(START_ATTEMPTS - 1):
            with suppress(RefusedError):
                return self._probe(environ)
        return self._probe(environ)

    def _probe(self, environ: Mapping[str, str]) -> list[str]:
        # Not $TMPDIR, which on a Mac is too long for a socket's path.
        with (
            TemporaryDirectory(prefix="sot-probe-", dir="/tmp") as temporary,
            socket.socket(socket.AF_UNIX) as unix_server,
            socket.create_server(("127.0.0.1", 0)) as tcp_server,
        ):
            folder = os.path.realpath(temporary)
            os.mkdir(f"{folder}/own")
            open(f"{folder}/secret", "wb").close()
            unix_server.bind(f"{folder}/socket")
            unix_server.listen()
            python = os.path.realpath(sys.executable)
            access = Access(
                writable=(f"{folder}/own",),
                staging=f"{folder}/staging",
                read_only=(folder, os.path.realpath(sys.base_prefix), python),
                hidden=(f"{folder}/secret",),
            )
            ports = () if self._is_mac else (str(tcp_server.getsockname()[1]),)
            command = (*self.build_prefix(access, environ), python, "-I", "-S", "-c", _PROBE, *ports)
            return run_trial(command, environ, folder).splitlines()
