"""`sot-tui merge` and the start of a worktree, in real repositories."""

import json
import os
import pty
import subprocess

import pytest

from sot_tui.git.working_copy.processes_inside import find_process_in_folder
from tests.merges.project import LONG_AGO
from tests.support.screens.mail_fixtures import read_inbox

pytestmark = pytest.mark.e2e

LINES = "".join(f"line {number}\n" for number in range(30))


@pytest.mark.parametrize("old", [False, True], ids=["merge-tree", "temporary index"])
def test_merge_conflict_changes_nothing_and_is_sent_to_the_agent_as_a_task(project, old):
    path = {"PATH": project.wrap_git('case "$*" in *--write-tree*) exit 129;; esac')} if old else {}
    odd = "-ä \x1b]0;x\a\n"
    project.save(project.work, {"long": LINES})
    tree = project.agent("a", {odd: "theirs", "long": f"{LINES}more\n"})
    project.git("mv", "long", "moved")
    project.save(project.work, {odd: "ours"})
    project.box.join()
    project.register_agent("a")
    before = project.snapshot()
    assert "Conflicts -ä ␛]0;x␇␊ " in project.merge("a", "--ask-agent", code=1, **path)
    assert project.snapshot() == before
    assert "`git merge main`" in read_inbox(project.box.comm, "a")[0]["msg"]
    project.save(tree, {odd: "ours"})
    assert "Merged wt/a into main. Its folder stays: @a is running there" in project.merge("a", **path)
    assert (project.work / "moved").read_text() == f"{LINES}more\n"
    assert (project.tip("main^2"), project.git("status", "-s")) == (project.tip("wt/a"), "")


def test_work_after_a_squash_is_the_only_change_and_does_not_count_as_saved(project):
    tree = project.agent("a")
    first = project.tip("wt/a")
    project.merge("a", "--squash", "--keep")
    assert "would remove" in project.run("worktree-clean", "--dry-run")[0]
    project.save(tree, {"later": "x\n"})
    changes = json.loads(project.run("changes", "@a", "--json")[0])
    assert (changes["ahead"], [file["path"] for file in changes["files"]]) == (1, ["later"])
    amended = project.tip("wt/a")
    project.write(tree, {"a": "again\n"})
    project.git("commit", "--amend", "-qam", "Second round", at=tree)
    second = project.tip("wt/a")
    assert "1 commit is not in main" in project.run("worktree-clean")[0]
    assert "Removed its worktree and branch" in project.merge("a", "--squash")
    assert project.git("log", "--format=%s").splitlines() == ["Second round", "Write a", "one"]
    kept = {f"merged/wt/a/{first}", f"merged/wt/a/{second}", f"reflog/wt/a/{amended}"}
    kept |= {f"landed/{first}", f"landed/{second}"}
    assert set(project.git("for-each-ref", "--format=%(refname:strip=2)").split()) == {"main", *kept}


@pytest.mark.guard
def test_squash_does_not_overwrite_an_existing_ref_and_keeps_the_branch(project):
    tree = project.agent("a")
    other = project.tip("main")
    project.git("update-ref", ref := f"refs/sot-tui/merged/wt/a/{project.tip('wt/a')}", other)
    assert "could not be written" in project.merge("a", "--squash")
    assert (project.tip(ref), tree.exists()) == (other, True)


@pytest.mark.stress
def test_refusal_for_a_busy_target_says_who_holds_it_and_what_to_do_next(project):
    def refused(words):
        before = project.snapshot()
        assert words in project.merge("a", code=1)
        assert project.snapshot() == before

    project.agent("a", {"x.o": "tracked here", "one": "edited"})
    project.register_agent("boss", root=str(project.work), state="working", floor="user")
    refused("where boss is working. Try again when its turn has ended")
    project.register_agent("boss", root=str(project.work))
    project.write(project.work, {"one": "edited", "x.o": "ignored here"})
    refused("(used by boss), which has uncommitted changes")
    project.git("commit", "-qam", "Edit")
    refused("would overwrite x.o")
    project.git("-c", "sequence.editor=echo break >", "rebase", "-qi", "HEAD~")
    refused("a rebase is under way")
    project.git("rebase", "--abort")
    project.git("switch", "-qc", "other")
    project.merge("a")
    assert (project.git("show", "main:x.o"), (project.work / "x.o").read_text()) == ("tracked here", "ignored here")


def test_nothing_is_merged_if_the_check_fails_or_the_branch_moves_meanwhile(project):
    tree = project.agent("a")
    before = project.tip("main")
    project.git("config", "sot-tui.check", "echo broken $(cat a); exit 3")
    project.merge("a", "--dry-run")
    assert "broken a sot-tui merge: The check failed (exit 3)" in project.merge("a", code=1)
    project.git("config", "sot-tui.check", f"git -C {tree} commit -q --amend -m unseen")
    assert "has changed since you looked" in project.merge("a", code=1)
    project.write(tree, {"a": "edited"})
    assert project.tip("main") == before
    assert "Skips the check Updates The files in" in (said := project.merge("a", "--no-check"))
    assert "Left out 1 file not committed: a" in said
    assert (project.tip("main"), (tree / "a").read_text()) == (project.tip("wt/a"), "edited")


def test_only_ignored_files_that_the_set_up_did_not_make_keep_a_worktree(project):
    project.save(project.work, {".gitignore": "*.o\nconf\ndeps\n", ".worktreeinclude": "conf/\nloose\n"})
    project.write(project.work, {"conf/key": "secret", "loose": "not ignored", "x.o": "not named"})
    (project.work / "conf/key").chmod(0o600)
    project.set_command("setup", "mkdir -p web/deps && cp conf/key web/deps")
    project.git("config", "sot-tui.made", "deps")
    tree = project.new("a")
    assert sorted(path.name for path in tree.glob("[!.]*")) == ["conf", "one", "web"]
    assert (tree / "conf/key").stat().st_mode & 0o777 == 0o600
    project.register_agent("a", last_seen=LONG_AGO)
    project.write(tree, {"conf/key": "edited", "deps": "a file, not a folder"})
    assert "exist only there: conf/key, deps" in project.merge("a")
    project.write(tree, {"conf/key": "secret"})
    (tree / "deps").unlink()
    project.run("worktree-clean", "a")
    project.set_command("setup", "exit 4")
    assert "the set-up failed (exit 4)" in project.run("worktree-new", "b", code=1)[1]


def test_included_file_is_not_written_through_a_link_on_the_branch(project, tmp_path):
    (project.work / "conf").symlink_to(tmp_path)
    project.commit("link")
    (project.work / "conf").unlink()
    project.write(project.work, {".worktreeinclude": "*.o", "conf/a.o": "", "x.o": ""})
    assert (project.new("a") / "x.o").exists()
    assert not list(tmp_path.iterdir())


def test_refused_or_declined_merge_prints_one_sentence(project):
    tree = project.agent("a")
    before = project.snapshot()
    assert "choose one of" in project.merge("a", "--squash", "--pr", code=2)
    assert "no agent is called @b" in project.merge("b", code=1)
    assert "no branch main~0" in project.merge("a", "--into", "main~0", code=1)
    ours, theirs = pty.openpty()
    os.write(ours, b"\n")
    assert b"Cancelled" in project.box.run("merge", "@a", stdin=theirs, stdout=theirs, stderr=subprocess.PIPE)[2]
    os.close(ours)
    os.close(theirs)
    assert project.snapshot() == before
    project.git("switch", "-q", "--detach", at=tree)
    assert "detached" in project.merge("a", code=1)


@pytest.mark.skipif(not os.path.isdir("/proc/self"), reason="the trip wire looks at /proc")
def test_files_of_a_git_killed_halfway_are_rolled_back_but_edits_are_kept(project):
    project.agent("a", {"new/a": "a", "one": "changed", "z": "z"})
    project.install_git_triggers()
    before = project.snapshot()
    for wire in ({"AT_FILE": "kill $PPID"}, {"AT_REF": "exit 1"}):
        project.merge("a", code=1, **wire)
        assert project.snapshot() == before
    assert project.run_and_kill("merge", "@a", AT_FILE="kill -9 $(ps -o ppid= $PPID) $PPID")
    assert "index.lock" in project.merge("a", code=1)
    project.remove_git_locks()
    project.write(project.work, {"one": "change"})
    assert "uncommitted changes" in project.merge("a", code=1)
    assert (project.git("status", "-s"), (project.work / "one").read_text()) == (" M one\n", "change")


@pytest.mark.needs("flock")
def test_files_are_left_alone_if_the_user_reset_a_merge_that_outlived_the_command(project):
    project.agent("a")
    assert project.run_and_kill("merge", "@a", KILL_ON="--ff-only")
    assert project.tip("main") == project.tip("wt/a")
    project.git("reset", "--soft", "HEAD~")
    assert "uncommitted changes" in project.merge("a", code=1)


def test_git_query_of_a_dashboard_does_not_count_as_using_the_worktree(project):
    env = {**os.environ, "GIT_OPTIONAL_LOCKS": "0"}
    with subprocess.Popen(["git", "cat-file", "--batch"], cwd=project.work, env=env, stdin=subprocess.PIPE):
        assert not find_process_in_folder(str(project.work))


def test_new_or_changed_set_up_command_is_confirmed_once_in_a_terminal(project):
    def new(name, answer):
        ours, theirs = pty.openpty()
        os.write(ours, answer)
        said = project.box.run("worktree-new", name, stdin=theirs)[2]
        os.close(ours)
        os.close(theirs)
        assert b"\x1b" not in said
        return b"[y/N]" in said, (project.tree(name) / "ran").exists()

    project.git("config", "sot-tui.setup", "touch ran")
    assert [new("a", b"y\n"), new("b", b"\n")] == [(True, True), (False, True)]
    project.git("config", "sot-tui.setup", "touch ran #\x1b[2K\rnpm ci")
    assert new("c", b"\n") == (True, False)


def test_next_step_is_named_if_nobody_can_send_the_task(project):
    project.agent("a", {"same": "theirs"})
    project.save(project.work, {"same": "ours"})
    assert "Open the dashboard, or run sot-tui join here" in project.merge("a", "--ask-agent", code=1)


@pytest.mark.stress
def test_plan_and_dry_run_name_the_tasks_that_their_uncommitted_files_will_stop(project):
    project.agent("a")
    project.write(project.agent("b"), {"vectors": "1\n"})
    project.write(project.work, {"vectors": "1\n"})
    before = project.snapshot()
    assert "would overwrite vectors" in project.merge("b", "--commit", code=1)
    assert project.snapshot() == before
    assert "Merge 2 tasks into main" in project.merge("a", "@b", "--dry-run")
    for options in (["--dry-run"], []):
        output = project.merge("a", "@b", "--commit", *options, code=1)
        assert "Merge 1 task into main" in output
        assert "1 is left out: wt/b: main is checked out" in output
    assert (project.work / "a").exists()


def test_script_gets_the_files_committed_although_they_will_conflict(project):
    tree = project.agent("a")
    project.write(tree, {"one": "theirs\n"})
    project.save(project.work, {"one": "ours\n"})
    assert "conflicts with main in one" in project.merge("a", "--commit", "--yes", code=1)
    assert project.git("status", "--porcelain", at=tree) == ""
