"""Shows in the tab of the user's terminal whether an agent needs the user.

The tab's title carries the counts of agents and messages. A program status report (OSC 7501) carries the state.
Terminals that do not support the report ignore it, so it is sent without checking for support.
"""

import base64
from collections.abc import Callable, Mapping

from sot_tui.agents import report
from sot_tui.base.records import Record
from sot_tui.base.text import sanitize_line
from sot_tui.fleet import overview
from sot_tui.fleet.status.attention import AttentionReason
from sot_tui.fleet.values.registry import RegistryReadStatus
from sot_tui.screens.alerts import MAX_NOTIFICATION_CHARS, wrap_escape_for_tmux_passthrough
from sot_tui.screens.machines.outage import describe_machines_with_stale_data
lazy from sot_tui.screens.window_state import MachineState

_PUSH_TITLES = "\x1b[22;0t"
_POP_TITLES = "\x1b[23;0t"


class TabStatusReport(Record):
    """A status for the terminal to show on its tab, sent with the escape sequence OSC 7501."""

    state: str
    message: str = ""


NO_STATUS = TabStatusReport("clear")


class TabTitleAndStatus(Record):
    """The title and status to show on the terminal's tab."""

    title: str = ""
    status: TabStatusReport = NO_STATUS


def build_terminal_tab_title_and_status(machine_state: MachineState) -> TabTitleAndStatus:
    """Return the title and status for the terminal's tab, summarizing the agents and messages of all machines."""
    dashboard = machine_state.dashboard
    agents = dashboard.all_agents
    fleet = dashboard.machines.get(dashboard.only_machine, machine_state).fleet
    unseen_machines = describe_machines_with_stale_data(machine_state.dashboard)
    messages = sum(machine.unopened_message_count for machine in dashboard.machines.values())
    sees_all_agents = (
        not unseen_machines
        and fleet.registry.status not in {RegistryReadStatus.NOT_YET, RegistryReadStatus.UNREADABLE}
        and not dashboard.is_loading_machines
    )
    return TabTitleAndStatus(
        sanitize_line(overview.format_window_title(fleet, agents, unseen_machines, messages)),
        choose_status_for_terminal_tab(agents, sees_all_agents=sees_all_agents),
    )


def choose_status_for_terminal_tab(agents: overview.AgentListSnapshot, *, sees_all_agents: bool) -> TabStatusReport:
    """Return the status to show on the terminal's tab, which is that of the most urgent agent.

    `idle` is reported only if `sees_all_agents` is set. While an agent needs the user, the message leaves out ages and
    the number of working agents: they keep changing, and a terminal may notify the user of every change.
    """
    first = next(iter(agents.entries.values()), None)  # the list is sorted by urgency
    if first is not None and first.why is not None:
        message = overview.describe_why_user_is_needed(first.why)
        if first.why is not AttentionReason.MAIL:
            message = f"{overview.format_waiting_agent_count(agents.needs)} · {first.label.name_and_title}: {message}"
        if first.why is AttentionReason.BLOCKED:
            state = report.BLOCKED
        elif first.why in overview.STOPPED_REASONS:
            state = report.ERROR
        else:
            state = report.DONE
        return TabStatusReport(state, sanitize_line(message, MAX_NOTIFICATION_CHARS))
    busy = overview.count_busy_agents(agents)
    if busy:
        return TabStatusReport(report.WORKING, ", ".join(busy))
    return TabStatusReport(report.IDLE, overview.format_waiting_agent_count(0)) if sees_all_agents else NO_STATUS


def encode_title(title: str) -> str:
    """Return the escape sequences that set the tab's title (OSC 1, for iTerm2 and Terminal.app) and the window's."""
    return f"\x1b]1;{title}\x07\x1b]2;{title}\x07"


def _encode_status(status: TabStatusReport) -> str:
    message = f":msg={base64.b64encode(status.message.encode()).decode()}" if status.message else ""
    return f"\x1b]7501;state={status.state}:app={report.DASHBOARD_APP}{message}\x1b\\"


class TerminalTabUpdater:
    """Shows the dashboard's title and status on the tab of the user's terminal, and keeps them up to date.

    Both are removed while the dashboard is suspended and another program uses the terminal.
    """

    def __init__(self, write: Callable[[str], None], environ: Mapping[str, str]) -> None:
        self._write = write
        self._environ = environ
        self._wanted = TabTitleAndStatus()
        self._has_sent_status = False
        self._sent: TabTitleAndStatus | None = None
        """None while the dashboard does not have the terminal."""

    def set_title_and_status(self, content: TabTitleAndStatus) -> None:
        """Update the terminal tab's title and status, sending only what has changed.

        While the dashboard is suspended, nothing is sent until `take_over_title_and_status` is called.
        """
        self._wanted = content
        if self._sent is None:
            return
        if content.title != self._sent.title:
            self._write(encode_title(content.title))
        if content.status != self._sent.status:
            self._send_status(content.status)
        self._sent = content

    def take_over_title_and_status(self) -> None:
        """Save the terminal tab's current title for later, and replace it with the dashboard's title and status."""
        if self._sent is None:
            self._write(_PUSH_TITLES)
            self._sent = TabTitleAndStatus()
            self.set_title_and_status(self._wanted)

    def restore_original_title_and_status(self) -> None:
        """Clear the status and restore the saved title. A terminal that cannot restore it shows an empty one."""
        sent = self._sent
        self._sent = None
        if sent is not None:
            if sent.status != NO_STATUS:
                self._send_status(NO_STATUS)
            self._write(encode_title("") + _POP_TITLES)

    def resend_status_in_tmux(self) -> None:
        """Inside tmux, send the tab's status escape sequence again.

        tmux drops the sequence while the pane is hidden, detached or about to be redrawn, so it may have been lost.
        """
        if self._sent is not None and self._has_sent_status and self._environ.get("TMUX"):
            self._send_status(self._sent.status)

    def _send_status(self, status: TabStatusReport) -> None:
        self._has_sent_status = True
        self._write(wrap_escape_for_tmux_passthrough(_encode_status(status), self._environ))
