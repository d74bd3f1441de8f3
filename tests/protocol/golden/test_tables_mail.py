"""The golden tables about mail, row by row through the functions: the hash of a line, and the unread count."""

import base64
from typing import Any

import pytest

from sot_tui.comm import cursor, frames
from tests.protocol.golden.tables import rows

HANDLE = "alpha-boxx"


def _bytes(row: dict[str, Any]) -> bytes:
    if "base64" in row:
        return base64.b64decode(row["base64"])
    return "".join(line + "\n" for line in row["lines"]).encode()


@pytest.mark.parametrize("row", rows("line-hash"), ids=lambda row: row["hash"])
def test_line_hash_matches_each_golden_row(row: dict[str, Any]) -> None:
    line = base64.b64decode(row["base64"]) if "base64" in row else row["line"].encode()
    assert cursor.compute_line_checksum(line) == row["hash"]


@pytest.mark.parametrize("row", rows("unread"), ids=lambda row: row["what"])
def test_unread_count_matches_each_golden_row(row: dict[str, Any]) -> None:
    inbox = _bytes(row)
    at = cursor.compute_read_position((row["cursor"] or "").encode(), inbox)
    lines = inbox.split(b"\n")[:-1]
    assert len(lines) == row["total"]
    unread = sum(frames.is_message_addressed_to(line, HANDLE) for line in lines[at.lines :])
    # A line that is not strict JSON may be counted by one client and not by another: the contract allows both.
    assert unread == row["unread"] or (not row.get("strict_json", True) and unread == 0)
