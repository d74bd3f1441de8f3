"""The merge dialog on a real engine and a real repository, and the set-up in an agent's terminal."""

import pytest

from sot_tui.base.process_proof import SystemProcessInfo
from sot_tui.git import new_worktree
from sot_tui.screens.merges.opening import open_merge_dialog
from tests.merges.project import LONG_AGO
from tests.support.machine import AgentInRow
from tests.support.polling import until
from tests.support.screens.mail_fixtures import read_inbox
from tests.support.screens.real_engine import joined_dashboard, put_entries

pytestmark = pytest.mark.usefixtures("forked_subprocesses")


@pytest.mark.stress
async def test_last_output_line_stays_in_view_if_the_check_fails_some_time_after_it(project, comm_home):
    release = project.work.parent / "release"
    project.git("config", "sot-tui.check", f"seq 100; until test -e {release}; do sleep 0.1; done; test ! -e a")
    project.agent("a")
    async with joined_dashboard(comm_home, (80, 24)) as opened:
        opened.nav.select("a")
        await opened.pilot.press("M")
        await opened.until(lambda: "Yes, merge (y)" in opened.screen_text())
        await opened.pilot.press("y")
        await opened.until(lambda: " 100 " in opened.screen_text())
        release.touch()
        await opened.until(
            lambda: all(text in opened.screen_text() for text in ("Ask it to fix", "Yes, retry (y)", " 100 ", "Target"))
        )


async def test_only_the_passing_check_merges_after_a_cancelled_and_a_failed_one(project, comm_home):
    async def opens(check):
        project.git("config", "sot-tui.check", check)
        opened.nav.select("a")
        await opened.pilot.press("M")
        await opened.until(lambda: "1 commit to main (1 file, +1 -0)" in opened.widget_text("#merge-outcome"))

    async def closed():
        await opened.until(lambda: opened.app.screen is opened.nav)

    project.agent("a", {"[b]x": "x\n"})
    project.register_agent("a")
    before = project.tip("main")
    async with joined_dashboard(comm_home, (50, 20)) as opened:
        await opens("echo $$; exec sleep 600")
        await opened.pilot.press("I")
        await opened.until(lambda: "Write [b]x" in opened.screen_text())
        assert opened.app.focused.id == "merge-back"
        await opened.pilot.press("right", "enter", "enter")
        await opened.until(lambda: opened.widget_text("#merge-facts").isdigit())
        pid = int(opened.widget_text("#merge-facts"))
        await opened.pilot.press("escape")
        await opened.until(lambda: SystemProcessInfo().read_process_start_time(pid) is None)

        await opens("seq 100; test ! -e '[b]x'")
        await opened.pilot.press("ctrl+s")
        await opened.until(lambda: "Ask it to fix" in opened.screen_text() and " 100 " in opened.screen_text())
        await opened.pilot.click("#merge-reply")
        await closed()
        assert read_inbox(comm_home, "a")[0]["msg"].endswith("> 99\n> 100")
        assert project.tip("main") == before

        await opens(f"git -C {project.work} config sot-tui.check 'echo other'; echo broken; false")
        await opened.pilot.press("ctrl+s")
        await opened.until(lambda: "Check echo other" in " ".join(opened.screen_text().split()))
        await opened.pilot.press("escape")
        await closed()

        await opens(f"true{' x' * 400}; echo unseen")
        assert "too long to show" in opened.app.screen.explain_why_action_unavailable("confirm")
        await opened.pilot.press("escape")
        await closed()

        await opens("true")
        await opened.pilot.press("M")
        await opened.until(lambda: "Cancel (n) Yes, squash (y)" in " ".join(opened.screen_text().split()))
        await opened.pilot.press("ctrl+s")
        await closed()
        assert opened.app.dashboard.last_outcome.message.startswith("Squashed wt/a into main")


async def test_kept_agent_is_listed_as_merged_but_a_new_one_is_not(project, comm_home):
    project.agent("a")
    project.merge("a", "--keep")
    project.new("b")
    for name in "ab":
        project.register_agent(name)
    async with joined_dashboard(comm_home, (80, 24), reads_git=True) as opened:
        await opened.until(lambda: len(opened.fleet.git) >= 2 and "Merged into main" in opened.screen_text())
        assert opened.screen_text().count("Merged into main") == 1


def test_failed_setup_runs_again_until_it_has_succeeded_once(project, machine):
    def again():
        assert machine.run_engine_command("end_row", row=row.id, remove=False)["good"]
        assert machine.run_engine_command("resume_row", row=row.id)["good"]
        row.wait_for_text("agent runs")

    project.git("config", "sot-tui.setup", "echo x >>../runs; test -e ../mended")
    machine.start()
    command = ["sh", "-c", "echo agent runs; exec cat"]
    made = machine.run_engine_command(
        "create_row", label="", root=str(project.work), agent="none", command=command, worktree="a"
    )
    row = AgentInRow(machine, made["row"])
    beside = project.tree("a").parent
    row.wait_for_text("[y/N]")
    row.wait_for_state("blocked")
    assert "test -e ../mended" in row.text()
    assert not (beside / "runs").exists()
    row.type("y\r")
    row.wait_for_state("ended", "crashed")
    (beside / "mended").touch()
    again()
    again()
    assert (beside / "runs").read_text() == "x\nx\n"

    project.register_agent("a", workspace_id=row.id, state="working", floor="user")
    assert "Its folder stays: a has not finished its turn" in project.merge("a")
    project.register_agent("a", workspace_id=row.id)
    assert "Ends a Removes" in project.merge("a")
    until(lambda: row.line() is None)
    assert not project.tree("a").exists()


async def test_each_project_keeps_its_own_method(project, comm_home):
    project.git("config", "sot-tui.check", "true")
    project.git("config", "sot-tui.method", "squash")
    project.agent("a")
    others = {}
    for name, method in (("beta", "merge"), ("gamma", "pr")):
        others[name] = project.work.parent / name
        project.git("clone", "-q", str(project.work), str(others[name]))
        for key, value in (("check", "true"), ("method", method)):
            project.git("config", f"sot-tui.{key}", value, at=others[name])
        new_worktree.create_worktree(str(others[name]), name)
        folder = project.work.parent / "worktrees" / f"{name}-wt-{name}"
        project.save(folder, {name: "x\n"})
        put_entries(project.box.comm, **{name: {"root": str(folder), "state": "idle", "last_seen": LONG_AGO}})
    project.register_agent("a")
    async with joined_dashboard(comm_home, (120, 40)) as opened:
        open_merge_dialog(
            opened.app,
            opened.app.machine_state,
            [opened.app.machine_state.find_agent_list_entry(name) for name in ("a", *others)],
        )
        for text in ("alpha (squash), beta (merge)", "Its project lands by pull request", "(y)"):
            await opened.until(lambda text=text: text in opened.screen_text())
        await opened.pilot.press("y")
        await opened.until(lambda: (project.work / "a").exists() and (others["beta"] / "beta").exists())
    assert "Squashed-from" in project.git("log", "-1")
    assert "Squashed-from" not in project.git("log", "-1", at=others["beta"])
    assert not (others["gamma"] / "gamma").exists()
