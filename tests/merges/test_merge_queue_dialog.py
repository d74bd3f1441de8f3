"""The merge queue as the dashboard's user meets it, on a real engine and a real repository."""

import pytest

from sot_tui.base.process_proof import SystemProcessInfo
from sot_tui.fleet.merges import MergeQueueEntry, MergeState
from sot_tui.git import changes
from tests.support.screens.mail_fixtures import read_inbox
from tests.support.screens.merge_scene import MergeScene
from tests.support.screens.merging import plan_together
from tests.support.screens.real_engine import joined_dashboard
from tests.support.screens.scenes import open_scene, press
from tests.support.screens.transports import either_transport
from tests.support.sweeps import over_socket_in_gate

__all__ = ["either_transport"]
pytestmark = pytest.mark.usefixtures("forked_subprocesses")

CHECK = "for name in $(cat uses-* 2>&-); do grep -qx $name api || { echo undefined: $name; exit 1; }; done"


async def sees(opened, *texts):
    await opened.until(lambda: all(text in " ".join(opened.screen_text().split()) for text in texts), str(texts))


async def wait_for_plan_of(opened, names):
    await plan_together(opened, names)
    await sees(opened, "main?", "Cancel (n)")


def states(opened):
    return [merge.state for merge in opened.fleet.merges.values()]


@pytest.mark.stress
@over_socket_in_gate
async def test_seven_of_ten_branches_land_if_two_conflict_and_one_fails_in_combination(project, comm_home):
    project.save(project.work, {"api": "total\n", "left": "0\n", "right": "0\n"})
    work = {f"b{number}": {f"file{number}": "x\n"} for number in range(10)}
    work |= {"b1": {"left": "1\n"}, "b2": {"api": "sum\n"}, "b5": {"uses-b5": "total\n"}, "b7": {"right": "7\n"}}
    for name, files in work.items():
        project.agent(name, files)
    for name in ("b1", "b5", "b7"):
        project.register_agent(name)
    project.save(project.work, {"left": "main\n", "right": "main\n"})
    project.git("config", "sot-tui.check", CHECK)
    start = project.tip("main")
    assert project.git("-c", f"alias.check=!{CHECK}", "check", at=project.tree("b5")) == ""

    async with joined_dashboard(comm_home, (120, 40)) as opened:
        await wait_for_plan_of(opened, work)
        await sees(
            opened, "Merge 8 tasks into main?", "8 land together, after one check", "“b1” conflicts with main in left"
        )
        assert "Method" not in opened.screen_text()
        await opened.pilot.press("ctrl+s")
        await sees(opened, "7 merged, 3 not merged", "r sends this prompt")
        assert not any(read_inbox(comm_home, name) for name in work)

        await opened.pilot.press("escape")
        await sees(opened, "7 merged, 3 not merged · L shows why")
        assert "not merged" in opened.line_of("b5")
        await opened.pilot.press("L", "r", "r", "r")
        await sees(opened, "7 merged, 3 asked to fix")
        assert "wt/b7 into main" in opened.screen_text()

    prompts = {name: lines[0]["msg"] for name in work if (lines := read_inbox(comm_home, name))}
    assert list(prompts) == ["b1", "b5", "b7"]
    assert "- left" in prompts["b1"]
    assert "- right" in prompts["b7"]
    assert "undefined: total" in prompts["b5"]
    assert "main" in prompts["b5"]
    landed = project.git("rev-list", "--first-parent", f"{start}..main").split()
    assert len(landed) == 7
    project.git("-c", f"alias.check=!{CHECK}", "check")
    assert project.git("branch", "--list", "wt/*", "--format=%(refname:short)").split() == ["wt/b1", "wt/b5", "wt/b7"]


@over_socket_in_gate
async def test_running_check_shows_its_output_leaves_the_list_usable_and_can_be_cancelled(project, comm_home):
    project.agent("a", {"same": "a\n"})
    project.agent("b", {"same": "b\n"})
    project.git("config", "sot-tui.check", "echo pid $$; exec sleep 600")
    before = project.tip("main")
    async with joined_dashboard(comm_home, (80, 24)) as opened:
        await wait_for_plan_of(opened, "ab")
        await sees(opened, "1 is left out: “b” conflicts with “a” in same")
        await opened.pilot.press("ctrl+s")
        await sees(opened, "landing under way", "pid ")
        pid = int(opened.screen_text().split("pid ")[1].split()[0])
        await opened.pilot.press("tab")
        assert opened.app.focused.id == "merges-output"
        await opened.pilot.press("escape")
        await sees(opened, "Merging into main", "merging")
        await opened.pilot.press("L", "X")
        await opened.until(lambda: states(opened) == [MergeState.CANCELLED] * 2)
        await opened.until(lambda: SystemProcessInfo().read_process_start_time(pid) is None)
    assert project.tip("main") == before


@pytest.mark.stress
async def test_plan_says_that_one_of_its_tasks_is_already_queued(project, comm_home):
    project.agent("a")
    project.agent("b")
    project.git("config", "sot-tui.check", "exec sleep 600")
    async with joined_dashboard(comm_home, (80, 24)) as opened:
        opened.nav.select("a")
        await opened.pilot.press("M")
        await sees(opened, "Yes, merge (y)")
        await opened.pilot.press("y")
        await sees(opened, "Run in background", "Checking")
        await opened.pilot.press("z")
        await opened.until(lambda: opened.app.screen is opened.nav)
        await plan_together(opened, "ab")
        await sees(opened, "Merge wt/b into main", "Queued Already in the merge queue: a")


@over_socket_in_gate
async def test_undo_takes_back_leftovers_that_were_committed_and_rebased_onto_another_target(project, comm_home):
    project.write(project.agent("a"), {"forgotten": "x\n"})
    project.git("switch", "-qc", "release")
    project.commit("fix")
    project.git("switch", "-q", "main")
    before = project.tip("release")
    async with joined_dashboard(comm_home, (80, 24)) as opened:
        opened.nav.select("a")
        await opened.pilot.press("M")
        await sees(opened, "Merge wt/a into main")
        await opened.pilot.press("B", *"rel", "enter")
        await sees(opened, "Merge wt/a into release", "Cancel (n) Yes, merge (y)")
        await opened.pilot.press("M", "M", "S", "up", "ctrl+u")
        await sees(opened, "Write a commit message")
        await opened.pilot.press(*"Mend it", "ctrl+s")
        await opened.until(lambda: opened.app.screen is opened.nav)
        assert project.git("log", "--format=%s", "release").splitlines() == ["Mend it", "Write a", "fix", "one"]
        landed = project.tip("release")

        await opened.pilot.press("L", "backspace")
        await sees(opened, "Cancel (n) Yes, undo (y)")
        await opened.pilot.press("right", "enter")
        await opened.until(lambda: states(opened) == [MergeState.UNDONE])
    assert project.tip("release") == before
    assert landed in project.git("rev-list", "--all")


async def test_plan_reports_conflicting_uncommitted_work_and_undo_withdraws_the_failure(project, comm_home):
    project.save(project.work, {"shop.py": "0\n"})
    project.write(project.agent("a"), {"shop.py": "a\n"})
    project.git("reset", "-q", "main", at=project.tree("a"))
    project.agent("b", {"shop.py": "b\n"})
    async with joined_dashboard(comm_home, (120, 50), reads_git=True) as opened:
        await plan_together(opened, "ab")
        await sees(opened, "Merge 1 task into main?", "“b” conflicts with “a” in shop.py", "Cancel (n) Yes, merge (y)")
        await opened.pilot.press("S")
        await sees(opened, "1 lands, without a check", "nothing to merge until the work in wt/a is committed")
        await opened.pilot.press("S", "I")
        await sees(opened, "● commit first", "“b” conflicts with “a” in shop.py", "Commits 2 uncommitted files")
        assert "None" not in opened.screen_text()
        await opened.pilot.press("ctrl+s")
        await sees(opened, "1 merged, 1 not merged", "r sends this prompt")
        await opened.pilot.press("up", "backspace")
        await sees(opened, "by you", "Cancel (n) Yes, undo (y)")
        await opened.pilot.press("right", "enter")
        await sees(opened, "1 undone", "Try again: a merge was undone since it failed")
        assert not any(merge.has_fix_prompt for merge in opened.fleet.merges.values())
        await opened.pilot.press("escape")
        await opened.until(lambda: opened.app.screen is opened.nav and "conflicts with main" not in opened.line_of("b"))


@pytest.mark.stress
async def test_conflicts_are_unknown_if_uncommitted_work_is_too_large_to_try(project, comm_home):
    with (project.agent("a") / "large").open("wb") as file:
        file.truncate(changes.MAX_FILE_BYTES + 1)
    project.agent("b")
    async with joined_dashboard(comm_home, (120, 50)) as opened:
        await wait_for_plan_of(opened, "ab")
        await opened.pilot.press("S")
        await sees(opened, "Conflicts of “a” are not known")
        assert "None" not in opened.screen_text()


@over_socket_in_gate
async def test_cursor_stays_on_the_only_failure_after_it_is_handed_back(project, comm_home):
    project.agent("a", {"bad": "x\n"})
    project.agent("b")
    project.register_agent("a")
    project.git("config", "sot-tui.check", "test ! -e bad")
    async with joined_dashboard(comm_home, (80, 24)) as opened:
        await wait_for_plan_of(opened, "ab")
        await opened.pilot.press("ctrl+s")
        await sees(opened, "1 merged, 1 not merged", "r sends this prompt")
        await opened.pilot.press("r")
        await sees(opened, "1 merged, 1 asked to fix", "wt/a into main")
        assert "undo" not in opened.widget_text("#keys")


async def test_dialog_does_not_show_a_message_from_before_it_opened(comm_home):
    async with joined_dashboard(comm_home, (80, 24)) as opened:
        state = opened.app.machine_state
        state.show_success("Answered shop")
        await opened.pilot.press("L")
        await sees(opened, "Merge queue")
        assert opened.widget_text("#message").strip() == ""
        state.show_success("Cancelled")
        assert opened.widget_text("#message") == "Cancelled"


async def test_start_form_offers_a_worktree_that_has_no_agent(project, comm_home, monkeypatch):
    project.run("worktree-new", "left", "--no-row")
    project.git("worktree", "add", "-q", "--detach", str(project.work.parent / "foreign"))
    monkeypatch.chdir(project.work)
    async with joined_dashboard(comm_home, (120, 40)) as opened:
        await opened.pilot.press("n", "shift+tab")
        offered = [str(project.work), str(project.tree("left"))]
        await opened.until(lambda: list(opened.app.screen.query_one("#spawn-known").line_keys) == offered)


async def test_failure_names_what_merged_when_the_list_overflows():
    merged = MergeQueueEntry("0", "gone", "shop/tax", "wt/tax", "main", state=MergeState.MERGED, commit="1")
    failed = {str(number): merged.replace(id=str(number), state=MergeState.FAILED) for number in range(1, 13)}
    scene = MergeScene()
    scene.show(scene.fleet.replace(merges={"0": merged.replace(title="Round tax per line"), **failed}))
    async with open_scene(scene, (80, 24), "sot-dark") as opened:
        await press(opened, "L")
        await sees(opened, "Merged without it: Round tax per line")
