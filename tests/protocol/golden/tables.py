"""Loads the golden tables for unit tests. `rows("live")` returns the rows of `*-table-live.json`, in order."""

import json
from pathlib import Path
from typing import Any

CASES = Path(__file__).parents[2] / "data" / "golden" / "client"
"""The folder of the golden cases, which has one file for each."""


def rows(name: str) -> list[dict[str, Any]]:
    """Return one table's rows. The `description` in its file names the columns."""
    (path,) = CASES.glob(f"*-table-{name}.json")
    table_rows: list[dict[str, Any]] = json.loads(path.read_text(encoding="utf-8"))["rows"]
    return table_rows
