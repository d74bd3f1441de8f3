"""`sot-tui list` for a person at a terminal: the dashboard's lines, each after the name that commands take."""

from collections.abc import Sequence
from itertools import groupby

from sot_tui.base.errors import ExitCode
from sot_tui.base.json_values import JsonDecodingError
from sot_tui.base.program import shell_quote
from sot_tui.cli.commands.machines.survey import MultiMachineQuery
from sot_tui.cli.printing import output
from sot_tui.cli.printing.snapshot import SnapshotClient, open_dashboard_state
from sot_tui.cli.shared import fleet_snapshot, work_status
from sot_tui.cli.shared.console import write_stdout
from sot_tui.cli.shared.engine_start import start_service_in_fresh_home
from sot_tui.client.machines.status import MachineUnreachable
from sot_tui.comm.home import get_current_comm_home
from sot_tui.engine.machines.decoding import restrict_remote_fleet
from sot_tui.fleet.reading.fleet_deltas import apply_fleet_delta
from sot_tui.fleet.status.attention import AttentionReason
from sot_tui.fleet.values.fleet import Fleet
from sot_tui.screens import show
from sot_tui.screens.list import entry_rows, titles
from sot_tui.screens.list.accepted import has_nothing_to_merge, is_accepted
from sot_tui.screens.list.arranging import AgentListRow, ListRowKind, name_section
from sot_tui.screens.list.entry_text import collect_entry_text, has_size
from sot_tui.screens.list.rows.parts import EntryAppearance
from sot_tui.screens.widgets.lines import StyledTextSpan
lazy from sot_tui.client.machines.daemon_connection import RemoteDaemonConnection
lazy from sot_tui.client.machines.stored import RemoteMachine
lazy from sot_tui.fleet.overview import AgentListEntry
lazy from sot_tui.screens.window_state import DashboardState

Row = tuple[StyledTextSpan, ...]

_MAX_WIDTH = 160
_NO_AGENTS = "No agents yet. Start one with `sot-tui spawn`, or a list of tasks with `sot-tui plan FILE`.\n"


def print_agent_list(on: RemoteMachine | None = None, *, local_only: bool = False) -> int:
    """Print the agents of all machines, or only those of `on`. Exits with 1 if the registry cannot be read."""
    home = get_current_comm_home()
    others = MultiMachineQuery(home, _fetch_fleet, on, local_only=local_only)
    fleet: Fleet | None = Fleet()
    if not on:
        start_service_in_fresh_home(home)
        fleet = fleet_snapshot.read_all_agent_states(home)
    if fleet is None:
        return ExitCode.FAILED
    dashboard = open_dashboard_state(home, work_status.with_git_statuses(fleet))
    for reply in others.collect_replies():
        if not reply.error:
            dashboard.add_machine(reply.machine.name, SnapshotClient(home, reply.payload["fleet"]))
    lines = [line for line in dashboard.all_agents.entries.values() if line.why or not line.agent.is_user]
    if lines:
        output.print_rows([*_lay_out(dashboard, lines), *_suggest_next_command(lines)])
    elif not any(reply.error for reply in others.collect_replies()) and not fleet.are_terminals_unknown:
        write_stdout(_NO_AGENTS)
    others.print_missing_machine_notes()
    return ExitCode.OK


def _fetch_fleet(session: RemoteDaemonConnection) -> dict[str, Fleet]:
    try:
        return {
            "fleet": restrict_remote_fleet(Fleet(), apply_fleet_delta(Fleet(), session.fetch_document("tui.state")))
        }
    except (JsonDecodingError, ValueError) as error:
        raise MachineUnreachable(f"what it sent is not understood: {error}") from error


def _lay_out(dashboard: DashboardState, lines: Sequence[AgentListEntry]) -> list[Row]:
    width = min(output.measure_terminal().columns, _MAX_WIDTH)
    by_identity = {line.identity: line for line in lines}
    places = {line.identity: line.sort_key for line in lines}
    ordered = [by_identity[key] for key in titles.put_followers_below(list(by_identity), by_identity, places)]
    line_titles = titles.build_titles(
        [(line.sort_key.section, line) for line in ordered], {}, titles.name_vendors(lines)
    )
    # A name is never cut, since it is there to be typed. One that is too long for the column gets a row of its own.
    name_cells = max((cells for cells in map(_measure_name, lines) if cells <= width // 3), default=0)
    columns = entry_rows.choose_columns(line_titles.values(), width - name_cells, has_sizes=any(map(has_size, lines)))
    rows: list[Row] = []
    for section, members in groupby(ordered, lambda line: line.sort_key.section):
        heading = f"{name_section(section)} "
        rows.append((StyledTextSpan(heading, "strong"), StyledTextSpan("─" * (width - len(heading) - 1), "dim")))
        for line in members:
            text = collect_entry_text(dashboard.get_machine(line), line)
            rows += _lay_out_entry(EntryAppearance(line, text, line_titles[line.identity], columns), name_cells)
    return rows


def _measure_name(line: AgentListEntry) -> int:
    return show.cell_width(show.sanitize(line.name)) + 1


def _lay_out_entry(entry: EntryAppearance, name_cells: int) -> list[Row]:
    name = f" {show.sanitize(entry.line.name)}"
    rows: list[Row] = []
    if _measure_name(entry.line) > name_cells:
        rows.append((StyledTextSpan(name),))
        name = ""
    height = entry_rows.count_rows_needed_for_entry(entry)
    for part in range(height):
        spans = entry_rows.render_entry_row(entry, AgentListRow(ListRowKind.LINE, rows=height, part=part))
        rows.append((StyledTextSpan(show.fit_to_width("" if part else name, name_cells)), *spans))
    return rows


def _suggest_next_command(lines: Sequence[AgentListEntry]) -> list[Row]:
    """Return the command for the first line on which it is the user's move, or else the one that lands their work."""
    command = next(filter(None, map(_choose_command, lines)), "")
    accepted = [line for line in lines if is_accepted(line) and not has_nothing_to_merge(line)]
    if accepted and not command:
        # One merge is about one project.
        names = (shell_quote(line.name) for line in accepted if line.project == accepted[0].project)
        command = f"merge {' '.join(names)}"
    return [(), (StyledTextSpan(f"Next: sot-tui {command}", "dim"),)] if command else []


def _choose_command(line: AgentListEntry) -> str:
    name = shell_quote(line.name)
    if line.why is AttentionReason.PROPOSAL:
        return f"plan @{name}"
    if line.why is AttentionReason.BLOCKED:
        return "needs"
    return f"show {name}" if line.awaits_decision or line.why is AttentionReason.DONE else ""
