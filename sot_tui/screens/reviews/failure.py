"""The end of a failed check's output, for the task's page. The user reads it before sending the failure back."""

from sot_tui.engine.client import CheckOutput, ReadCheckOutput
from sot_tui.git.checks.results import CheckState, WorkCheck
from sot_tui.screens import show
from sot_tui.screens.actions import key_label_for
from sot_tui.screens.results.page import PagePart
lazy from sot_tui.fleet.overview import AgentListEntry
lazy from sot_tui.screens.window_state import MachineState

_SHOWN_LINES = 20


def _find_failed_check(line: AgentListEntry) -> WorkCheck | None:
    check = line.check
    return check if check and check.state is CheckState.FAILED else None


class FailureOutput:
    """Reads the output of one task's failed check, and again after each later failure."""

    def __init__(self) -> None:
        self._requested_for: WorkCheck | None = None
        self._read_for: WorkCheck | None = None
        self._output = CheckOutput()

    def start_reading(self, line: AgentListEntry) -> bool:
        """Return whether the caller should call `read`."""
        check = _find_failed_check(line)
        is_new = check is not None and check != self._requested_for
        self._requested_for = check
        return is_new

    async def read(self, machine: MachineState, line: AgentListEntry) -> None:
        self._output = await machine.client.run_command(ReadCheckOutput(line.agent.id))
        self._read_for = line.check

    def describe(self, line: AgentListEntry) -> PagePart:
        check = _find_failed_check(line)
        if check is None or check != self._read_for:
            return PagePart("", "")
        output = self._output
        if output.error:
            return PagePart("Output", f"It could not be read: {output.error}", "second")
        rows = [f"$ {output.command}"] if output.command else []
        if len(output.lines) > _SHOWN_LINES:
            rows.append(f"{show.ELLIPSIS} {key_label_for('feedback')} in the list shows the earlier lines")
        return PagePart("Output", "\n".join((*rows, *output.lines[-_SHOWN_LINES:])), "second")
