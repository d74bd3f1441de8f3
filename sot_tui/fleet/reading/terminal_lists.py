"""The form of a terminal in the reply to `tui.rows`: a list of its fields, in their order, without their keys."""

from __future__ import annotations

from sot_tui.agents.report import StatusReport, status_report_from_json
from sot_tui.agents.sessions.session import Session
from sot_tui.base.json_values import decode_stored_or_none, list_json_fields
from sot_tui.base.light_typing import TYPE_CHECKING
from sot_tui.fleet.values.terminals import RowSnapshot

if TYPE_CHECKING:
    from typing import Any


def encode_terminal_as_list(row: RowSnapshot) -> list[object]:
    # A report is left as the tuple that it is, so that it becomes a list too.
    pairs = zip(list_json_fields(RowSnapshot), row, strict=True)
    return [value if isinstance(value, StatusReport) else field.encode(value) for field, value in pairs]


def decode_terminal_from_list(payload: Any) -> RowSnapshot:
    # A newer daemon may append fields that this release does not know.
    row = RowSnapshot(*payload[: len(RowSnapshot._fields)])
    return row._replace(
        since=row.since or None,
        interrupted_at=row.interrupted_at or None,
        started_at=row.started_at or None,
        report=status_report_from_json(row.report),
        screen_report=status_report_from_json(row.screen_report),
        last_session=decode_stored_or_none(Session, row.last_session),
    )
