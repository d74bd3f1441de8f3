"""Step 55: the queues of prompts."""

import re
from collections.abc import Mapping
from typing import Any

from sot_tui.base import paths
lazy from sot_tui.migrations.files import BackedUpFiles


def convert_prompts(files: BackedUpFiles, environ: Mapping[str, str]) -> None:
    files.edit_json(f"{paths.tui_state_folder(environ)}/prompts.json", _convert_queues)


def _convert_queues(fields: dict[str, Any]) -> None:
    # Up to release 0.8, a queue with waiting prompts was stored as paused, with its real state in `actual`.
    fields["queues"] = {key: queue.get("actual", queue) for key, queue in fields["queues"].items()}
    for queue in fields["queues"].values():
        for prompt in queue["prompts"]:
            # Up to release 0.4, only a typed prompt had a time, as part of `attempt`.
            if typed := re.fullmatch(r"keys:(\d+\.\d+)", prompt.get("attempt", "")):
                prompt.update(attempt="keys", attempted_at=float(typed[1]))
