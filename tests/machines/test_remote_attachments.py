"""Attachments reach a machine with a real daemon, from the start form and from the command line."""

import pytest
from textual.events import Paste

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


def test_spawn_uploads_its_files_and_starts_nothing_if_one_is_missing(atlas, starts, laptop, tmp_path):
    log = tmp_path / "run.log"
    refused = laptop("spawn", "atlas:api", "--task", "read it", "--attach", str(log), code=1)
    assert ("run.log could not be read" in refused.stderr, starts()) == (True, [])
    log.write_bytes(b"failed")
    laptop("spawn", "atlas:api", "--task", "read it", "--attach", str(log))
    assert read_copies(atlas) == {"run.log": b"failed"}
