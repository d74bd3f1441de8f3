"""A task goes on from the work of its siblings, and they land together."""

import os
import re
import subprocess

import pytest

from sot_tui.fleet.lifecycle.phases import Cause
from sot_tui.git import changes, checkout
from sot_tui.git.conflict_forecast import ConflictForecaster
from tests.merges.decisions.people import list_files, read_phases, start_chain, start_task
from tests.merges.decisions.test_screens import open_on_idle_agents, press_on, see, wait_for_cause
from tests.merges.project import LONG_AGO, files_in
from tests.support.screens.mail_fixtures import read_inbox
from tests.support.screens.merging import accept_tasks
from tests.support.screens.transports import either_transport
from tests.support.sweeps import over_socket_in_gate, sweep

__all__ = ["either_transport"]
METHODS = ["--merge", "--squash", "--rebase"]


def start_siblings(project, names, *, commits=True):
    for name in names:
        start_chain(project, name, commits=commits)


def start_rivals(project, *, commits=True):
    """Start the tasks a and b, which write the same file."""
    for name in "ab":
        (project.save if commits else project.write)(start_task(project, name), {"rates": f"{name}\n"})


def read_base(project, name):
    return checkout.find_checkout(str(project.tree(name))).base


def list_folder(project, name):
    return sorted(set(os.listdir(project.tree(name))) - {".git", ".gitignore", "one"})


def resolve_as_asked(project, name, prompt):
    folder = project.tree(name)
    project.git("add", "--all", at=folder)
    subprocess.run(["git", "commit", "-qm", "Add the rate"], cwd=folder, check=False, capture_output=True)
    command = re.search(r"`(git rebase [^`]+)`", prompt)[1]
    project.git("merge-base", "--is-ancestor", command.split()[-1], "HEAD", at=folder)  # a commit that it knows
    assert subprocess.run(command.split(), cwd=folder, check=False, capture_output=True).returncode
    project.write(folder, {"rates": "a\nb\n"})
    project.git("add", "rates", at=folder)
    project.git("-c", "core.editor=true", "rebase", "--continue", at=folder)


def forecast(project, names):
    snapshots = [changes.read_git_snapshot(str(project.tree(name))) for name in names]
    forecasts = ConflictForecaster().predict_conflicts(snapshots)
    return {name: [item.branch for item in forecasts[str(project.tree(name))].conflicts] for name in names}


@sweep(commits=[True, False], method=METHODS, in_gate=[(False, "--merge")])
def test_picking_several_chains_them_and_all_land_together(project, user, commits, method):
    start_siblings(project, "abc", commits=commits)
    user.accept("a", "b")
    result = user.go_on("c", "a", "b")
    assert "That work is in your folder now" in result["send_back"]["prompt"]
    assert [read_base(project, name) for name in "abc"] == ["main", "wt/a", "wt/b"]
    assert list_folder(project, "c") == ["a", "b", "c"]
    assert read_phases(project)["b"] == "accepted"
    user.accept("c")
    assert "3 land together" in project.merge("c", "@b", "@a", method, "--yes")
    assert list_files(project) == ["a", "b", "c"]
    assert len(project.git("log", "--first-parent", "--format=%s", "main", "--", "a", "b", "c").splitlines()) == 3


@pytest.mark.stress
@pytest.mark.parametrize("commits", [True, False])
def test_follower_keeps_the_task_below_it(project, user, commits):
    start_chain(project, "ac", commits=commits)
    start_siblings(project, "b", commits=commits)
    user.go_on("c", "b")
    assert [read_base(project, name) for name in "abc"] == ["main", "wt/a", "wt/b"]
    assert list_folder(project, "c") == ["a", "b", "c"]


@sweep(commits=[True, False], without=["a", "b", "ab"], in_gate=[(True, "ab")])
def test_task_gives_up_the_work_that_it_is_to_do_without(project, user, commits, without):
    picked = "d" if without == "ab" else ""
    bases = {"a": ["main", "main", "wt/b"], "b": ["main", "wt/a", "wt/a"], "ab": ["main", "wt/a", "wt/d"]}[without]
    start_chain(project, "abc", commits=commits)
    start_siblings(project, picked, commits=commits)
    user.accept(*"abc", *picked)
    result = user.go_on("c", *picked, without=list(without))
    assert bool(result["send_back"]) == bool(picked)
    assert [read_base(project, name) for name in "abc"] == bases
    kept = sorted({*"abc", *picked} - set(without))
    assert list_folder(project, "c") == kept
    user.reject(without[-1])
    project.merge("c", *(f"@{name}" for name in kept if name != "c"), "--yes")
    assert list_files(project) == kept


@sweep(commits=[True, False], method=METHODS, in_gate=[(False, "--rebase")])
def test_follower_does_not_bring_back_the_work_that_was_given_up_below_it(project, user, commits, method):
    start_chain(project, "abc", commits=commits)
    user.accept("b", "c")
    user.go_on("b", without=["a"])
    project.merge("c", "@b", method, "--yes")
    assert list_files(project) == ["b", "c"]


def test_task_stays_on_the_work_that_its_change_needs(project, user):
    project.save(start_task(project, "a"), {"rates": "a\n"})
    project.save(start_task(project, "b", "a"), {"rates": "b\n"})
    assert "wt/b stays on wt/a, since it has a conflict in rates" in user.go_on("b", without=["a"])["fault"]
    assert read_base(project, "b") == "wt/a"


def test_newer_commits_of_the_target_stay_in_the_moved_task(project, user):
    start_siblings(project, "a")
    project.save(project.work, {"news": "news\n"})
    start_siblings(project, "b")
    user.go_on("b", "a")
    assert list_folder(project, "b") == ["a", "b", "news"]
    assert [file.path for file in changes.read_git_snapshot(str(project.tree("b"))).files] == ["b"]


@pytest.mark.usefixtures("colleague")
def test_refusal_changes_nothing(project, user):
    start_chain(project, "ab")
    start_siblings(project, "cd")
    project.git("push", "-qu", "origin", "wt/c")
    project.git("branch", "develop")
    project.run("worktree-new", "e", "--base", "develop", "--no-row")
    project.register_agent("e", last_seen=LONG_AGO)
    project.save(project.tree("e"), {"e": "e\n"})
    user.reject("d")
    before = project.git("for-each-ref", "refs/heads"), files_in(project.tree("a").parent)
    for task, picked, reason in (
        ("a", "a", "circle"),
        ("a", "b", "wt/b builds on wt/a, so that would make a circle"),
        ("a", "cb", "circle"),
        ("a", "cd", "wt/d was rejected"),
        ("a", "e", "wt/e is to land on develop, and not on main"),
        ("a", "", "Name at least one"),
        ("c", "a", "wt/c has been pushed"),
    ):
        assert reason in user.go_on(task, *picked)["fault"]
        assert (project.git("for-each-ref", "refs/heads"), files_in(project.tree("a").parent)) == before, reason


@sweep(commits=[True, False], in_gate=[(False,)])
def test_conflict_changes_nothing_until_the_agent_has_resolved_it(project, user, commits):
    start_rivals(project, commits=commits)
    prompt = user.go_on("b", "a")["send_back"]["prompt"]
    assert "Your branch wt/b conflicts with wt/a:\n- rates" in prompt
    assert (read_base(project, "b"), (project.tree("b") / "rates").read_text()) == ("main", "b\n")
    resolve_as_asked(project, "b", prompt)
    assert read_base(project, "b") == "wt/a"
    user.accept("a", "b")
    assert "2 land together" in project.merge("b", "@a", "--yes")
    assert (project.work / "rates").read_text() == "a\nb\n"


def test_conflict_between_picked_tasks_goes_to_the_upper_one(project, user):
    start_rivals(project)
    start_siblings(project, "c")
    result = user.go_on("c", "a", "b")
    assert "has to resolve a conflict first" in result["sentence"]
    assert list_folder(project, "c") == ["c"]
    resolve_as_asked(project, "b", result["send_back"]["prompt"])
    user.go_on("c", "a", "b")
    assert (project.tree("c") / "rates").read_text() == "a\nb\n"


@sweep(commits=[True, False], in_gate=[(False,)])
def test_rejecting_the_picked_task_keeps_its_work_out(project, user, commits):
    start_siblings(project, "ab", commits=commits)
    user.go_on("b", "a")
    user.accept("b")
    user.reject("a")
    assert "which you rejected" in project.merge("b", "--into", "main", "--yes", code=1)
    user.unblock("b")
    project.merge("b", "--yes")
    assert list_files(project) == ["b"]


def test_conflicts_are_forecast_across_chains_and_laid_to_the_task_that_has_them(project):
    project.save(project.work, {"rates": "".join(f"{number}\n" for number in range(20)), "taxes": "0\n"})
    rates = (project.work / "rates").read_text()
    project.save(start_task(project, "a"), {"rates": f"a{rates}"})
    project.save(start_task(project, "b", "a"), {"rates": f"a{rates}b\n", "taxes": "b\n"})
    project.save(start_task(project, "c"), {"rates": f"c{rates}"})
    project.save(start_task(project, "d"), {"taxes": "d\n"})
    assert forecast(project, "abcd") == {"a": ["wt/c"], "b": ["wt/d"], "c": ["wt/a"], "d": ["wt/b"]}


@pytest.mark.parametrize("how", ["--merge", "--together"])
@pytest.mark.usefixtures("colleague")
def test_task_that_is_left_out_names_its_sibling(project, how):
    start_rivals(project)
    output = project.merge("a", "@b", how, "--yes", code=1)
    assert output.count("wt/b conflicts with wt/a in rates") == 2  # in the plan, and in the result
    assert "conflicts with main" not in output


@over_socket_in_gate
@pytest.mark.usefixtures("forked_subprocesses")
async def test_round_proposes_the_rival_and_lets_the_user_tick_others(project, comm_home):
    start_rivals(project, commits=False)
    start_siblings(project, "c", commits=False)
    async with open_on_idle_agents(project, comm_home) as opened:
        await press_on(opened, "b", "f")
        await see(opened, "B lets it build on")
        await opened.pilot.press("B")
        await see(opened, "conflicts in rates")
        await see(opened, "build on 1 ticked task")
        await opened.pilot.press("tab")
        await see(opened, "build on this one")
        await opened.pilot.press("down", "enter")
        await opened.until(lambda: "Your task now goes on from" in str(read_inbox(comm_home, "b")))
    assert (read_base(project, "b"), list_folder(project, "b")) == ("wt/c", ["c", "rates"])


@pytest.mark.stress
@pytest.mark.usefixtures("forked_subprocesses")
async def test_unticking_parts_a_task_from_the_one_below_it(project, comm_home):
    start_chain(project, "ab")
    async with open_on_idle_agents(project, comm_home) as opened:
        await press_on(opened, "b", "f")
        await see(opened, "Builds on")
        await opened.pilot.press("B")
        await see(opened, "it builds on this now")
        await opened.pilot.press("tab")
        await see(opened, "do without 1 task")
        await opened.pilot.press("enter")
        await see(opened, "It no longer builds on")
    assert (read_base(project, "b"), list_folder(project, "b")) == ("main", ["b"])


@pytest.mark.usefixtures("forked_subprocesses")
async def test_merge_dialog_has_a_conflict_between_its_tasks_resolved(project, comm_home):
    project.git("config", "sot-tui.check", "true")
    start_rivals(project)
    async with open_on_idle_agents(project, comm_home) as opened:
        for name in "ab":
            await accept_tasks(opened, name)
            await wait_for_cause(opened, name, Cause.ACCEPTED)
        await opened.pilot.press("M")
        await see(opened, "r resolve first")
        await opened.pilot.press("r")
        await opened.until(lambda: "Your branch wt/b conflicts with wt/a" in str(read_inbox(comm_home, "b")))
    assert list_files(project) == []


@pytest.mark.usefixtures("forked_subprocesses")
async def test_task_left_out_of_a_request_goes_on_from_its_rival_and_joins_that_request(project, comm_home, colleague):
    project.git("config", "sot-tui.check", "true")
    project.git("config", "sot-tui.method", "pr")
    start_rivals(project)
    async with open_on_idle_agents(project, comm_home) as opened:
        for name in "ab":
            await accept_tasks(opened, name)
            await wait_for_cause(opened, name, Cause.ACCEPTED)
        await opened.pilot.press("M")
        await see(opened, "(y)")
        await opened.pilot.press("y")
        await wait_for_cause(opened, "b", Cause.CONFLICT)
        await opened.pilot.press("escape")
        await see(opened, "It conflicts with wt/a in rates")
        opened.nav.select("b")
        await opened.pilot.press("E")
        await opened.until(lambda: "git rebase --onto" in str(read_inbox(comm_home, "b")))
        resolve_as_asked(project, "b", str(read_inbox(comm_home, "b")))
        project.git("config", "sot-tui.method", "merge")  # as if the user had chosen the request in the dialog
        await wait_for_cause(opened, "b", Cause.NO_CHECK)
        await accept_tasks(opened, "b")
        await wait_for_cause(opened, "b", Cause.ACCEPTED)
        await opened.pilot.press("M")
        await see(opened, "Send 2 tasks as one pull request")
        await see(opened, "(y)")
        await opened.pilot.press("y")
        await opened.until(lambda: project.git("show", f"origin/{colleague.branch}:rates") == "a\nb\n")


@sweep(working=["a", "b"], in_gate=[("a",)])
def test_no_task_is_moved_while_an_agent_of_the_chain_works(project, user, working):
    start_siblings(project, "ab")
    project.register_agent(working, state="working")
    before = project.git("for-each-ref", "refs/heads")
    assert "has not finished its turn" in user.go_on("b", "a")["fault"]
    assert project.git("for-each-ref", "refs/heads") == before
