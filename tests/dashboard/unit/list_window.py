"""The agent list's real state and controllers, with stand-ins for the widgets that need a running app."""

from types import SimpleNamespace

import pytest
from textual.geometry import Size

from sot_tui.fleet.values.engine import EngineRole
from sot_tui.screens.list import agent_list, answering, selection
from sot_tui.screens.list.availability import ActionAvailability
from sot_tui.screens.list.focus import terminal_focus
from sot_tui.screens.list.focus.key_router import KeyRouter
from sot_tui.screens.list.seen import SeenWorkTracker
from sot_tui.screens.machines.status import OFFLINE, MachineOutage
from sot_tui.screens.terminals import typing_session
from sot_tui.screens.terminals.question_placement import ShownQuestionState
from sot_tui.screens.widgets import lines
from sot_tui.screens.window_state import DashboardState
from tests.support.screens.fleets import NOW
from tests.support.screens.night import Night
from tests.support.screens.scenes import Scene

OUTAGE = MachineOutage("atlas", OFFLINE, "no route", NOW - 240, NOW - 240)


@pytest.fixture(autouse=True)
def clock(monkeypatch):
    """Stop the list's monotonic clock at `clock.now`."""
    stopped = SimpleNamespace(now=1000.0)
    for module in (agent_list, answering, selection, typing_session, lines):
        monkeypatch.setattr(module, "monotonic", lambda: stopped.now)
    return stopped


def ignore(*_args, **_options):
    pass


def change(scene, **fields):
    scene.show(scene.fleet.replace(**fields))


def change_row(scene, name, **fields):
    change(scene, rows={**scene.fleet.rows, name: scene.fleet.rows[name].replace(**fields)})


def make_read_only(scene):
    change(scene, role=EngineRole.READ_ONLY, read_only_reason="it is read-only")


class _View(SimpleNamespace):
    __hash__ = object.__hash__


class Screen:
    """Answers each dialog with the next of `choices`, or cancels it. Workers run in `finish`."""

    is_active = True
    focused = None
    refresh_on_clock_tick = refresh_from_agent_snapshot = update_key_hint_line = staticmethod(ignore)
    update_status_lines = set_focus = staticmethod(ignore)

    def __init__(self, machine_state):
        self.machine_state = machine_state
        self.choices = []
        self.dialogs = []
        self.jobs = []
        self.while_open = ignore
        self.list_has_focus = lambda: True
        self.app = SimpleNamespace(workers=[], screen_stack=[self], app_focus=True, is_web=False, push_screen=ignore)

    def run_worker(self, job, **_):
        self.jobs.append(job)

    start_worker = run_worker

    async def push_screen_and_await_result(self, dialog):
        self.dialogs.append(dialog)
        self.while_open()
        return self.choices.pop(0) if self.choices else ""

    async def finish(self):
        while self.jobs:
            job = self.jobs.pop(0)
            await (job() if callable(job) else job)


class Window:
    """A dashboard that lists a scene's agents. `typed` records what reaches the terminal in its pane."""

    def __init__(self, scene, selected="", **machines):
        self.scene = Scene(scene) if isinstance(scene, dict) else scene
        self.state = DashboardState(self.scene).local
        for name, client in machines.items():
            self.state.dashboard.add_machine(name, client)
        self.screen = Screen(self.state)
        self.typed = []
        self.is_typing = False
        self.in_use = None
        self.view = _View(id="view", is_typing=False, is_opening=False, is_sending_input=False, is_live=True)
        self.view.retry_connection = self.view.action_last = ignore
        self.view.send_input = self.typed.append
        self.pane = SimpleNamespace(
            view=self.view,
            display=True,
            shown_question=ShownQuestionState(),
            question_shown_at=0.0,
            request_view=SimpleNamespace(are_all_answers_visible=False, moved_at=0.0),
            conversation=_View(id="conversation"),
            visible_terminal_or_conversation=None,
            close_search=ignore,
        )
        self._add_controllers()
        self.refresh()
        if selected:
            self.select(selected)

    def _add_controllers(self):
        layout = SimpleNamespace(
            pane=self.pane,
            full_screen=False,
            prompt_bar=SimpleNamespace(forward_action_to_prompt_box=ignore),
            is_typing=False,
        )
        self.selection = selection.AgentSelection(self.state, on_move=self._show_selection, in_use=lambda: self.in_use)
        self.selection.filter = SimpleNamespace(text="", display=False)
        self.seen = SeenWorkTracker(self.screen)
        self.answerer = answering.QuestionAnswerer(self.screen, self.selection, self.pane, lambda: self.is_typing)
        self.availability = ActionAvailability(self.selection, self.pane, self.seen, self.answerer)
        self.focus = terminal_focus.TerminalFocusController(self.screen, self.selection, layout, self.seen, ignore)
        self.router = KeyRouter(self.screen, self.focus, layout)

    def _show_selection(self):
        self.selection.remember_entry_under_cursor()

    def refresh(self):
        self.selection.show_entries_matching_filter()
        self._show_selection()

    def entry(self, name):
        """Return the entry of the agent in this terminal, or with this address, on any machine."""
        entries = self.state.dashboard.all_agents.entries.values()
        return next(line for line in entries if name in {line.agent.address, line.agent.row and line.agent.row.id})

    def select(self, name):
        self.selection.select_entry(self.entry(name).identity)

    @property
    def selected(self):
        return self.selection.selected_entry.agent.row.id

    @property
    def message(self):
        return self.state.dashboard.last_outcome.message if self.state.dashboard.last_outcome else ""


def tasks(*names):
    return Night([(name, f"Fix the {name}", "+ Done.", "") for name in names])


def sent(window, kind):
    return window.scene.commands_of_type(kind)


def draw(kind, *args):
    """Return the text of a one-line widget, without a running app."""

    class Unmounted(kind):
        size = Size(200, 1)
        drawn = ""
        app = SimpleNamespace(size=size)

        def set_content(self, content):
            self.drawn = content.plain

        def set_buttons(self, parts, **_):
            self.drawn = "".join(content.plain for content, _ in parts)

    widget = Unmounted(*args)
    widget.update_text()
    return widget.drawn if widget.display else ""
