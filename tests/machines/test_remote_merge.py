"""The merge dialog, queue and command for an agent on another machine."""

import asyncio
import subprocess

import pexpect
import pytest

from sot_tui.fleet.merges import MergeState
from tests.machines.test_one_list import dashboard, run
from tests.support.e2e.cli_sandbox import COMMAND
from tests.support.machine import DEADLINE_SECS
from tests.support.polling import until
from tests.support.screens.merging import plan_together
from tests.support.screens.real_engine import put_entries

pytestmark = pytest.mark.e2e

SET_UP = """
git config --global user.name Ann; git config --global user.email ann@example.org
git init -qb main; git commit -qm first --allow-empty; git switch -qc work
echo 1 >feature; git add .; git commit -qm Add
git config sot-tui.check 'echo "checked in $HOME"; test ! -e feature || test -e "$HOME/mended"'
"""


def shell(machine, script):
    return subprocess.check_output(["sh", "-ec", script], cwd=machine.project, env=machine.env, text=True)


async def test_remote_agent_is_checked_and_merged_on_its_own_machine(comm_home, atlas):
    await asyncio.to_thread(shell, atlas, SET_UP)
    await run(atlas, "join", "--name", "api")
    async with dashboard(comm_home) as opened:
        await opened.until(lambda: "@atlas/api" in opened.lines.line_keys)
        opened.nav.select("@atlas/api")
        await opened.pilot.press("M")
        await opened.until(lambda: "On atlas: Merge work into main" in opened.screen_text())
        await opened.pilot.press("ctrl+s")
        await opened.until(lambda: "Ask it to fix" in opened.screen_text())
        assert str(atlas.home) in opened.widget_text("#merge-facts")

        (atlas.home / "mended").touch()
        await opened.pilot.press("ctrl+s")
        await opened.until(lambda: opened.app.screen is opened.nav)
        await opened.pilot.press("L")
        await opened.until(lambda: "api@atlas  Merged work into main" in opened.screen_text())
        merges = opened.app.dashboard.machines["atlas"].fleet.merges
        assert ([merge.state for merge in merges.values()], dict(opened.fleet.merges)) == ([MergeState.MERGED], {})
    assert await asyncio.to_thread(shell, atlas, "git show main:feature") == "1\n"


async def plan_merge_on_both_machines(opened):
    await opened.until(lambda: {"@atlas/api", "web"} <= set(opened.lines.line_keys))
    await plan_together(opened, ("@atlas/api", "web"))


@pytest.mark.stress
async def test_dialog_still_names_the_second_machine_if_both_projects_prefer_pull_requests(comm_home, atlas, tmp_path):
    script = f"{SET_UP}git remote add -f origin .; git config sot-tui.method pr\n"
    folder = tmp_path / "web"
    folder.mkdir()
    await asyncio.to_thread(shell, atlas, f"{script}cd {folder}{script}")
    await run(atlas, "join", "--name", "api")
    put_entries(comm_home, web={"root": str(folder), "state": "idle"})
    async with dashboard(comm_home) as opened:
        await plan_merge_on_both_machines(opened)
        expected = ("● pull request", "Once you confirm, the plan for", "Yes, push (y)")
        await opened.until(lambda: all(text in opened.screen_text() for text in expected))


async def test_dialog_says_what_follows_if_the_tasks_are_on_two_machines(comm_home, atlas, tmp_path):
    await run(atlas, "join", "--name", "api")
    folder = tmp_path / "web"
    folder.mkdir()
    put_entries(comm_home, web={"root": str(folder), "state": "idle"})
    async with dashboard(comm_home) as opened:
        await plan_merge_on_both_machines(opened)
        await opened.until(lambda: "Not in this plan" in opened.screen_text())  # nothing to confirm yet

        await asyncio.to_thread(shell, atlas, f"{SET_UP}cd {folder}{SET_UP}")
        await opened.pilot.press("R")
        await opened.until(lambda: "Yes, merge (y)" in opened.screen_text())
        is_atlas_first = "On atlas: Merge" in opened.screen_text()
        following = "web on this machine" if is_atlas_first else "api on atlas"
        assert f"Next Once you confirm, the plan for {following}" in " ".join(opened.screen_text().split())
        first_dialog = opened.app.screen
        await opened.pilot.press("y")
        await opened.until(lambda: opened.app.screen is not first_dialog and "Yes, merge (y)" in opened.screen_text())
        assert ("On atlas: Merge" in opened.screen_text()) != is_atlas_first
        assert "Once you confirm" not in opened.screen_text()


def test_commands_given_the_listed_name_run_on_that_machine_and_merge_asks_first(atlas, laptop):
    shell(atlas, SET_UP)
    (atlas.home / "mended").touch()
    atlas.start()
    atlas.run("join", "--name", "api-wt-login-atlas")
    atlas.run("status", "blocked", "ship it?")
    until(atlas.needs)
    name = "api/login@atlas"
    assert f"@atlas  {name}: asking" in laptop("needs").stdout
    assert "feature" in laptop("changes", name).stdout
    assert "ship it?" in laptop("explain", name).stdout
    assert "different machines" in laptop("merge", name, "local", code=2).stderr
    atlas.set_login("""sh -c 'head -n 1 | sh -c "$1"' sh "$1" """)  # as over real ssh, the input is a pipe
    for answer, files in (("n", ""), ("y", "feature\n")):
        with pexpect.spawn(str(COMMAND), ["merge", name], encoding="utf-8", timeout=DEADLINE_SECS) as merge:
            merge.expect(r"On atlas:.*Merge work into main\. Go ahead\?")
            merge.sendline(answer)
            merge.expect(pexpect.EOF)
        assert shell(atlas, "git ls-tree --name-only main") == files
