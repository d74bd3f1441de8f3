"""The main screen's body: divides the window between the list and the pane that shows the selected agent."""

import re

from textual.content import Content

from sot_tui.engine.client import RefreshGitStatus
from sot_tui.fleet.identity_cache import cache_last_result
from sot_tui.fleet.overview import AgentListEntry, AgentListSection, AgentListSnapshot
from sot_tui.fleet.user_marks import SCREEN
from sot_tui.fleet.values.registry import RegistryReadStatus
from sot_tui.fleet.values.states import State
from sot_tui.screens import show
from sot_tui.screens.answers.questions import find_reported_question
from sot_tui.screens.list import layout, wording
from sot_tui.screens.list.empty_list import format_empty_list_text
from sot_tui.screens.reviews import status_text
lazy from sot_tui.screens.base_screen import BaseScreen
lazy from sot_tui.screens.list.selection import AgentSelection
lazy from sot_tui.screens.prompts.bar import PromptBoxWithQueueSummary
lazy from sot_tui.screens.terminals.pane import AgentPane

_KINDS = ("beside", "below", "alone", "whole")
_DIVIDER_STEP = 4
_LIST_WIDTH = "list_width"
"""The name under which the divider's place is saved."""


@cache_last_result
def _count_waiting_lines(agents: AgentListSnapshot) -> int:
    lines = (line for line in agents.entries.values() if not line.agent.is_user)
    return sum(line.sort_key.section <= AgentListSection.ACCEPTED for line in lines)


@cache_last_result
def _count_sections(agents: AgentListSnapshot) -> int:
    return len({line.sort_key.section for line in agents.entries.values()})


class AgentListScreenLayout:
    """Arranges the main screen: the agent list, the selected agent's pane, and the prompt bar below that pane."""

    def __init__(
        self,
        screen: BaseScreen[None],
        selection: AgentSelection,
        pane: AgentPane,
        prompt_bar: PromptBoxWithQueueSummary,
    ) -> None:
        self._screen = screen
        self._machine_state = screen.machine_state
        self._selection = selection
        self.pane = pane
        self.prompt_bar = prompt_bar
        self.full_screen = False
        self.is_typing = False
        """Whether the keys are meant for the terminal in the pane."""
        self._selected_folder = ("", "")

    def compose(self) -> show.NonPaintingContainer:
        """Build the main screen's widgets.

        Their CSS classes are set up front, because a later change restyles them all.
        """
        shape = self.list_and_pane_layout
        self.pane.set_class(shape.kind == "beside", "beside", update=False)
        side = show.NonPaintingContainer(self.pane, self.prompt_bar, id="side")
        return show.NonPaintingContainer(self._selection.lines, side, id="cockpit", classes=shape.kind)

    @property
    def list_and_pane_layout(self) -> layout.ListAndPaneLayout:
        """The current division of the window between list and pane."""
        is_narrow = self._screen.app.size.width < layout.BESIDE_FROM
        if self.full_screen or (self.pane.is_entered and is_narrow):
            return layout.ListAndPaneLayout("whole")
        return self._choose_split()

    def _choose_split(self) -> layout.ListAndPaneLayout:
        agents = self._machine_state.dashboard.all_agents
        line = self._selection.selected_entry
        size = self._screen.app.size
        # Seen or not, a task that waits counts, so that looking does not move the divider. A question needs the space.
        is_asking = line is not None and line.state is State.BLOCKED
        needs = 0 if is_asking else _count_waiting_lines(agents)
        shape = layout.choose_window_split(
            *size, len(agents.entries), needs, _count_sections(agents), list_width=self._chosen_list_width
        )
        if line and is_asking and shape.is_short:
            other_rows = layout.BAR_ROWS + self._count_filter_rows()
            if line.agent.queue.prompts:
                other_rows += 1
            shape = shape.with_room_for_edit(self._count_rows_of_edit(line, size.width - 1), size.height - other_rows)
        return shape.with_room_for_prompt_box() if self.prompt_bar.draft_being_edited else shape

    def _count_rows_of_edit(self, line: AgentListEntry, width: int) -> int:
        """Return the height of the edit or plan that an agent asks for, or 0 if it asks something else."""
        question = find_reported_question(line.agent, self._machine_state.dashboard.get_machine(line).now())
        if question is None or question.request.body_format not in {"diff", "markdown"}:
            return 0
        return self.pane.request_view.count_rows_needed_for_question(question, width)

    def get_new_terminal_size(self) -> tuple[int, int]:
        """Return the (columns, rows) that a terminal has in the pane."""
        size = self._screen.app.size
        return layout.choose_window_split(*size, list_width=self._chosen_list_width).get_terminal_size(*size)

    @property
    def _chosen_list_width(self) -> int | None:
        saved = self._machine_state.dashboard.marks.get_saved_preference(_LIST_WIDTH)
        return int(saved) if re.fullmatch(r"[0-9]{1,5}", saved) else None

    def move_divider_to(self, column: int) -> None:
        """Give the list this width, as far as the window allows, and remember it."""
        shape = self.list_and_pane_layout
        width = layout.choose_list_width(self._screen.app.size.width, column)
        if shape.kind == "beside" and width != shape.list_cells:
            self._machine_state.dashboard.store_marks(SCREEN, {_LIST_WIDTH: str(width)})

    def action_divider_left(self) -> None:
        self._step_divider(-_DIVIDER_STEP)

    def action_divider_right(self) -> None:
        self._step_divider(_DIVIDER_STEP)

    def _step_divider(self, cells: int) -> None:
        before = self.list_and_pane_layout
        self.move_divider_to(before.list_cells + cells)
        if before.kind != "beside":
            self._machine_state.show_error(
                f"There is a divider only while the list is beside the pane, from {layout.BESIDE_FROM} columns"
            )
        elif self.list_and_pane_layout == before:
            self._machine_state.show_error("The divider goes no further")

    def _count_filter_rows(self) -> int:
        return 1 if self._selection.filter.display else 0

    def _refresh_git_status_of_selected_agent(self, line: AgentListEntry | None) -> None:
        """When the selection moves to an agent in another folder, ask the engine to refresh that folder's git status.

        Does nothing if the engine on that agent's machine does not track git.
        """
        machine = self._machine_state.dashboard.get_machine(line)
        folder = status_text.find_agent_folder(line) if machine.fleet.git else ""
        previous = self._selected_folder
        self._selected_folder = (machine.name, folder)
        if folder and previous != self._selected_folder:
            self._screen.start_worker(lambda: machine.client.run_command(RefreshGitStatus(folder)))

    def apply_layout_and_show_agent(self) -> None:
        """Size the agent list and the pane beside it, and show the selected agent in that pane."""
        machine_state = self._machine_state
        pane = self.pane
        lines = self._selection.lines
        line = self._selection.remember_entry_under_cursor()
        shape = self.list_and_pane_layout
        self._refresh_git_status_of_selected_agent(line)
        # Without an agent to show, the pane explains why. An empty list shrinks to one row to make room for that.
        placeholder = Content("")
        if machine_state.dashboard.has_no_agents and machine_state.fleet.registry.status is RegistryReadStatus.NOT_YET:
            line = None
        elif machine_state.dashboard.has_no_agents:
            line = None
            placeholder = format_empty_list_text(machine_state)
            shape = layout.ListAndPaneLayout("below", 1)
            if machine_state.dashboard.setup_hints:
                placeholder += f"\n\n{machine_state.dashboard.setup_hint_text}."
        elif line is None:
            placeholder = wording.format_no_filter_matches_text()
            shape = layout.ListAndPaneLayout("below", 1) if shape.kind == "alone" else shape
        if shape.panel and pane.would_show_result(line):  # a result lists the files itself
            shape = shape.replace(panel=False)
        classes = {kind: kind == shape.kind for kind in _KINDS}
        self._screen.get_cached_child("cockpit", show.NonPaintingContainer).update_classes(classes)
        pane.set_class(shape.kind == "beside", "beside")
        pane.show_bottom_panel(is_shown=shape.panel)
        lines.display = shape.kind != "whole"
        pane.display = shape.kind != "alone"
        lines.styles.width = shape.list_cells if shape.kind == "beside" else "1fr"
        lines.styles.height = shape.list_cells if shape.kind == "below" else "1fr"
        pane.show_agent(line, placeholder, watched=self._screen.is_current and pane.display)
        pane.fit_terminal(shape.get_terminal_size(*self._screen.app.size))
        self.prompt_bar.show_agent_prompt_queue(None if pane.is_entered else line)
