"""The codec, as stored files use it."""

import subprocess
import sys
from pathlib import Path

import pytest

from sot_tui.base import json_values
from sot_tui.base.json_file import DamagedFileError, JsonFile
from sot_tui.comm.home import get_current_comm_home
from sot_tui.fleet import queue_file
from sot_tui.fleet.queue_file import StoredPrompt, StoredPromptQueue


def read_queues(folder: Path, queue: object) -> object:
    home = get_current_comm_home()
    environ = {"HOME": str(folder)}
    JsonFile(home.disk, queue_file.QUEUE_FILE.get_path(environ)).write({"queues": {"a": queue}, "delivered": []})
    return queue_file.QUEUE_FILE.read(home.disk, environ).queues


def test_codec_with_named_tuples_loads_no_slow_module() -> None:
    code = (
        "import sys; before = set(sys.modules)\n"
        f"from {json_values.__name__} import decode_value, encode_value\n"
        "from sot_tui.fleet.queue_file import QueueFileContents\n"
        "encode_value(decode_value(QueueFileContents, {'queues': {'a': {'acknowledged': None}}}))\n"
        "print(*{'typing', 'dataclasses'} & (set(sys.modules) - before))"
    )
    assert subprocess.check_output([sys.executable, "-c", code], text=True).split() == []


def test_stored_queue_of_another_version_is_read(tmp_path: Path) -> None:
    queue = {"prompts": [{"id": "1", "text": "go", "queued_at": 5, "new": 1}], "new": 1}
    assert read_queues(tmp_path, queue) == {"a": StoredPromptQueue((StoredPrompt("1", "go", 5.0),))}


@pytest.mark.parametrize("queue", [{}, {"prompts": None}, {"prompts": [{"id": "1"}]}, {"prompts": [], "hold": 1}])
def test_stored_queue_of_wrong_shape_is_damaged_not_empty(tmp_path: Path, queue: object) -> None:
    with pytest.raises(DamagedFileError):
        read_queues(tmp_path, queue)
