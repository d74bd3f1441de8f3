"""The dialog that lists the user's other machines, and adds, removes and reconnects them."""

import asyncio
import sys

from textual import on, work
from textual.containers import Vertical
from textual.widgets import Input
lazy from textual.app import ComposeResult

from sot_tui.base.errors import SotError, describe_error
from sot_tui.base.plurals import pluralize
from sot_tui.client.machines import adding, stored
from sot_tui.client.machines.removal import REMOVAL_FACTS, SECRETS_FACT
from sot_tui.client.machines.status import LoginFailed, NotInstalledOnMachine
from sot_tui.client.machines.stored import RemoteMachine
from sot_tui.engine.client import TakeBackSecrets
from sot_tui.screens import show
from sot_tui.screens.actions import KeyContext, key_label_for
from sot_tui.screens.base_screen import Dialog
from sot_tui.screens.dialogs.confirm import ConfirmDialog
from sot_tui.screens.mail import editor
from sot_tui.screens.text_box.field_draft import FieldDraft
from sot_tui.screens.widgets.field import TextField
from sot_tui.screens.widgets.lines import LineList, StyledTextSpan, fit_span
from sot_tui.screens.widgets.status_lines import KeyHintLine, StatusMessageLine
lazy from sot_tui.screens.machines.connections import MachineConnections
lazy from sot_tui.screens.window_state import MachineState

_NAME_CELLS = 16


class MachinesDialog(Dialog[str]):
    """Lists the other machines. Returns the name of the one on which the user wants to start an agent, or ""."""

    KEY_CONTEXT = KeyContext.MACHINES
    HIDES_UNAVAILABLE_KEYS = True
    AUTO_FOCUS = "#machines"
    DEFAULT_CSS = """
    MachinesDialog > Vertical.frame { max-width: 76; height: 18; }
    MachinesDialog #machines { height: 1fr; margin-top: 1; }
    MachinesDialog #machine-note { height: auto; max-height: 4; }
    """

    def __init__(self, machine_state: MachineState, connections: MachineConnections) -> None:
        super().__init__(machine_state)
        self._connections = connections
        self._busy_with = ""
        """What is being done right now, such as installing."""

    def compose(self) -> ComposeResult:
        with Vertical(classes="frame"):
            yield show.make_text_line("Machines", "b")
            yield LineList(self._paint_entry, id="machines")
            yield show.SanitizedTextWidget(id="machine-note")
            yield StatusMessageLine(self.machine_state)
            yield KeyHintLine(KeyContext.MACHINES)

    @property
    def _selected_machine_name(self) -> str:
        return self.get_cached_child("machines", LineList).selected_key or ""

    @on(LineList.Moved)
    def refresh_on_clock_tick(self) -> None:
        if self.is_open:
            machines = self.get_cached_child("machines", LineList)
            machines.set_line_keys((*self._connections.clients, *self.dashboard.machines_not_shown))
            machines.repaint()
            self.set_widget_line("machine-note", self._describe_selected_machine(), "$second")
            self.update_key_hint_line()

    on_resize = refresh_from_agent_snapshot = refresh_on_clock_tick

    def _describe_selected_machine(self) -> str:
        """Return the note below the list: the work in progress, an error, the connection's details, or advice."""
        name = self._selected_machine_name
        connections = self._connections
        if self._busy_with:
            return self._busy_with
        if self.dashboard.machine_list_error:
            return self.dashboard.machine_list_error
        client = connections.clients.get(name)
        if client:
            return client.status.reason or f"ssh {client.machine.target}  {client.status.version}"
        if name:
            return (
                f"{name} exchanges messages with this machine. Press "
                f"{key_label_for('add', KeyContext.MACHINES)} to list its agents too"
            )
        return (
            f"Press {key_label_for('add', KeyContext.MACHINES)} to add a machine that you can reach with "
            "ssh. Its agents then appear in the list"
        )

    def _paint_entry(self, name: str, width: int, selected: bool) -> tuple[StyledTextSpan, ...]:
        state = self.dashboard.machines.get(name)
        if state is None:
            status = "its agents are not shown"
            style = "dim"
        elif state.outage:
            status = state.outage.format_short_status(state.dashboard.now()).removeprefix(f"{name} ")
            style = "warn"
        else:
            count = sum(entry.machine == name for entry in state.dashboard.all_agents.entries.values())
            status = f"connected · {pluralize(count, 'agent')}"
            style = "second"
        return (
            StyledTextSpan("▌ " if selected else "  ", "bar"),
            fit_span(name, _NAME_CELLS),
            StyledTextSpan(show.fit_to_width(f" {status}", width - _NAME_CELLS - 2), style),
        )

    def explain_why_action_unavailable(self, name: str) -> str:
        reason = super().explain_why_action_unavailable(name)
        if reason or name in {"back", "help"}:
            return reason
        if self._busy_with or name == "add":
            return self._busy_with
        state = self.dashboard.machines.get(self._selected_machine_name) if self._selected_machine_name else None
        if state is None:
            return f"Press {key_label_for('add', KeyContext.MACHINES)} to add a machine first"
        if name == "new_agent" and state.outage:
            return state.outage.format_headline_and_reason(state.dashboard.now())
        return f"{state.name} is connected" if name == "reconnect" and not state.outage else ""

    def action_back(self) -> None:
        self.dismiss("")

    def action_new_agent(self) -> None:
        self.dismiss(self._selected_machine_name)

    def action_reconnect(self) -> None:
        self._connections.clients[self._selected_machine_name].reconnect_now()
        self.machine_state.show_success(f"Connecting to {self._selected_machine_name} …")

    @work(group="machine", exit_on_error=False)
    async def action_remove(self) -> None:
        name = self._selected_machine_name
        if await self.push_screen_and_await_result(
            ConfirmDialog(self.machine_state, f"Remove {name}?", (SECRETS_FACT, *REMOVAL_FACTS), "Remove")
        ):
            # The app owns the worker, so that closing this dialog does not leave the removal half done.
            self.app.run_worker(self._remove_machine(name), group="machine", exit_on_error=False)

    async def _remove_machine(self, name: str) -> None:
        connections = self._connections
        self._show_progress(f"Removing {name} …")
        secrets = await self.dashboard.local.client.run_command(TakeBackSecrets(name))
        self._show_progress("")
        remaining = (f"Any secrets that you sent: {secrets.error}",) if secrets.error else secrets.remaining
        if remaining and not self.is_open:
            self.machine_state.show_error(f"{name} was not removed, because this remains there: {remaining[0]}")
            return
        if remaining:
            lines = tuple(("Remains", line) for line in remaining)
            question = ConfirmDialog(self.machine_state, f"Remove {name} and leave these there?", lines, "Remove")
            if not await self.push_screen_and_await_result(question):
                return
        try:
            await asyncio.to_thread(stored.remove_machine, connections.home, connections.environ, name)
        except (SotError, OSError) as error:
            self._show_failure(f"{name} was not removed", error)
        else:
            await connections.reload_machine_list()
            self.machine_state.show_success(f"Removed {name}")

    @work(group="machine", exit_on_error=False)
    async def action_add(self) -> None:
        suggestion = (
            self._selected_machine_name if self._selected_machine_name in self.dashboard.machines_not_shown else ""
        )
        machine = await self.push_screen_and_await_result(SshDestinationDialog(self.machine_state, suggestion))
        if machine:
            # The app owns the worker, so that closing this dialog does not abandon an installation.
            self.app.run_worker(self._add_machine(machine), group="machine", exit_on_error=False)

    async def _add_machine(self, machine: RemoteMachine, *, install: bool = False) -> None:
        """Connect to a machine and store it. If sot-tui is missing there or the login fails, offer the remedy."""
        app = self.app
        connections = self._connections
        self._show_progress(f"{'Installing sot-tui on' if install else 'Connecting to'} {machine.target} …")
        try:
            await asyncio.to_thread(adding.add_machine, connections.home, connections.environ, machine, install=install)
        except (SotError, OSError) as error:
            self._show_failure(f"{machine.name} was not added", error)
            # An installation that failed is not offered again, and nothing is asked after the dialog has closed.
            if self.is_open and not install and isinstance(error, NotInstalledOnMachine | LoginFailed):
                await self._offer_install_or_ssh_login(machine, error)
        else:
            self.machine_state.show_success(f"Added {machine.name}")
        finally:
            self._show_progress("")
        if app.is_running:
            await connections.reload_machine_list()

    async def _offer_install_or_ssh_login(self, machine: RemoteMachine, error: SotError) -> None:
        if isinstance(error, NotInstalledOnMachine):
            facts = (("Why", error.message), ("Install", "This version, in your home folder there."))
            dialog = ConfirmDialog(self.machine_state, f"Install sot-tui on {machine.name}?", facts, "Install")
            if await self.push_screen_and_await_result(dialog):
                await self._add_machine(machine, install=True)
            return
        facts = (("Why", error.message), ("Log in", "ssh asks you in this terminal, for example for a passphrase."))
        if await self.push_screen_and_await_result(
            ConfirmDialog(self.machine_state, f"Log in to {machine.name}?", facts, "Log in")
        ):
            command = [sys.executable, "-P", "-m", "sot_tui", "machine", "add", machine.target]
            if await editor.suspend_dashboard_and_run_program(self.app, command):
                self.machine_state.show_error(f"Not added. To see why, run: sot-tui machine add {machine.target}")
            else:
                self.machine_state.show_success(f"Added {machine.name}")

    def _show_progress(self, text: str) -> None:
        self._busy_with = text
        self.refresh_on_clock_tick()

    def _show_failure(self, headline: str, error: SotError | OSError) -> None:
        reason = error.message if isinstance(error, SotError) else describe_error(error)
        self.machine_state.show_error(f"{headline}: {reason}")


class SshDestinationDialog(Dialog["RemoteMachine | None"]):
    """Asks for an ssh destination, and returns the machine that it names."""

    KEY_CONTEXT = KeyContext.ADD_MACHINE
    DEFAULT_CSS = """
    SshDestinationDialog > Vertical.frame { max-width: 60; }
    SshDestinationDialog TextField#host { background: $foreground 10%; margin: 0 0 1 0; }
    """

    def __init__(self, machine_state: MachineState, suggestion: str) -> None:
        super().__init__(machine_state)
        self._draft = FieldDraft.open(machine_state, "host", suggestion, about="Machine to add", suggestion=suggestion)

    def compose(self) -> ComposeResult:
        with Vertical(classes="frame"):
            yield show.make_text_line("Add a machine", "b")
            field = TextField(placeholder="What you type after ssh, such as me@atlas", id="host", compact=True)
            yield field.keep_as(self._draft)
            yield StatusMessageLine(self.machine_state)
            yield KeyHintLine(KeyContext.ADD_MACHINE)

    @on(Input.Submitted)
    def action_accept(self) -> None:
        try:
            self.dismiss(stored.parse_machine(self.get_cached_child("host", TextField).value.strip()))
        except SotError as error:
            self.machine_state.show_error(error.message)
        else:
            self._draft.discard()
