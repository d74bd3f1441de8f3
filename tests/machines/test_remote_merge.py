"""The merge dialog and queue for an agent on another machine."""

import asyncio
import subprocess

import pytest

from sot_tui.fleet.merges import MergeState
from tests.machines.test_one_list import dashboard, run

pytestmark = pytest.mark.e2e

SET_UP = """
git config --global user.name Ann; git config --global user.email ann@example.org
git init -qb main; git commit -qm first --allow-empty; git switch -qc work
echo 1 >feature; git add .; git commit -qm Add
git config sot-tui.check 'echo "checked in $HOME"; test -e "$HOME/mended"'
"""


def shell(machine, script):
    return subprocess.check_output(["sh", "-ec", script], cwd=machine.project, env=machine.env, text=True)


async def test_remote_agent_is_checked_and_merged_on_its_own_machine(comm_home, atlas):
    await asyncio.to_thread(shell, atlas, SET_UP)
    await run(atlas, "join", "--name", "api")
    async with dashboard(comm_home) as opened:
        await opened.until(lambda: "@atlas/api" in opened.lines.keys)
        opened.nav.select("@atlas/api")
        await opened.pilot.press("M")
        await opened.until(lambda: "Merge work into main" in opened.screen_text())
        await opened.pilot.press("ctrl+s")
        await opened.until(lambda: "Ask it to fix" in opened.screen_text())
        assert str(atlas.home) in opened.says("#merge-facts")

        (atlas.home / "mended").touch()
        await opened.pilot.press("ctrl+s")
        await opened.until(lambda: opened.app.screen is opened.nav)
        await opened.pilot.press("L")
        await opened.until(lambda: "api@atlas  Merged work into main" in opened.screen_text())
        merges = opened.app.window_state.machines["atlas"].fleet.merges
        assert ([merge.state for merge in merges.values()], dict(opened.fleet.merges)) == ([MergeState.MERGED], {})
    assert await asyncio.to_thread(shell, atlas, "git show main:feature") == "1\n"
