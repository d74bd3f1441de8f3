"""Logs of Claude Code 2.1.361 and Codex 0.183.0, each with one prompt and one tool call.

They were recorded against a stand-in API, without the records and fields that say nothing about the call. The project
has the files `.env` and `secrets/prod.yaml`, and the refused agents may read neither.
"""

import json
from pathlib import Path

RECORDED = Path(__file__).parents[1] / "data/tool-calls/recorded.json"


def write_logs(case: str, account: Path, project: Path) -> Path:
    """Write the logs of a case such as `codex: fork`, and return that of its main conversation."""
    logs = json.loads(RECORDED.read_text())[case]
    for name, records in logs.items():
        (account / name).parent.mkdir(parents=True, exist_ok=True)
        lines = "".join(json.dumps(record, separators=(",", ":")) + "\n" for record in records)
        (account / name).write_text(lines.replace("FOLDER", str(project)))
    return account / next(iter(logs))
