"""The dialog that clears a stale lock on the agent registry. It shows the holder and the proof that it has died.

A timeout proves nothing, so a lock is cleared only if this machine can prove that its holder is dead. Clearing follows
the protocol's steps for reclaiming a lock, and never just deletes it. Without such proof there is no button, and the
dialog gives the same advice as the command line's FAILED message. Any process that writes the registry may clear the
stale lock first, and the dialog then says so.
"""

from textual import on, work
from textual.containers import Horizontal, Vertical
from textual.content import Content
from textual.widgets import Button
lazy from textual.app import ComposeResult

from sot_tui.base.clock import format_age
from sot_tui.engine.client import (
    ANOTHER_WRITER,
    ClearStaleRegistryLock,
    CommandOutcome,
    InspectRegistryLock,
    LockRecoveryStatus,
    PauseRegistryWrites,
)
from sot_tui.fleet.values.registry_lock import RegistryLockPhase, RegistryLockState
from sot_tui.screens import show
from sot_tui.screens.actions import KeyContext
from sot_tui.screens.dialogs.yes_no import ConfirmationButton, YesNoDialog
from sot_tui.screens.widgets.status_lines import KeyHintLine, list_actions_for_key_hints
lazy from sot_tui.screens.window_state import MachineState

_LABEL_CELLS = 8
_FIELD_LINES = 4
_MAX_WIDTH = 92


class LockRecoveryDialog(YesNoDialog[None]):
    """Shows the process that holds the registry lock, until this dialog or another process clears it."""

    KEY_CONTEXT = KeyContext.CLEAR_LOCK
    AUTO_FOCUS = "#recover-cancel"

    def __init__(self, machine_state: MachineState, lock: RegistryLockState) -> None:
        super().__init__(machine_state)
        self._lock = lock
        self._busy = False
        self._final_message = ""
        """The message shown once the lock has been released or has changed hands; empty until then."""

    def compose(self) -> ComposeResult:
        with Vertical(id="recover"):
            yield show.SanitizedTextWidget(id="recover-title")
            yield show.SanitizedTextWidget(id="recover-record")
            yield show.SanitizedTextWidget(id="recover-what")
            with Horizontal(id="recover-buttons"):
                yield ConfirmationButton("Cancel", "back", id="recover-cancel")
                yield ConfirmationButton("Clear lock", "confirm", id="recover-go", variant="error")
            yield KeyHintLine(KeyContext.CLEAR_LOCK)

    def on_mount(self) -> None:
        """Show the lock, pause the engine's own registry writes, and inspect the lock again."""
        self._redraw_lock_details_and_buttons()
        self._pause_registry_writes()
        self._inspect_lock()

    def on_unmount(self) -> None:
        """Resume the engine's registry writes, however the dialog was closed."""
        self.app.run_worker(
            self.machine_state.client.run_command(PauseRegistryWrites(paused=False)), group="rest", exit_on_error=False
        )

    @work(group="rest", exit_on_error=False)
    async def _pause_registry_writes(self) -> None:
        await self.machine_state.client.run_command(PauseRegistryWrites(paused=True))

    def refresh_from_agent_snapshot(self) -> None:
        """Report when another process has released or taken over the lock."""
        self._update_for_new_lock_state(self.machine_state.fleet.lock)

    def refresh_on_clock_tick(self) -> None:
        """Refresh the lock's age."""
        if self.is_open:
            self._redraw_lock_details_and_buttons()

    @work(group="look", exclusive=True, exit_on_error=False)
    async def _inspect_lock(self) -> None:
        self._update_for_new_lock_state(await self.machine_state.client.run_command(InspectRegistryLock()))

    def _update_for_new_lock_state(self, lock: RegistryLockState) -> None:
        """Follow the lock while the dialog is open. Once it is free or has another holder, show the final message."""
        # While this dialog clears the lock, a change may be its own doing, and `_clear_lock` reports the result.
        if self._busy or not self.is_open or lock.phase is RegistryLockPhase.UNKNOWN:
            return
        if lock.phase is RegistryLockPhase.FREE:
            self._show_recovery_result(f"{ANOTHER_WRITER}: the address book is no longer locked")
        elif (lock.phase, lock.record) == (self._lock.phase, self._lock.record):
            if not self._final_message:
                self._lock = lock
                self._redraw_lock_details_and_buttons()
        else:
            self._show_recovery_result(f"{ANOTHER_WRITER}: {lock.holder or 'another program'} took the lock after that")

    def _show_recovery_result(self, message: str) -> None:
        self._final_message = message
        self._redraw_lock_details_and_buttons()
        self.get_cached_child("recover-cancel", Button).focus()

    # -- display -------------------------------------------------------------------------------------------------------

    def _redraw_lock_details_and_buttons(self) -> None:
        lock = self._lock
        can_clear = self._can_clear_lock()
        title = "Clear the dead lock on the address book?" if can_clear else "Address book lock"
        self.set_widget_text("recover-title", Content.styled(title, "b"))
        fields = [
            ("holder", lock.holder or lock.phase.description),
            ("proof", lock.verdict or "none"),
            ("age", f"{lock.status_label} for {format_age(lock.held_seconds(self.machine_state.now()))}"),
        ]
        width = self.usable_width(_MAX_WIDTH)
        lines = [
            show.format_with_hanging_indent(label, value, width, _LABEL_CELLS, _FIELD_LINES) for label, value in fields
        ]
        self.set_widget_text("recover-record", Content("\n").join(lines))
        self.set_widget_text("recover-what", self._format_recovery_status_or_advice())
        clear_button = self.get_cached_child("recover-go", Button)
        cancel = self.get_cached_child("recover-cancel", ConfirmationButton)
        clear_button.display = can_clear
        clear_button.disabled = self._busy
        cancel.set_text("Cancel" if can_clear else "Close")
        self.get_cached_child("keys", KeyHintLine).show_hints(
            action for action in list_actions_for_key_hints(KeyContext.CLEAR_LOCK) if action.name != "confirm"
        )

    def _format_recovery_status_or_advice(self) -> Content:
        if self._final_message:
            return show.make_sanitized_content(self._final_message, "b $state-done")
        if self._busy:
            return Content.styled("Checking again …", "$state-working")
        if self._can_clear_lock():
            return Content(
                "This checks again that the holder is dead, waits one second, and removes the lock if it "
                "still names this holder. No data is touched. Any agent's next status update would clear it too."
            )
        return Content("\n").join(
            [
                Content.styled("It cannot be cleared from here.", "b"),
                show.make_sanitized_content(self._describe_next_recovery_step()),
            ]
        )

    def _can_clear_lock(self) -> bool:
        """Return whether the lock's holder is proven dead and this dashboard is allowed to clear the lock."""
        return self._lock.dead and not self._final_message and self.machine_state.fleet.is_host

    def _describe_next_recovery_step(self) -> str:
        if self._lock.dead:
            return self.machine_state.fleet.read_only_reason
        return self._lock.recovery or "look again"

    # -- actions -------------------------------------------------------------------------------------------------------

    @on(Button.Pressed, "#recover-cancel")
    def action_back(self) -> None:
        """Close the dialog. A recovery that has already started continues."""
        self.dismiss()

    @on(Button.Pressed, "#recover-go")
    def action_confirm(self) -> None:
        """Ask the engine to recheck the lock's holder, and to clear the lock only if that process is proven dead."""
        if self._can_clear_lock() and not self._busy:
            self._busy = True
            self._redraw_lock_details_and_buttons()
            self.app.run_worker(self._clear_lock(), group="recover", exit_on_error=False)

    async def _clear_lock(self) -> None:
        try:
            answer = await self.machine_state.client.run_command(ClearStaleRegistryLock(self._lock.record))
        finally:
            self._busy = False
        self.machine_state.show_command_result(
            CommandOutcome(succeeded=answer.outcome is not LockRecoveryStatus.REFUSED, message=answer.message)
        )
        if not self.is_open:
            return
        if answer.outcome is LockRecoveryStatus.CLEARED:
            self.dismiss()
        elif answer.outcome is LockRecoveryStatus.ANOTHER:
            self._show_recovery_result(answer.message)
        else:
            # The second check did not prove the holder dead. Show the reason in place of the button.
            self._lock = self._lock.replace(dead=False, recovery=answer.message)
            self._redraw_lock_details_and_buttons()
            self.get_cached_child("recover-cancel", Button).focus()
