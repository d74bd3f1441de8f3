"""Our copies of what an agent showed and got go with the agent, through a real daemon."""

import os
from pathlib import Path

import pytest

from sot_tui.history import index
from sot_tui.screens.text_box.attaching import open_local_store
from tests.history.transcripts import open_archive, write_prompts
from tests.limits.test_hand_over import assert_successor_got_everything, hand_over, start_busy_agent
from tests.support.e2e.fixtures import machine
from tests.support.polling import until

__all__ = ["machine"]
pytestmark = [pytest.mark.e2e, pytest.mark.guard]


def list_files_with(machine, text):
    files = (path for path in (machine.folder / "state").rglob("*") if path.is_file() and ".tmp" not in path.name)
    return sorted({path.name for path in files if text in path.read_bytes()})


def test_recordings_notes_and_attachments_stay_with_a_stopped_agent_and_go_with_a_removed_one(machine):
    agent, first = start_busy_agent(machine)
    hand_over(agent)
    assert_successor_got_everything(agent, first)
    store = open_local_store()
    attachment = store.add("key.txt", b"walrus")
    assert machine.run_engine_command("send_prompt", to=f"row:{agent.id}", text=attachment.tag, attach=True)["good"]
    until(lambda: "key.txt" in (machine.home / "prompts").read_text())
    assert machine.run_engine_command("end_row", row=agent.id, remove=False)["good"]
    assert {"run.cast", "task.txt"} <= set(list_files_with(machine, b"toil"))

    assert machine.run_engine_command("end_row", row=agent.id, remove=True)["good"]
    assert list_files_with(machine, b"toil") == []
    until(lambda: not Path(store.get_path(attachment)).exists())
    assert list(machine.folder.glob("state/sot/workspaces/*/conversation.claude"))  # it can still be resumed


def test_engine_takes_a_deleted_conversation_out_of_the_index_without_a_search(machine):
    conversation = write_prompts(machine.home, "secret", "walrus")
    index.update_index(open_archive())
    path = Path(index.index_path(os.environ))
    assert b"walrus" in path.read_bytes()
    machine.stop()
    conversation.unlink()
    machine.start()
    until(lambda: b"walrus" not in path.read_bytes())
