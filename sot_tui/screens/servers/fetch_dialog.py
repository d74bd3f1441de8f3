"""Shows what has arrived from a server, as this machine has computed it, and lands it on the branch here."""

from collections.abc import Callable, Sequence

from textual import on, work
from textual.containers import Horizontal, Vertical, VerticalScroll
from textual.content import Content
from textual.events import Key
from textual.widgets import Button
lazy from textual.app import ComposeResult

from sot_tui.base.errors import UnreadableError
from sot_tui.engine.client import CommandOutcome, FetchOffer, LandOffer
from sot_tui.fleet.roster import get_roster
from sot_tui.git.untrusted.values import Remedy
from sot_tui.screens import actions, show
from sot_tui.screens.actions import KeyContext, UserAction, key_label_for
from sot_tui.screens.base_screen import OPENING
from sot_tui.screens.dialogs.yes_no import ConfirmationButton, YesNoDialog
from sot_tui.screens.merges import follow_up
from sot_tui.screens.merges.target_picker import NewBranchPicker
from sot_tui.screens.reviews.threads import run_in_daemon_thread
from sot_tui.screens.servers.arrived_diff import ArrivedDiffView, parse_arrived_diff
from sot_tui.screens.servers.sending import find_sent_project
from sot_tui.screens.widgets.status_lines import GAP, KeyHintLine, format_key_hint
lazy from sot_tui.command_types.arrival_values import Arrival
lazy from sot_tui.git.merges.pending.offers import Offer
lazy from sot_tui.screens.window_state import MachineState

_LABEL_CELLS = 9
_SCROLLBAR_CELLS = 2
_MAX_FACT_LINES = 6
_FRAME_ROWS = 9
"""The rows of the window that the facts and the status never get."""
_ALWAYS = frozenset({"back", "help", "up", "down", "page_up", "page_down", "previous_button", "next_button"})
_ACTIONS = frozenset({"confirm", "target", "undo", "reload"})
_CHANGES = actions.find_action(KeyContext.AGENTS, "changes").replace(help="Read the changes that have arrived.")
"""The dialog has the keys of a merge, and borrows the one that shows changes in the list."""
_REMEDIES = {
    Remedy.RETRY: ("reload", "look again"),
    Remedy.NEW_BRANCH: ("target", "put it on a new branch"),
    Remedy.WITHDRAW: ("undo", "withdraw it, and then merge all but the task that has those files"),
}
_OWN_LABELS = {"back": "later", "target": "new branch", "undo": "withdraw"}


class FetchDialog(YesNoDialog[None]):
    """Fetches a server's offer and asks whether to land it. `machine_state` is the server's.

    If the branch here has moved since, the dialog closes and calls `land_again` with the offer's agents and the reason.
    """

    KEY_CONTEXT = KeyContext.MERGE
    AUTO_FOCUS = "#fetch-back"
    HIDES_UNAVAILABLE_KEYS = True
    ASKS_AFTER_WAIT = True
    SCROLLED = "fetch-body"
    DEFAULT_CSS = """
    FetchDialog #fetch-body { height: auto; margin: 1 0; }
    FetchDialog #fetch-buttons { height: 1; align-horizontal: right; }
    FetchDialog #fetch-buttons Button { margin: 0 0 0 1; }
    """

    def __init__(
        self, machine_state: MachineState, offer: Offer, land_again: Callable[[Sequence[str], str], object]
    ) -> None:
        super().__init__(machine_state)
        self._offer = offer
        self._land_again = land_again
        self._project = ""
        self._new_branch = ""
        self._arrival: Arrival | None = None
        self._busy_text = ""
        self._error = ""

    def compose(self) -> ComposeResult:
        with Vertical(classes="frame"):
            yield show.SanitizedTextWidget(id="fetch-title")
            with VerticalScroll(id="fetch-body", can_focus=False):
                yield show.SanitizedTextWidget(id="fetch-facts")
            yield show.SanitizedTextWidget(id="fetch-status")
            with Horizontal(id="fetch-buttons"):
                yield ConfirmationButton("Later", "back", id="fetch-back")
                yield ConfirmationButton("Land", "confirm", id="fetch-confirm", variant="primary")
            yield KeyHintLine(self.KEY_CONTEXT)

    def on_mount(self) -> None:
        self.action_reload()

    def on_resize(self) -> None:
        self._show(self._busy_text, self._error)

    def _show(self, busy_text: str = "", error: str = "") -> None:
        self._busy_text = busy_text
        self._error = error
        if not self.is_open:
            return
        arrival = self._arrival
        width = self.usable_width(self.MAX_WIDTH) - _SCROLLBAR_CELLS
        title = f"{arrival.title}?" if arrival else f"The work on {self.machine_state.name}"
        self.set_widget_line("fetch-title", title, "b")
        facts = arrival.facts if arrival else ()
        rows = (show.format_with_hanging_indent(*fact, width, _LABEL_CELLS, _MAX_FACT_LINES) for fact in facts)
        self.set_widget_text("fetch-facts", Content("\n").join(rows))
        if error and self._project:
            action, effect = _REMEDIES[arrival.remedy if arrival else Remedy.RETRY]
            error += f". Press {key_label_for(action, self.KEY_CONTEXT)} to {effect}"
        status = list(show.wrap_text(show.sanitize(busy_text or error), width))
        self.set_widget_text("fetch-status", Content.styled("\n".join(status), "" if busy_text else "b $error"))
        self._scrollable_body.styles.max_height = max(2, self.app.size.height - _FRAME_ROWS - len(status))
        self.get_cached_child("fetch-confirm", Button).display = not self.explain_why_action_unavailable("confirm")
        self.update_key_hint_line()

    def explain_why_action_unavailable(self, name: str) -> str:
        if name in _ALWAYS:
            return ""
        if name == _CHANGES.name:
            has_files = self._arrival is not None and bool(self._arrival.files)
            return self._busy_text or ("" if has_files else "No changed file has arrived")
        if name not in _ACTIONS:
            return "That does not apply here"
        if self._busy_text:
            return self._busy_text
        if name == "confirm" and (self._arrival is None or self._error):
            return "Nothing can land now"
        return super().explain_why_action_unavailable(name)

    def get_key_hint_label(self, action: UserAction) -> str:
        return _OWN_LABELS.get(action.name) or super().get_key_hint_label(action)

    def list_actions(self) -> list[UserAction]:
        own = (action for action in super().list_actions() if action.name in _ACTIONS | _ALWAYS)
        return [_CHANGES, *own]

    def get_key_hints_to_show_first(self) -> list[tuple[Content, str]]:
        key = actions.format_primary_key(_CHANGES)
        if not key or self.explain_why_action_unavailable(_CHANGES.name):
            return []
        return [(format_key_hint(key, _CHANGES.label), actions.to_namespaced_action_string(_CHANGES)), GAP]

    @on(Key)
    async def _handle_borrowed_key(self, event: Key) -> None:
        is_free = actions.find_action_name_for_key(event.key, self.KEY_CONTEXT) is None
        if is_free and actions.find_action_name_for_key(event.key, _CHANGES.where) == _CHANGES.name:
            event.stop()
            await self.action_act(_CHANGES.name)

    @work(group=OPENING, exit_on_error=False)
    async def action_changes(self) -> None:
        arrival = self._arrival
        if arrival is None:
            return
        try:
            rows = await run_in_daemon_thread(parse_arrived_diff, arrival)
        except UnreadableError as error:
            self._show(error=error.message)
            return
        heading = f"What has arrived from {self.machine_state.name}, as computed on this machine"
        self.app.push_screen(ArrivedDiffView(self.dashboard.local, self._project, heading, arrival, rows))

    @on(Button.Pressed)
    async def _handle_button_press(self, event: Button.Pressed) -> None:
        await self.run_action_of_button(event.button)

    def action_back(self) -> None:
        self.dismiss()

    @work(group="fetch", exclusive=True, exit_on_error=False)
    async def action_reload(self) -> None:
        server = self.machine_state
        self._arrival = None
        self._show(f"Fetching from {server.name} …")
        self._project = await find_sent_project(server, self._offer.repository) or ""
        if not self._project:
            self._show(
                error=f"It lands on {self._offer.home}. Fetch it there, in a dashboard that shows all machines, "
                f"or with `sot-tui --on {server.name or 'SERVER'} merge --passed` in the project"
            )
            return
        result = await self.dashboard.local.client.run_command(FetchOffer(self._project, server.name, self._new_branch))
        arrival = result.arrival
        if arrival and (arrival.has_landed or arrival.is_outdated):
            folders = {task.folder for task in self._offer.tasks}
            agents = {agent.work_folder: agent.id for agent in get_roster(server.fleet) if agent.work_folder in folders}
            self._close(CommandOutcome(succeeded=True, message=arrival.title))
            if arrival.is_outdated and agents:
                in_order = [agents[task.folder] for task in self._offer.tasks if task.folder in agents]
                self._land_again(in_order, arrival.title)
            return
        self._arrival = arrival
        self._show(error=arrival.blocker if arrival else result.error)

    def action_target(self) -> None:
        def fetch_for_branch(name: str | None) -> None:
            if name:
                self._new_branch = name
                self.action_reload()

        self.app.push_screen(NewBranchPicker(self.machine_state), fetch_for_branch)

    def action_confirm(self) -> None:
        if self._arrival:
            self._show("Landing …")
            command = LandOffer(self._project, self.machine_state.name, self._arrival.commit, self._new_branch)
            # The app owns the worker, so that the result is shown even if the user leaves the dialog.
            self.app.run_worker(self._land(command), group=OPENING, exit_on_error=False)

    async def _land(self, command: LandOffer) -> None:
        outcome = await self.dashboard.local.client.run_command(command)
        if outcome.succeeded or not self.is_open:
            self._close(outcome)
        else:
            self._show(error=outcome.message)

    @work(group="undo", exclusive=True, exit_on_error=False)
    async def action_undo(self) -> None:
        outcome = await follow_up.confirm_and_undo_last_merge(self, self.machine_state, self._offer.repository)
        if outcome and outcome.succeeded:
            self._close(outcome)
        elif outcome:
            self._show(error=outcome.message)

    def _close(self, outcome: CommandOutcome) -> None:
        if self.is_open:
            self.dismiss()
        self.dashboard.local.show_command_result(outcome)
