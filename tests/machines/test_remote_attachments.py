"""Attachments reach a machine with a real daemon, from the start form and from the command line."""

import asyncio
from pathlib import Path

import pytest
from textual.events import Paste

from sot_tui.engine.client import PromptTarget
from sot_tui.screens.text_box.attaching import Destination, open_local_store
from tests.machines.test_one_list import dashboard
from tests.machines.test_remote_screens import connected, sees, starts
from tests.prompts.images import write_png

__all__ = ["starts"]
pytestmark = pytest.mark.e2e


def read_copies(atlas):
    return {path.name: path.read_bytes() for path in atlas.folder.glob("state/sot/tui/attachments/*/*")}


@pytest.mark.usefixtures("starts")
async def test_form_completes_the_other_machines_files_and_uploads_a_dropped_image(comm_home, atlas, tmp_path):
    shot = write_png(tmp_path / "shot.png", 1200)
    data = shot.read_bytes()
    (atlas.project / "only-there.txt").touch()
    async with dashboard(comm_home) as opened:
        remote = await connected(opened)
        await opened.pilot.press("n")
        await sees(opened, "on this machine")
        opened.app.post_message(Paste(str(shot)))
        await sees(opened, "[Image shot.png")
        shot.unlink()
        await opened.pilot.press("shift+tab", "shift+tab", "right")
        await sees(opened, "○ pi")
        await opened.pilot.press("tab", "end", *"api")
        opened.app.screen.set_focus(opened.app.screen.query_one("#spawn-task"))
        await opened.pilot.press(*"@on")
        await sees(opened, "@only-there.txt")
        await opened.pilot.press("tab", "ctrl+s")
        await opened.until(lambda: remote.fleet.queues, "the task is queued")
        assert next(iter(remote.fleet.queues.values())).prompts[0].text.endswith("] @only-there.txt")
    assert read_copies(atlas) == {"shot.png": data}


async def test_image_for_a_terminal_is_uploaded_to_the_path_that_the_machine_names(comm_home, atlas, tmp_path):
    shot = write_png(tmp_path / "shot.png")
    image = open_local_store().add_file(str(shot))
    async with dashboard(comm_home) as opened:
        remote = await connected(opened)
        copies = await Destination(remote.client, PromptTarget(agent="claude")).upload_for_pasting([image, image])
    copy = Path(copies[image])
    assert copy.is_relative_to(atlas.folder)
    assert await asyncio.to_thread(copy.read_bytes) == shot.read_bytes()


def test_spawn_uploads_its_files_and_starts_nothing_if_one_is_missing(atlas, starts, laptop, tmp_path):
    log = tmp_path / "run.log"
    refused = laptop("spawn", "atlas:api", "--task", "read it", "--attach", str(log), code=1)
    assert ("run.log could not be read" in refused.stderr, starts()) == (True, [])
    log.write_bytes(b"failed")
    laptop("spawn", "atlas:api", "--task", "read it", "--attach", str(log))
    assert read_copies(atlas) == {"run.log": b"failed"}
