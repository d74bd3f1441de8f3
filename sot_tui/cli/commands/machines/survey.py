"""Sends one request to all other machines at once, in the background, while a subcommand does its local work."""

import os
from collections.abc import Callable
from typing import Any
lazy from threading import Thread

from sot_tui.base.errors import SotError
from sot_tui.base.records import Record
from sot_tui.cli.shared.console import print_stderr
from sot_tui.client.machines import stored
lazy from sot_tui.client.machines.daemon_connection import LOGIN_SECS, RemoteDaemonConnection
lazy from sot_tui.comm.home import CommHome

SURVEY_LOGIN_SECS = 6.0
"""How long a listing waits for a machine to let it in. A dead machine delays the command by this much."""


class MachineReply(Record):
    """One machine's reply, or the error if the request failed."""

    machine: stored.RemoteMachine
    payload: dict[str, Any]
    version: str = ""
    error: SotError | None = None


class MultiMachineQuery:
    """Sends one request in the background to every machine that the user has added, or only to the machine `on`.

    Sending starts as soon as the object is created.
    """

    def __init__(
        self,
        home: CommHome,
        ask: Callable[[RemoteDaemonConnection], dict[str, Any]],
        on: stored.RemoteMachine | None = None,
        *,
        local_only: bool = False,
        why_not_user: Callable[[], str] = lambda: "this connection only reads",
    ) -> None:
        self._why_not_user = why_not_user
        self._home = home
        self._ask = ask
        self._on = on
        self._notes: list[str] = []
        self._unshown: tuple[str, ...] = ()
        self.machines: tuple[stored.RemoteMachine, ...] = (on,) if on else ()
        if not (on or local_only):
            try:
                self.machines = stored.list_machines(home, os.environ)
                self._unshown = stored.list_hosts_toml_machines_not_added(home, os.environ)
            except SotError as error:
                self._notes.append(f"note: no other machine is shown: {error.message}")
        # Each thread replaces its machine's entry, unless it fails unexpectedly.
        self._replies = {
            machine: MachineReply(machine, {}, error=SotError("it could not be asked")) for machine in self.machines
        }
        self._threads = [self._start_query_thread(machine) for machine in self.machines]

    def collect_replies(self) -> list[MachineReply]:
        """Wait for every machine that was asked, and return their replies, including failures.

        If the query was limited to one machine (`--on`) and that machine failed, raise SotError instead.
        """
        for thread in self._threads:
            thread.join()
        if self._on:
            error = self._replies[self._on].error
            if error:
                raise SotError(f"{self._on.name}: {error.message}")
        return list(self._replies.values())

    def print_missing_machine_notes(self) -> None:
        """Name on stderr every machine whose agents are missing from the output."""
        failed = [(reply.machine.name, reply.error.message) for reply in self.collect_replies() if reply.error]
        print_stderr(*self._notes, *(f"note: the agents on {name} are not shown: {reason}" for name, reason in failed))
        self.print_machines_not_yet_added()

    def print_machines_not_yet_added(self) -> None:
        """If stderr is a terminal, name the machines that exchange mail with this one but have not been added."""
        if not os.isatty(2):
            return
        for name in self._unshown:
            print_stderr(f"note: the agents on {name} are not shown; to add it: sot-tui machine add {name}")

    def _start_query_thread(self, machine: stored.RemoteMachine) -> Thread:
        thread = Thread(target=self._query_machine, args=(machine,), daemon=True)
        thread.start()
        return thread

    def _query_machine(self, machine: stored.RemoteMachine) -> None:
        login_secs = LOGIN_SECS if self._on else SURVEY_LOGIN_SECS
        try:
            with RemoteDaemonConnection(
                self._home, os.environ, machine, self._why_not_user, login_secs=login_secs
            ) as session:
                version = session.connect().version
                self._replies[machine] = MachineReply(machine, self._ask(session), version)
        except SotError as error:
            self._replies[machine] = MachineReply(machine, {}, error=error)
