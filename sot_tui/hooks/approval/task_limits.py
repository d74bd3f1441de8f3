"""What a planned task may do without a question: list, set its status, and write to the user and to its own list."""

from collections.abc import Mapping

from sot_tui.base.errors import RefusedError
from sot_tui.hooks.approval import addressees, denied_files
lazy from sot_tui.agents.talk.tool_calls import ToolCall
lazy from sot_tui.comm.home import CommHome
lazy from sot_tui.fleet.planned.siblings import TaskInList


def check_call(home: CommHome, environ: Mapping[str, str], task: TaskInList, call: ToolCall) -> None:
    """Raises SotError unless the task may make the call."""
    if call.verb in {"list", "status"}:
        return
    if not call.is_message:
        raise RefusedError("a planned task may call only poll, list, status, send, ask and answer")
    sibling_rows = {sibling.row for sibling in task.siblings}
    fleet = addressees.wait_for_fleet(home, environ)
    for address in addressees.find_addresses_written_to(home, environ, call):
        recipient = addressees.find_recipient(fleet, address)
        if not (recipient.row and recipient.row.id in sibling_rows):
            raise RefusedError("a planned task may write only to @operator and to the tasks of its list")
        denied_files.check_message(home, environ, addressees.find_caller(fleet, environ), recipient, call.whole_text)
