"""Work on a server lands on the laptop's branch, once, and the server cleans up only after that."""

import itertools
import json

import pytest

from tests.planned.night import CHECK, git
from tests.servers.hostile_work import write_files
from tests.servers.two_machines import CUTS

pytestmark = pytest.mark.slow


def count_commits_with(pair, name, branch="main"):
    return len(git(pair.project, "log", "--format=%H", "--no-merges", branch, "--", name).split())


def test_two_nights_land_here_without_an_amended_commit_and_a_landing_can_be_undone(pair):
    pair.commit("keys")
    pair.finish_night("one", "two")
    git(pair.project, "mv", "keys", "rates")
    git(pair.project, "commit", "--amend", "--no-edit")
    pair.commit("between")
    assert "Landed 2 tasks from atlas on main" in pair.merge("--passed")
    assert pair.list_files() == {"one", "two", "rates", "between"}
    assert count_commits_with(pair, "keys") == 0
    assert (pair.project / "one").exists()
    assert set(git(pair.project, "log", "--format=%ae %ce").split()) == {"test@example.org"}
    assert (pair.list_worktrees(), pair.get_tip(at=pair.copy)) == ([], pair.get_tip())
    assert git(pair.project, "for-each-ref", "refs/sot-tui/incoming") == ""

    pair.write_list("one", "two", "three")
    assert pair.run("spawn", "--tasks", "TODO.md", "--dry-run").count("already merged") == 2
    pair.plan()
    pair.there.wait_for(**{"touch-three": "passed"})
    assert pair.list_worktrees() == ["touch-three"]
    assert "is built on the merge" in pair.run("merge", "--undo", code=1)

    before = pair.get_tip()
    pair.run("merge", "shop/touch-three@atlas", "--commit", "--squash")
    assert "three" in pair.list_files()
    pair.atlas.project = pair.copy
    assert "Undo it there" in pair.atlas.run_engine_command("plan_merge_undo", folder=str(pair.copy))["fault"]
    assert "On atlas: “touch three”" in pair.run("merge", "--undo", "--dry-run")
    assert "Its tasks are back on atlas" in pair.run("merge", "--undo")
    assert (pair.get_tip(), pair.get_tip(at=pair.copy), pair.list_worktrees()) == (before, before, ["touch-three"])
    assert "already started as shop/touch-three@atlas" in pair.run("spawn", "--tasks", "TODO.md", "--dry-run", code=2)


@pytest.mark.guard
def test_offer_moves_and_removes_nothing_until_it_is_fetched(pair):
    pair.finish_night("one")
    start = pair.get_tip()
    assert "Ready for box to fetch" in pair.offer()
    pair.wait_for_phases("landing")
    arrival = pair.ask("fetch_offer")["arrival"]
    assert dict(arrival["facts"])["Files"] == "one"
    assert (pair.get_tip(), pair.get_tip(at=pair.copy), pair.list_worktrees()) == (start, start, ["touch-one"])

    git(pair.project, "config", "sot-tui.check", "make stricter")
    assert "and yours is `make stricter`" in str(pair.ask("fetch_offer")["arrival"]["facts"])
    git(pair.project, "config", "sot-tui.check", CHECK)

    pair.commit("meanwhile")
    assert "main has moved meanwhile" in pair.ask("land_offer", commit=arrival["commit"])["sentence"]
    assert pair.ask("fetch_offer")["arrival"]["is_outdated"]
    pair.wait_for_phases("to_review")
    pair.merge("--passed")
    assert pair.list_files() == {"one", "meanwhile"}


@pytest.mark.guard
def test_commit_hook_judges_the_work_here_and_only_once_the_user_has_confirmed(pair):
    pair.finish_night("one")
    seen = pair.project.parent / "seen"
    write_files(pair.project, {".git/hooks/pre-commit": f"#!/bin/sh\ngit diff --cached --name-only >>'{seen}'\n"})
    pair.offer()
    arrival = pair.ask("fetch_offer")["arrival"]
    assert "with your rights: pre-commit" in dict(arrival["facts"])["Hooks"]
    assert not seen.exists()
    assert pair.ask("land_offer", commit=arrival["commit"])["good"]
    assert seen.read_text() == "one\n"


@pytest.mark.guard
def test_landing_runs_no_other_hook_and_overwrites_no_file_here(pair):
    pair.finish_night("one")
    ran = pair.project.parent / "hooks that ran"
    for name in ("post-merge", "pre-push", "reference-transaction", "post-checkout", "post-index-change"):
        hook = pair.project / ".git/hooks" / name
        hook.parent.mkdir(exist_ok=True)
        hook.write_text(f"#!/bin/sh\necho {name} >> '{ran}'\n")
        hook.chmod(0o755)
    (pair.project / "one").write_text("mine\n")
    assert "would overwrite one" in pair.merge("--passed", code=1)
    assert ((pair.project / "one").read_text(), pair.list_worktrees()) == ("mine\n", ["touch-one"])
    (pair.project / "one").unlink()
    pair.merge("--passed")
    assert pair.list_files() == {"one"}
    assert not ran.exists(), ran.read_text()


@pytest.mark.stress
def test_work_lands_on_a_new_branch_here(pair):
    pair.finish_night("one")
    pair.merge("--passed", "--into", "tonight")
    assert (pair.list_files(), pair.list_files("tonight"), pair.list_worktrees()) == (set(), {"one"}, [])
    assert "already merged" in pair.run("spawn", "--tasks", "TODO.md", "--dry-run", code=2)
    pair.merge("--undo")
    assert (pair.list_files("tonight"), pair.list_worktrees()) == (set(), ["touch-one"])


@pytest.mark.guard
def test_offer_that_the_user_withdraws_or_rejects_does_not_land(pair):
    def assert_nothing_can_land():
        assert pair.ask("fetch_offer")["fault"]
        assert (pair.list_files(), pair.list_worktrees()) == (set(), ["touch-one"])

    pair.finish_night("one")
    pair.offer()
    assert "Withdrew" in pair.merge("--undo")
    assert_nothing_can_land()

    assert "Ready for box to fetch" in pair.offer()
    key = pair.atlas.ask("tui.agent", name="shop/touch-one")["key"]
    assert pair.atlas.run_engine_command("reject_task", agent=key)["good"]
    assert_nothing_can_land()


@pytest.mark.guard
def test_server_can_neither_get_nor_move_a_branch_that_it_was_not_sent(pair):
    pair.finish_night("one")
    git(pair.project, "switch", "-qc", "private")
    pair.commit("plans")
    private = pair.get_tip("private")
    git(pair.project, "switch", "-q", "main")
    pair.offer()
    file = next(pair.atlas.folder.rglob("offers.json"))
    stored = json.loads(file.read_text())
    stored["offers"][0]["target"] = "private"
    file.write_text(json.dumps(stored))
    assert "which you have not sent there" in pair.ask("fetch_offer")["fault"]
    assert private not in git(pair.copy, "cat-file", "--batch-all-objects", "--batch-check")


def assert_lands_once_after_cut(pair, name):
    if name not in pair.list_files():
        assert pair.list_worktrees() == [f"touch-{name}"]
    pair.merge("--passed", "--squash", code=None)
    assert count_commits_with(pair, name) == 1
    assert (pair.list_worktrees(), pair.get_tip(at=pair.copy)) == ([], pair.get_tip())
    assert "already merged" in pair.run("spawn", "--tasks", "TODO.md", "--dry-run", code=2)


@pytest.mark.parametrize(
    ("step", "side", "containing", "has_landed"),
    [
        pytest.param(
            1, "reply", "merge --passed", False, id="offered there, and not yet fetched", marks=pytest.mark.stress
        ),
        pytest.param(3, "request", "receive_branch", True, id="landed here, and not yet told", marks=pytest.mark.guard),
    ],
)
def test_work_lands_once_if_the_link_is_cut_while_only_one_machine_has_it(pair, step, side, containing, has_landed):
    pair.finish_night("one")
    pair.commit("day")
    pair.cut_link_at(step, side, containing)
    pair.merge("--passed", "--squash", code=None)
    assert pair.was_link_cut
    assert ("one" in pair.list_files(), pair.list_worktrees()) == (has_landed, ["touch-one"])
    assert_lands_once_after_cut(pair, "one")


@pytest.mark.timeout(900)
@pytest.mark.parametrize(("side", "first", "stride"), CUTS)
def test_work_lands_once_whichever_step_of_landing_is_cut(pair, side, first, stride):
    for step in itertools.count(first, stride):
        name = f"night{step}"
        pair.finish_night(name)
        pair.commit(f"day{step}")
        pair.cut_link_at(step, side)
        pair.merge("--passed", "--squash", code=None)
        if not pair.was_link_cut:
            break
        assert_lands_once_after_cut(pair, name)
    assert step > 10
