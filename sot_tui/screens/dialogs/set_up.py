"""Dialogs that set up push notifications, and hooks for agents running outside the dashboard.

Each setup is offered once if it is missing on the dashboard's own machine. The setup is carried out by the engine of
the selected agent's machine. Nothing is written or sent until the user confirms.
"""

import os
from asyncio import to_thread

from textual import on
from textual.widgets import Input
lazy from textual.app import App

from sot_tui.base import user_input
from sot_tui.engine.client import (
    ApplyHookSetup,
    ApplyPushSetup,
    CommandOutcome,
    PreviewHookSetup,
    PreviewPushSetup,
    PushSetupPreview,
)
from sot_tui.fleet.user_marks import SCREEN
from sot_tui.screens import show
from sot_tui.screens.actions import key_label_for
from sot_tui.screens.dialogs.confirm import ConfirmDialog
from sot_tui.screens.widgets.field import TextField
from sot_tui.setup import missing_steps, other_terminals
lazy from sot_tui.comm.home import CommHome
lazy from sot_tui.screens.window_state import MachineState

SERVER = "https://ntfy.sh"
_OFFERS = {
    "hooks": ("set_up_terminals", "sets up", "agents outside sot-tui"),
    "pushes": ("set_up_phone", "sets up", "your phone"),
}
"""Keep these short: together they must fit on one 50-column line."""
_UPDATE_OFFER = ("set_up_terminals", "updates", "your agents' hooks")


async def offer_missing_setup(machine_state: MachineState, home: CommHome) -> None:
    """Show a one-time hint about setting up hooks or push notifications, if either is missing.

    No hint is shown while another message is on screen. If the hooks or the plugin are outdated, a hint to update them
    is shown at every start instead, because old ones may be unsafe, or fail to deliver prompts.
    """
    dashboard = machine_state.dashboard
    new = [name for name in _OFFERS if not dashboard.marks.get_saved_preference(name)]
    missing = await to_thread(lambda: [name for name in new if _is_setup_step_missing(home, name)])
    is_outdated = await to_thread(other_terminals.is_setup_outdated, home, os.environ)
    if is_outdated and not (dashboard.last_outcome or machine_state.fleet.service_failures):
        dashboard.setup_hints = {"hooks": _UPDATE_OFFER}
        machine_state.update_agent_marks(SCREEN, hooks="offered")
    elif (
        missing and machine_state.fleet.is_host and not (dashboard.last_outcome or machine_state.fleet.service_failures)
    ):
        dashboard.setup_hints = {name: _OFFERS[name] for name in missing}
        machine_state.update_agent_marks(SCREEN, **dict.fromkeys(missing, "offered"))


def _is_setup_step_missing(home: CommHome, name: str) -> bool:
    if name == "hooks":
        return bool(missing_steps.find_accounts_without_hooks(home, os.environ, notify=False))
    return missing_steps.needs_push_setup(home, os.environ)


def _format_machine_name_suffix(machine_state: MachineState, preposition: str) -> str:
    """Return words such as " on atlas", or nothing if the dashboard shows only its own machine."""
    return f" {preposition} {machine_state.name or 'this machine'}" if len(machine_state.dashboard.machines) > 1 else ""


def _show_setup_result(machine_state: MachineState, outcome: CommandOutcome, completes: str = "") -> None:
    """Show the result of a setup step, prefixed with the machine's name if that is remote.

    After a success on the local machine, remove the setup hint named `completes`.
    """
    if machine_state.name and machine_state.name not in outcome.message.split(":")[0].split():
        outcome = CommandOutcome(outcome.succeeded, f"{machine_state.name}: {outcome.message}")
    if outcome.succeeded and not machine_state.name:
        machine_state.dashboard.setup_hints.pop(completes, None)
    machine_state.show_command_result(outcome)


async def confirm_hook_setup(app: App[object], machine_state: MachineState) -> None:
    """Preview `sot-tui setup` and ask for confirmation. A worker applies it, so that input is not blocked."""
    preview = await machine_state.client.run_command(PreviewHookSetup())
    # There is nothing to change: everything is set up already, no agent has settings here, or reading failed.
    if not preview.summary:
        is_done = preview.has_agents and not preview.error
        done = ". ".join(("Your other terminals are already set up", *preview.notes))
        problem = preview.error or (
            f"No agent has settings on this machine yet. Run one once, then press {key_label_for('set_up_terminals')}"
        )
        _show_setup_result(machine_state, CommandOutcome(is_done, done if is_done else problem))
        return

    async def install_hooks() -> None:
        _show_setup_result(
            machine_state, await machine_state.client.run_command(ApplyHookSetup(preview.summary)), "hooks"
        )

    def install_hooks_if_confirmed(yes: int | None) -> None:
        if yes:
            app.run_worker(install_hooks(), exit_on_error=False)

    question = f"Set up your other terminals{_format_machine_name_suffix(machine_state, 'on')}?"
    app.push_screen(ConfirmDialog(machine_state, question, preview.summary, "Set up"), install_hooks_if_confirmed)


class PushSetupDialog(ConfirmDialog):
    """The confirmation dialog for push notifications, with an editable ntfy address."""

    DEFAULT_CSS = "PushSetupDialog TextField#address { background: $foreground 10%; margin: 0 0 1 0; }"
    EXTRA_ROWS = 2

    def __init__(self, machine_state: MachineState, preview: PushSetupPreview) -> None:
        saved_address = show.sanitize(preview.saved_address)
        source = _format_machine_name_suffix(machine_state, "from")
        also = f"; hooks and skills for {preview.agents_without_hooks}" if preview.agents_without_hooks else ""
        lines = (
            ("Phone", "Subscribe to this address in the ntfy app. Anyone who knows it can read along."),
            ("Sends", "A test now; then your agents' questions, results and messages."),
            ("Saves", f"The address in {preview.address_file}{also}."),
        )
        question = (
            f"Notifications{source} are on. Change or test them?"
            if saved_address
            else f"Send notifications{source} to your phone?"
        )
        super().__init__(machine_state, question, lines, "Save and test")
        self.address = saved_address or f"{SERVER}/sot-{os.urandom(10).hex()}"

    def on_mount(self) -> None:
        """Add the address field below the question. The address is a secret, so it is never kept as a draft."""
        self.mount(TextField(self.address, id="address", compact=True), after="#confirm-question")

    @on(Input.Changed)
    def _validate_ntfy_address(self, event: Input.Changed) -> None:
        self.address = user_input.strip_whitespace_and_quotes(event.value)
        is_invalid = not missing_steps.is_ntfy_topic_url(self.address)
        self.query_one("#confirm-yes").disabled = is_invalid
        text = "Type an address like https://server/topic" if is_invalid else self._question
        self.set_widget_line("confirm-question", text, "b")

    @on(Input.Submitted)
    def _focus_confirm_button(self) -> None:
        self.set_focus(self.query_one("#confirm-yes"))


async def confirm_push_setup(app: App[object], machine_state: MachineState) -> None:
    """Ask for a push notification address, then save it and send a test in a background worker."""
    preview = await machine_state.client.run_command(PreviewPushSetup())
    reason = preview.error or preview.unavailable
    if reason:
        _show_setup_result(machine_state, CommandOutcome(not preview.error, reason))
        return
    dialog = PushSetupDialog(machine_state, preview)

    async def apply_push_setup() -> None:
        machine_state.show_success("Sending a test notification …")
        command = ApplyPushSetup(dialog.address, preview.agents_without_hooks)
        _show_setup_result(machine_state, await machine_state.client.run_command(command), "pushes")

    def apply_push_setup_if_confirmed(yes: int | None) -> None:
        if yes:
            app.run_worker(apply_push_setup(), exit_on_error=False)

    app.push_screen(dialog, apply_push_setup_if_confirmed)
