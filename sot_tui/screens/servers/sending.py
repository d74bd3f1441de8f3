"""The questions that come before a project is sent to a server: its folder, its secrets, and a diverged branch.

Call the functions in a worker. They talk to this machine's engine, and raise RefusedError with a sentence to show.
"""

import os
from collections.abc import Callable
from typing import Any

from textual import on
from textual.widgets import Input

from sot_tui.base.errors import RefusedError
from sot_tui.command_types.copy_values import CopyLocation, Secrets
from sot_tui.engine.client import FindSentProject, LocateCopy, SendBranches, SendProject, SendSecrets
from sot_tui.screens import show
from sot_tui.screens.dialogs.confirm import ConfirmDialog
from sot_tui.screens.widgets.field import TextField
lazy from sot_tui.screens.base_screen import BaseScreen
lazy from sot_tui.screens.window_state import MachineState


class _NewCopyDialog(ConfirmDialog):
    """Asks whether to create a project's copy, in a folder that the user can edit."""

    DEFAULT_CSS = "_NewCopyDialog TextField#folder { background: $foreground 10%; margin: 0 0 1 0; }"
    EXTRA_ROWS = 2

    def __init__(self, local: MachineState, server: str, location: CopyLocation) -> None:
        question = f"Send {os.path.basename(location.project)} to this folder on {server}?"
        super().__init__(local, question, location.describe(), "Send", focus_confirm=True)
        self.folder = show.sanitize(location.folder)

    def on_mount(self) -> None:
        self.mount(TextField(self.folder, id="folder", compact=True), after="#confirm-question")

    @on(Input.Changed)
    def _take_folder(self, event: Input.Changed) -> None:
        self.folder = event.value.strip()
        self.query_one("#confirm-yes").disabled = not self.folder

    @on(Input.Submitted)
    def _focus_confirm_button(self) -> None:
        self.set_focus(self.query_one("#confirm-yes"))


class _SecretsDialog(ConfirmDialog):
    """Declining it goes on without the secrets."""

    BACK_LABEL = "Skip"


async def find_sent_project(machine: MachineState, folder: str) -> str | None:
    """Return the folder here that a server's folder stands for, if any. Raises no error.

    A window that shows only the server knows no project here.
    """
    if not machine.name or machine.dashboard.only_machine:
        return None
    return (await machine.dashboard.local.client.run_command(FindSentProject(machine.name, folder))).folder


async def prepare_copy(screen: BaseScreen[Any], query: LocateCopy, show_step: Callable[[str], None]) -> str | None:
    """Have the project's copy created if it has none, and offer the secrets that the user has not declined.

    Returns the copy's folder, or None if the user declines.
    """
    local = screen.dashboard.local
    show_step(f"Asking {query.machine} …")
    location = await _locate(local, query)
    if not location.is_ready:
        dialog = _NewCopyDialog(local, query.machine, location)
        if not await screen.push_screen_and_await_result(dialog):
            return None
        show_step(f"Sending {location.branch} to {query.machine} …")
        outcome = await local.client.run_command(SendProject(query.root, query.machine, dialog.folder, query.base))
        if not outcome.succeeded:
            raise RefusedError(outcome.message)
        location = await _locate(local, query)
    show_step(f"Asking {query.machine} …")
    if not location.has_offered_secrets:
        await _offer_secrets(screen, query, location.secrets)
    return location.folder


async def offer_secrets_again(screen: BaseScreen[Any], query: LocateCopy) -> None:
    await _offer_secrets(screen, query, (await _locate(screen.dashboard.local, query)).secrets)


async def _locate(local: MachineState, query: LocateCopy) -> CopyLocation:
    result = await local.client.run_command(query)
    if result.proposal is None:
        raise RefusedError(result.error)
    return result.proposal


async def _offer_secrets(screen: BaseScreen[Any], query: LocateCopy, secrets: Secrets) -> None:
    if secrets.is_empty:
        return
    local = screen.dashboard.local
    lines = [("" if at else "Files", name) for at, name in enumerate(secrets.files)]
    if secrets.files:
        lines.append(("", "Its worktrees get them, so its agents can read them. Later changes are not sent unasked."))
    if secrets.has_phone:
        lines.append(("Phone", "Its address, so that questions and results reach you from there."))
    dialog = _SecretsDialog(local, f"Also send these secrets to {query.machine}?", tuple(lines), "Send")
    agreed = secrets if await screen.push_screen_and_await_result(dialog) else Secrets()
    outcome = await local.client.run_command(SendSecrets(query.root, query.machine, agreed))
    if not outcome.succeeded:
        raise RefusedError(outcome.message)


async def send_branches(screen: BaseScreen[Any], root: str, machine: str, branch: str = "") -> None:
    """Send `branch`, or those on which the copy's tasks will land. If one has diverged, offer the way on."""
    local = screen.dashboard.local
    result = await local.client.run_command(SendBranches(root, machine, branch))
    if result.way_on:
        lines = (("Why", f"{result.error}."), ("Keeps", "All of those commits. None is deleted or fetched."))
        if await screen.push_screen_and_await_result(ConfirmDialog(local, f"{result.way_on}?", lines, "Keep and send")):
            result = await local.client.run_command(SendBranches(root, machine, branch, sets_own_work_aside=True))
    if result.error:
        raise RefusedError(result.error)
