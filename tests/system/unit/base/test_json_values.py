"""The codec, as stored files use it."""

from pathlib import Path

import pytest

from sot_tui.base.json_file import DamagedFileError, JsonFile
from sot_tui.comm.home import get_current_comm_home
from sot_tui.fleet import queue_file
from sot_tui.fleet.queue_file import StoredPrompt, StoredPromptQueue


def read_queues(folder: Path, queue: object) -> object:
    home = get_current_comm_home()
    environ = {"HOME": str(folder)}
    JsonFile(home.disk, queue_file.QUEUE_FILE.get_path(environ)).write({"queues": {"a": queue}, "delivered": []})
    return queue_file.QUEUE_FILE.read(home.disk, environ).queues


def test_stored_queue_of_another_version_is_read(tmp_path: Path) -> None:
    queue = {"prompts": [{"id": "1", "text": "go", "queued_at": 5, "new": 1}], "new": 1}
    assert read_queues(tmp_path, queue) == {"a": StoredPromptQueue((StoredPrompt("1", "go", 5.0),))}


@pytest.mark.parametrize("queue", [{}, {"prompts": None}, {"prompts": [{"id": "1"}]}, {"prompts": [], "hold": 1}])
def test_stored_queue_of_wrong_shape_is_damaged_not_empty(tmp_path: Path, queue: object) -> None:
    with pytest.raises(DamagedFileError):
        read_queues(tmp_path, queue)
