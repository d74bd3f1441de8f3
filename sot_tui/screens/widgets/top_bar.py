"""The bar at the top of every screen: agents that need the user, unread messages, drafts and plan usage."""

from collections import Counter, defaultdict
from collections.abc import Callable, Sequence
from itertools import takewhile

from textual.content import Content

from sot_tui.base.paths import WORKTREE_BRANCH_PREFIX
from sot_tui.base.plurals import pluralize
from sot_tui.fleet import overview, usage
from sot_tui.fleet.identity_cache import cache_last_result
from sot_tui.fleet.overview import AgentListSection
from sot_tui.fleet.status.attention import AttentionReason
from sot_tui.fleet.status.signs import choose_sign
from sot_tui.fleet.values.registry import RegistryReadStatus
from sot_tui.fleet.values.states import State
from sot_tui.screens import show
from sot_tui.screens.actions import key_label_for
from sot_tui.screens.machines import outage
from sot_tui.screens.reviews.status_text import find_git_status, would_merge_only_commit
from sot_tui.screens.terminals import reserved_keys
lazy from sot_tui.fleet.values.fleet import Fleet
lazy from sot_tui.screens.mail.drafts import Draft
lazy from sot_tui.screens.window_state import DashboardState, MachineState

_PART_MARGIN = 3
"""The cells that each part takes besides its text: a space on each side, and the gap to the next."""
_NARROW_BELOW = 60
_NEED_WORDS = {State.BLOCKED: "ask", State.ERROR: "failed", State.DONE: "finished"}
"""The needs are counted by their signs. Those with any other sign count as "stopped"."""


def _name_need(entry: overview.AgentListEntry) -> str:
    if entry.why is AttentionReason.FEEDBACK:
        return "with feedback"
    if entry.why is AttentionReason.DEAF:
        return "offline"
    if entry.why is AttentionReason.UNTOLD:
        return "not reached"
    if entry.is_stuck_retrying:
        return "retrying"
    return _NEED_WORDS.get(choose_sign(entry).state, "stopped")


def _format_needs(needs: Sequence[overview.AgentListEntry], width: int) -> str:
    """Return a text such as "1 asks, 2 finished"."""
    counts = Counter(map(_name_need, needs))
    parts = ["1 asks" if (count, word) == (1, "ask") else f"{count} {word}" for word, count in counts.items()]
    if len(parts) > 1 and len(", ".join(parts)) > width:
        parts[1:] = [f"{sum(list(counts.values())[1:])} more"]
    return ", ".join(parts)


def _format_counts(agents: overview.AgentListSnapshot, width: int) -> list[tuple[str, str, str]]:
    """Return the text, style and click action of the count of each section in which it is the user's move."""
    sections = defaultdict(list)
    for entry in takewhile(lambda entry: entry.sort_key.section <= AgentListSection.ACCEPTED, agents.entries.values()):
        if entry.why is not AttentionReason.MAIL:
            sections[entry.sort_key.section].append(entry)
    needs = sections.pop(AgentListSection.NEEDS, [])
    counts = []
    if needs:
        # Beside other sections' counts, the needs are one number too. Alone, they are counted by kind.
        text = overview.format_waiting_agent_count(len(needs)) if sections else _format_needs(needs, width)
        is_only_finished_work = all(_name_need(entry) == "finished" for entry in needs)
        style = "b $state-blocked" if is_only_finished_work else "b reverse $state-blocked"
        counts.append((text, style, "app.show('needs')"))
    for section, entries in sections.items():
        style = "b $state-blocked" if any(entry.why for entry in entries) else "b"
        counts.append((f"{len(entries)} {section.label}", style, f"app.show('{section.name.lower()}')"))
    if offered := _count_offered(agents):
        counts.append((f"{offered} to fetch", "b", "app.show('landing')"))
    return counts


@cache_last_result
def _count_offered(agents: overview.AgentListSnapshot) -> int:
    return sum(
        entry.is_offered and entry.sort_key.section is AgentListSection.LANDING for entry in agents.entries.values()
    )


def _has_needs_section(agents: overview.AgentListSnapshot) -> bool:
    first = next(iter(agents.entries.values()), None)
    return first is not None and first.sort_key.section is AgentListSection.NEEDS


@cache_last_result
def _list_lines_of_only_project(agents: overview.AgentListSnapshot) -> list[overview.AgentListEntry]:
    """Return the agents' lines, or none if the list has several projects."""
    lines = [line for line in agents.entries.values() if not line.agent.is_user]
    if any(line.project != lines[0].project for line in lines):
        return []
    return lines


def _name_project_and_branch(dashboard: DashboardState) -> str:
    """Return a text such as "shop · main". It is empty for several projects."""
    lines = _list_lines_of_only_project(dashboard.all_agents)
    if not lines:
        return ""
    fleet = dashboard.get_machine(lines[0]).fleet
    branches = set()
    for line in lines:
        git = find_git_status(fleet, line)
        if git and not (line.follows or line.agent.planned_task or git.base.startswith(WORKTREE_BRANCH_PREFIX)):
            branches.add(git.branch if would_merge_only_commit(git) else git.base)
    branches.discard("")
    name = lines[0].project.name
    if not branches and all(line.title == name for line in lines):
        return ""  # the list says no less
    return show.sanitize(f"{name} · {branches.pop()}" if len(branches) == 1 else name)


class TopBar(show.ClickableButtonLine):
    """The bar at the top of every screen, with counts of waiting agents, unread messages and drafts.

    `has_list` is a callback that returns whether the agent list has focus. The list shows the key for the next waiting
    agent itself, so the bar then leaves that hint out. So it does while `leads_to_every_need` is true.
    """

    DEFAULT_CSS = "TopBar { dock: top; height: 1; background: $panel; text-wrap: nowrap; text-overflow: clip; }"

    def __init__(
        self,
        machine_state: MachineState,
        has_list: Callable[[], bool],
        leads_to_every_need: Callable[[], bool] = lambda: False,
    ) -> None:
        super().__init__(id="top")
        self._machine_state = machine_state
        self._has_list = has_list
        self._leads_to_every_need = leads_to_every_need

    def on_mount(self) -> None:
        self.update_text()

    on_resize = on_mount

    def update_text(self) -> None:
        """Rebuild the bar from its parts, each a text, a style and a click action.

        Counts and problems are always included. The project's name, the number of working agents and the plan usage
        appear only if there is room left.
        """
        machine_state = self._machine_state.dashboard.local
        fleet = machine_state.fleet
        parts = self._list_counts_and_problems(machine_state, fleet)
        free_width = self.size.width - sum(show.cell_width(text) + _PART_MARGIN for text, _, _ in parts) - 2
        project = _name_project_and_branch(machine_state.dashboard)
        if project and show.cell_width(project) + _PART_MARGIN <= free_width * 2 // 3:
            parts.insert(0, (project, "$second", ""))
            free_width -= show.cell_width(project) + _PART_MARGIN
        for working_text in overview.count_busy_agents(machine_state.dashboard.all_agents):
            if len(working_text) + _PART_MARGIN > free_width // 2:
                break
            parts.append((working_text, "$second", "app.show('working')"))
            free_width -= len(working_text) + _PART_MARGIN
        # Take the first wording of the usage that fits, and align it to the right.
        choices, is_high = usage.format_top_bar_usage(fleet, machine_state.now())
        usage_text = next((text for text in map(show.sanitize, choices) if show.cell_width(text) <= free_width), "")
        if usage_text:
            padding = " " * (free_width - show.cell_width(usage_text))
            parts.append((padding + usage_text, "b" if is_high else "$faint", ""))
        self.set_buttons([(Content.styled(f" {text} ", style), action) for text, style, action in parts], gap=1)

    def _list_counts_and_problems(self, machine_state: MachineState, fleet: Fleet) -> list[tuple[str, str, str]]:
        """Return the parts that the bar shows at any width."""
        dashboard = machine_state.dashboard
        needs = dashboard.all_agents.needs
        unsent = dashboard.drafts.list_unsent()
        mail = sum(machine.unopened_message_count for machine in dashboard.machines.values())
        counts = _format_counts(dashboard.all_agents, self.app.size.width // 2)
        parts = [*counts]
        # The user's own messages are listed among the needs, but have a count of their own.
        if not counts and not _has_needs_section(dashboard.all_agents):
            parts.append((outage.format_no_waiting_agents_text(machine_state), "$faint", "app.show('needs')"))
        # The bar must not say that nobody waits while agents are still being read, or cannot be read.
        is_reading_machines = dashboard.is_loading_machines and not counts
        if fleet.registry.status is RegistryReadStatus.NOT_YET or is_reading_machines:
            parts = [] if machine_state.outage else [("Loading …", "$faint", "")]
        elif fleet.registry.status is RegistryReadStatus.UNREADABLE:
            parts = [*counts, ("Address book unreadable", "b $error", "")]
        problems = outage.describe_machines_with_stale_data(machine_state.dashboard)
        if problems:
            text = ", ".join(problems)
            if len(problems) > 1 and show.cell_width(text) > self.size.width // 2:
                text = f"{problems[0]}, and {len(problems) - 1} more"
            parts.append((show.sanitize(text), "b $error", "app.show('machines')"))
        if needs and dashboard.keys.next_need_key and not (self._has_list() or self._leads_to_every_need()):
            label = "go" if self.size.width < _NARROW_BELOW else "next agent"
            key = reserved_keys.format_key(dashboard.keys.next_waiting_agent_keys[0])
            parts.append((f"{key} {label}", "$state-blocked", "app.next_waiting"))
        if mail:
            parts.append((pluralize(mail, "message"), "b", "app.show('messages')"))
        if unsent:
            parts.append(self._format_unsent(unsent))
        if dashboard.machines_not_shown:
            text = f"agents on {', '.join(dashboard.machines_not_shown)} not shown ({key_label_for('machines')})"
            parts.append((show.sanitize(text), "$second", "app.show('machines')"))
        if not fleet.is_host and not machine_state.outage:
            parts.append(("Read-only", "$second", ""))
        return parts

    def _format_unsent(self, unsent: Sequence[Draft]) -> tuple[str, str, str]:
        """Return the text, style and click action of the count of drafts."""
        if not any(draft.send_error for draft in unsent):
            return pluralize(len(unsent), "draft"), "$second", "app.show('unsent')"
        text = f"{len(unsent)} not sent"
        if self._has_list():  # elsewhere the key may be typed as text
            text += f" ({key_label_for('drafts')})"
        return text, "b $error", "app.show('unsent')"
