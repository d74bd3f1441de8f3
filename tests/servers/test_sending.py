"""A local project's list is planned on a server, which gets the commits and only the secrets that were agreed."""

import itertools
import stat
import time

import pytest

from tests.compat.release import install
from tests.planned.night import git
from tests.servers.two_machines import CUTS, run_in_project
from tests.support.polling import until
from tests.support.second_machine import SYSTEM_PATH

pytestmark = pytest.mark.slow

TOPIC = "http://127.0.0.1:9/night\n"
LATER = time.strftime("at %H:%M", time.localtime(time.time() + 6 * 3600))


def test_first_plan_creates_the_copy_and_each_plan_sends_the_newest_commits_and_list(pair):
    pair.commit("unpushed")
    pair.write_list("one")
    shown = pair.plan("--dry-run")
    assert "The first plan creates ~/shop" in shown
    assert not pair.copy.exists()

    pair.send_project()
    pair.commit("newer")
    assert "your main, which is sent with the plan (1 new commit)" in pair.plan("--dry-run")
    assert pair.list_files(at=pair.copy) == {"unpushed"}

    pair.plan()
    pair.there.wait_for(**{"touch-one": "passed"})
    worktree = pair.atlas.home / "worktrees/shop-wt-touch-one"
    assert {"unpushed", "newer", "one"} <= {path.name for path in worktree.iterdir()}
    assert "already started as shop/touch-one@atlas" in pair.run("spawn", "--tasks", "TODO.md", "--dry-run", code=2)
    assert "sot-tui --on atlas merge --passed" in pair.run("merge", "--passed", code=1)


def test_line_that_has_run_on_the_laptop_is_left_out_on_the_server(pair):
    pair.write_list("one")
    pair.run("spawn", "--tasks", "TODO.md")
    pair.night.wait_for(**{"touch-one": "passed"})
    pair.send_project()
    pair.write_list("one", "two")
    shown = pair.plan("--dry-run")
    assert "left out, already started as shop/touch-one: touch one" in shown
    assert "shop/touch-two" in shown


@pytest.mark.guard
def test_servers_own_folder_is_never_taken(pair):
    pair.copy.mkdir()
    (pair.copy / "notes").write_text("mine\n")
    assert "is in use" in pair.ask("send_project", folder="~/shop")["sentence"]
    pair.write_list("one")
    assert "atlas:~/from-box/shop" in pair.plan()
    assert [path.name for path in pair.copy.iterdir()] == ["notes"]


@pytest.mark.guard
def test_secrets_travel_only_when_asked_and_replace_no_edit_there(pair):
    pair.night.machine.write(".config/sot/ntfy-url", TOPIC)
    pair.night.machine.write("../config/sot/ntfy-url", TOPIC)
    pair.write_list("one")
    assert "atlas lacks .env, your phone's address" in pair.plan("--when", LATER)
    assert not (pair.copy / ".env").exists()
    assert not list(pair.atlas.folder.rglob("ntfy-url"))

    secrets = pair.ask("propose_copy")["proposal"]["secrets"]
    assert secrets == {"files": [".env"], "has_phone": True}
    assert not pair.ask("send_secrets", secrets={"files": ["../home/.gitconfig"]})["good"]
    assert pair.ask("send_secrets", secrets=secrets)["good"]
    assert stat.S_IMODE((pair.copy / ".env").stat().st_mode) == 0o600
    assert [path.read_text() for path in pair.atlas.folder.rglob("ntfy-url")] == [TOPIC]

    (pair.project / ".env").write_text("KEY=2\n")
    pair.write_list("two")
    assert "atlas lacks your latest .env" in pair.plan("--when", LATER)
    assert (pair.copy / ".env").read_text() == "KEY=1\n"
    assert pair.ask("send_secrets", secrets=secrets)["good"]
    assert (pair.copy / ".env").read_text() == "KEY=2\n"

    (pair.copy / ".env").write_text("KEY=there\n")
    (pair.project / ".env").write_text("KEY=3\n")
    assert pair.ask("propose_copy")["proposal"]["secrets"] == {"files": [], "has_phone": False}
    assert pair.ask("send_secrets", secrets=secrets)["good"]
    assert (pair.copy / ".env").read_text() == "KEY=there\n"


def test_uncommitted_file_that_a_task_names_is_attached_and_sent_with_the_plan(pair):
    pair.send_project()
    (pair.project / "SPEC.md").write_text("Round per line\n")
    request = {"tasks": [], "source": {"text": "- touch one\n- cat SPEC.md\n"}, "attach_files": True}
    assert "SPEC.md" not in str(pair.ask("plan_tasks", preview=True, **request)["warnings"])
    assert not list(pair.atlas.folder.rglob("SPEC.md"))

    assert pair.ask("plan_tasks", **request)["good"]
    (copy,) = pair.atlas.folder.rglob("SPEC.md")
    assert copy.read_text() == "Round per line\n"
    heard = pair.atlas.home / "heard"
    until(lambda: str(copy) in heard.read_text(), heard.read_text)
    assert heard.read_text().count("Your worktree lacks") == 1


@pytest.mark.guard
def test_commands_are_proposed_on_the_server_and_not_approved(pair):
    assert pair.ask("send_project", folder="~/shop")["good"]
    question = pair.atlas.run_engine_command("read_project_settings", folder=str(pair.copy))["question"]
    assert (question["current"]["setup"], question["is_setup_approved"]) == ("touch installed", False)

    git(pair.copy, "config", "sot-tui.setup", "make there")
    git(pair.project, "config", "sot-tui.setup", "make here")
    git(pair.project, "config", "sot-tui.check", "make test")
    assert not pair.ask("send_branches")["fault"]
    assert [git(pair.copy, "config", f"sot-tui.{key}") for key in ("setup", "check")] == ["make there\n", "make test\n"]


@pytest.mark.guard
def test_diverged_copy_keeps_its_commits_and_a_rewritten_branch_is_followed(pair):
    pair.commit("first")
    pair.send_project()
    git(pair.project, "commit", "-q", "--amend", "-m", "Reworded")
    assert not pair.ask("send_branches")["fault"]
    assert pair.get_tip(at=pair.copy) == pair.get_tip()

    pair.commit("own", at=pair.copy)
    own = pair.get_tip(at=pair.copy)
    pair.commit("second")
    pair.write_list("one")
    assert "main on atlas has 1 commit that yours lacks" in pair.plan("--dry-run")
    assert "main on atlas has 1 commit that yours lacks" in pair.plan(code=1)
    assert pair.get_tip(at=pair.copy) == own

    assert f"main-kept-{own[:7]}" in pair.ask("send_branches")["way_on"]
    assert not pair.ask("send_branches", sets_own_work_aside=True)["fault"]
    assert (pair.get_tip(at=pair.copy), pair.get_tip(f"main-kept-{own[:7]}", pair.copy)) == (pair.get_tip(), own)


@pytest.mark.guard
def test_edit_in_the_copy_is_not_overwritten(pair):
    pair.commit("rates")
    pair.send_project()
    (pair.copy / "rates").write_text("edited there\n")
    pair.commit("rates", "edited here\n")
    assert "uncommitted changes to rates" in pair.ask("send_branches")["fault"]
    assert (pair.copy / "rates").read_text() == "edited there\n"


def test_plan_names_what_the_server_lacks(pair):
    pair.commit(".gitmodules", '[submodule "lib"]\npath = vendor/lib\nurl = ../lib\n')
    pair.commit("art/.gitattributes", "*.psd filter=lfs\n")
    pair.write_list("one")
    shown = pair.plan("--dry-run")
    assert "atlas lacks vendor/lib" in shown
    assert "Git LFS" in shown
    pair.send_project()
    assert "Claude Code seems not to be logged in" in pair.plan("--dry-run")
    (pair.atlas.home / ".claude").mkdir(exist_ok=True)
    (pair.atlas.home / ".claude/.credentials.json").write_text("{}")
    assert "logged in" not in pair.plan("--dry-run")
    assert "On atlas: robin was not found" in pair.plan("--dry-run", "--agent", "robin", code=1)
    (pair.atlas.home / ".local/bin/claude").unlink()
    assert "On atlas: claude was not found" in pair.plan("--dry-run", code=1)


def test_plan_in_the_servers_own_clone_warns_of_what_that_lacks(pair):
    pair.commit("TODO.md", "- [ ] touch old\n")
    git(pair.atlas.home, "clone", "-q", str(pair.project), "clone")
    git(pair.atlas.home, "init", "-qb", "main", "other")
    pair.commit("unrelated", at=pair.atlas.home / "other")
    assert "yours" not in pair.run("spawn", "atlas:clone", "--tasks", "TODO.md", "--dry-run")

    pair.commit("TODO.md", "- [ ] touch new\n")
    pair.night.machine.write(".config/sot/ntfy-url", TOPIC)
    pair.night.machine.write("../config/sot/ntfy-url", TOPIC)
    shown = pair.run("spawn", "atlas:clone", "--tasks", "TODO.md", "--dry-run")
    for lack in ("lacks 1 commit of your main", "TODO.md on atlas differs", "will not reach your phone"):
        assert lack in shown
    assert "your main" not in pair.run("spawn", "atlas:other", "--tasks", "TODO.md", "--dry-run")


def test_restricted_key_gets_one_sentence_and_creates_nothing(pair):
    pair.atlas.set_login('SSH_ORIGINAL_COMMAND="$1" sot-tui machine serve')
    pair.write_list("one")
    (sentence,) = pair.plan(code=1).splitlines()
    assert "may run only `sot-tui machine serve`" in sentence
    assert not pair.copy.exists()


@pytest.mark.timeout(300)
def test_server_of_an_earlier_release_gets_one_sentence_and_creates_nothing(other_machines, night, tmp_path):
    atlas = other_machines.add("atlas")
    commands = install("f219219", tmp_path)
    atlas.set_login(PATH=f"{commands}:{SYSTEM_PATH}")
    (night.project / "TODO.md").write_text("- [ ] touch one\n")
    (sentence,) = run_in_project(
        night, night.project, "--on", "atlas", "spawn", "--tasks", "TODO.md"
    ).stderr.splitlines()
    assert "sot-tui machine add atlas" in sentence
    assert not (atlas.home / "shop").exists()


def assert_is_planned_once_after_cut(pair):
    name = pair.project.name
    pair.plan("--when", LATER, code=None)
    tasks = [task for task in pair.there.lines() if task.startswith(f"{name}/")]
    assert sorted(tasks) == [f"{name}/touch-one", f"{name}/touch-two"]
    assert pair.get_tip(at=pair.atlas.home / name) == pair.get_tip()
    assert list(pair.atlas.home.glob(f"{name}*")) == [pair.atlas.home / name]


@pytest.mark.parametrize(
    ("step", "side", "containing"),
    [
        pytest.param(1, "reply", "create_copy", marks=pytest.mark.stress),
        pytest.param(1, "request", "receive-pack", marks=pytest.mark.stress),
        pytest.param(2, "reply", "plan_tasks", marks=pytest.mark.guard),
    ],
)
def test_list_is_planned_once_if_the_link_is_cut_at_a_change(pair, step, side, containing):
    pair.write_list("one", "two")
    pair.cut_link_at(step, side, containing)  # the first `plan_tasks` is the preview
    pair.plan("--when", LATER, code=None)
    assert pair.was_link_cut
    assert_is_planned_once_after_cut(pair)


@pytest.mark.timeout(600)
@pytest.mark.parametrize(("side", "first", "stride"), CUTS)
def test_list_is_planned_once_whichever_step_of_sending_is_cut(pair, side, first, stride):
    for step in itertools.count(first, stride):
        pair.project = pair.night.add_project(f"shop{step}")
        pair.write_list("one", "two")
        pair.cut_link_at(step, side)
        pair.plan("--when", LATER, code=None)
        if not pair.was_link_cut:
            break
        assert_is_planned_once_after_cut(pair)
    assert step > 8
