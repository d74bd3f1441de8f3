"""Decides when the user has seen a message of theirs, and tells the engine."""

from time import monotonic

from sot_tui.engine.client import InboxMessage, MarkMessagesShown
lazy from sot_tui.screens.mail.thread_view import ThreadView
lazy from sot_tui.screens.mail.threads import ListedThread
lazy from sot_tui.screens.window_state import MachineState

DWELL_SECS = 1.0
"""How long a thread must stay open after a message has appeared. Moving past it in the list is not reading it."""
PRESENT_SECS = 60.0
"""This long after the last key, nobody may be looking. What arrives then stays unread until the next key."""


class ShownMessages:
    """Tracks the thread that is on the page `view`."""

    def __init__(self, view: ThreadView, entry: ListedThread) -> None:
        self._view = view
        self._size = view.size
        self._entry = entry
        self._dashboard = entry.users_machine.dashboard
        self._painted: dict[str, tuple[InboxMessage, float]] = {}
        """The new messages that have been in sight, and since when."""
        self._reported: set[str] = set()

    def record(self, *, is_deliberate: bool = False) -> None:
        """Take note of the messages in sight. `is_deliberate` says that the user has just acted on this thread."""
        if not self._view.is_attached:
            return
        app = self._view.app
        last_input = self._dashboard.typed_at
        is_present = app.app_focus and (not last_input or monotonic() - last_input < PRESENT_SECS)
        if not self._view.screen.is_active or not (is_present or is_deliberate):
            return
        now = self._dashboard.now()
        if self._size != self._view.size:  # as when the reply box appears: the rows that it covers were never painted
            self._size = self._view.size
            self._painted.clear()
        for message in self._view.list_readable_messages():
            if not message.opened and message.key not in self._reported:
                self._painted.setdefault(message.key, (message, now))
        seen = [message for message, since in self._painted.values() if is_deliberate or now - since >= DWELL_SECS]
        for message in seen:
            del self._painted[message.key]
        self._report(seen)

    def _report(self, seen: list[InboxMessage]) -> None:
        for machine in self._entry.machines:
            own = tuple(message for message in seen if self._entry.find_holder(message) is machine)
            if own and machine.fleet.is_host and not machine.outage:
                self._reported.update(message.key for message in own)
                # The app owns the worker, because the user may be leaving the screen.
                self._view.app.run_worker(_mark_shown(machine, own), group="shown", exit_on_error=False)

    async def wait_until_stored(self) -> None:
        for worker in [worker for worker in self._view.app.workers if worker.group == "shown"]:
            await worker.wait()


async def _mark_shown(machine: MachineState, messages: tuple[InboxMessage, ...]) -> None:
    machine.show_command_result(await machine.client.run_command(MarkMessagesShown(messages)))
