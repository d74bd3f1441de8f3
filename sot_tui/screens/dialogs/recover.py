"""The lock recovery dialog: shows who holds the registry lock, the proof that it is dead, and what clearing does.

A timeout proves nothing, so a lock is cleared only if this machine can prove that its holder is dead. Clearing uses the
protocol's reclaim path, never a plain removal. For any other lock there is no button, and the dialog gives the same
advice as the FAILED line. Every writer reclaims dead locks too, so the dialog also reports when another writer was
first.
"""

from __future__ import annotations

from typing import TYPE_CHECKING

from textual import on, work
from textual.containers import Horizontal, Vertical
from textual.content import Content
from textual.widgets import Button

from sot_tui.base.clock import age_text
from sot_tui.engine.client import ANOTHER_WRITER, LookAtLock, Outcome, Recover, Recovery, RestWrites
from sot_tui.fleet.values import LockPhase, LockState, Stance
from sot_tui.screens import show
from sot_tui.screens.actions import Where
from sot_tui.screens.base_screen import Dialog
from sot_tui.screens.widgets.status_lines import KeyLine, labelled

if TYPE_CHECKING:
    from textual.app import ComposeResult

    from sot_tui.screens.desk import Desk

_LABEL_CELLS = 8
_FIELD_LINES = 4
_MOST_CELLS = 92


class RecoverDialog(Dialog[None]):
    """Shows one holder of the registry lock, until this dialog or another process clears the lock."""

    WHERE = Where.RECOVER
    AUTO_FOCUS = "#recover-cancel"

    def __init__(self, desk: Desk, lock: LockState) -> None:
        super().__init__(desk)
        self._lock = lock
        self._busy = False
        self._over = ""
        """The message shown once the lock has been released or has changed hands; empty until then."""

    def compose(self) -> ComposeResult:
        with Vertical(id="recover"):
            yield show.Words(id="recover-title")
            yield show.Words(id="recover-record")
            yield show.Words(id="recover-what")
            with Horizontal(id="recover-buttons"):
                yield Button(Content("Cancel"), id="recover-cancel", compact=True)
                yield Button(Content("Clear lock"), id="recover-go", variant="error", compact=True)
            yield KeyLine(Where.RECOVER)

    def on_mount(self) -> None:
        """Show the lock, pause the engine's own registry writes, and inspect the lock again."""
        self._show()
        self._rest()
        self._look()

    def on_unmount(self) -> None:
        """Resume the engine's registry writes, however the dialog was closed."""
        self.app.run_worker(self.desk.client.do(RestWrites(rest=False)), group="rest", exit_on_error=False)

    @work(group="rest", exit_on_error=False)
    async def _rest(self) -> None:
        await self.desk.client.do(RestWrites(rest=True))

    def fleet_changed(self) -> None:
        """Report when another process has released or taken over the lock."""
        self._seen(self.desk.fleet.lock)

    def time_passed(self) -> None:
        """Refresh the lock's age."""
        if self.is_open:
            self._show()

    @work(group="look", exclusive=True, exit_on_error=False)
    async def _look(self) -> None:
        self._seen(await self.desk.client.do(LookAtLock()))

    def _seen(self, lock: LockState) -> None:
        if self._busy or not self.is_open or lock.phase is LockPhase.UNKNOWN:
            return
        if lock.phase is LockPhase.FREE:
            self._end(f"{ANOTHER_WRITER}: the address book is no longer locked")
        elif (lock.phase, lock.record) == (self._lock.phase, self._lock.record):
            if not self._over:
                self._lock = lock
                self._show()
        else:
            self._end(f"{ANOTHER_WRITER}: {lock.holder or 'another program'} took the lock after that")

    def _end(self, message: str) -> None:
        self._over = message
        self._show()
        self.piece("recover-cancel", Button).focus()

    # -- display -------------------------------------------------------------------------------------------------------

    def _show(self) -> None:
        lock = self._lock
        can_clear = self._can()
        title = "Clear the dead lock on the address book?" if can_clear else "Address book lock"
        self.put("recover-title", Content.styled(title, "b"))
        fields = [
            ("holder", lock.holder or lock.phase.value),
            ("proof", lock.verdict or "none"),
            ("age", f"{lock.grip} for {age_text(lock.held_s(self.desk.now()))}"),
            ("record", lock.record or "unreadable"),
        ]
        width = self.room(_MOST_CELLS)
        lines = [show.hang(label, value, width, _LABEL_CELLS, _FIELD_LINES) for label, value in fields]
        self.put("recover-record", Content("\n").join(lines))
        self.put("recover-what", self._what())
        clear_button, cancel = self.piece("recover-go", Button), self.piece("recover-cancel", Button)
        clear_button.display = can_clear
        clear_button.disabled = self._busy
        cancel.label = Content("Cancel" if can_clear else "Close")
        self.piece("keys", KeyLine).show(
            action for action in labelled(Where.RECOVER) if can_clear or action.name != "recover"
        )

    def _what(self) -> Content:
        if self._over:
            return show.words(self._over, "b $state-done")
        if self._busy:
            return Content.styled("Checking again …", "$state-working")
        if self._can():
            return Content(
                "This checks again that the holder is dead, waits one second, and removes the lock if it "
                "still names this holder. No data is touched. Any agent's next status update would clear it too."
            )
        return Content("\n").join([Content.styled("It cannot be cleared from here.", "b"), show.words(self._step())])

    def _can(self) -> bool:
        """Return whether the holder is proven dead and this window may clear its lock."""
        return self._lock.dead and not self._over and self.desk.fleet.stance is Stance.HOST

    def _step(self) -> str:
        if self._lock.dead:
            return self.desk.fleet.stance_why
        return self._lock.recovery or "look again"

    # -- actions -------------------------------------------------------------------------------------------------------

    @on(Button.Pressed, "#recover-cancel")
    def action_back(self) -> None:
        """Close the dialog. A recovery that has already started continues."""
        self.dismiss()

    @on(Button.Pressed, "#recover-go")
    def action_recover(self) -> None:
        """Ask the engine to check the holder again and clear the lock. Does nothing unless it is proven dead."""
        if self._can() and not self._busy:
            self._busy = True
            self._show()
            self.app.run_worker(self._recover(), group="recover", exit_on_error=False)

    async def _recover(self) -> None:
        try:
            answer = await self.desk.client.do(Recover(self._lock.record))
        finally:
            self._busy = False
        self.desk.say(Outcome(good=answer.what is not Recovery.REFUSED, sentence=answer.sentence))
        if not self.is_open:
            return
        if answer.what is Recovery.CLEARED:
            self.dismiss()
        elif answer.what is Recovery.ANOTHER:
            self._end(answer.sentence)
        else:
            # The second check did not prove the holder dead. Show the reason in place of the button.
            self._lock = self._lock._replace(dead=False, recovery=answer.sentence)
            self._show()
            self.piece("recover-cancel", Button).focus()
