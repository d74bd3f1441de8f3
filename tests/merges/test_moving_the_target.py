"""The target moves completely or not at all, one merge at a time, and never over the user's files."""

import fcntl
import os
from contextlib import ExitStack

import pytest
from msgspec.structs import astuple

from sot_tui.agents.occupant import AgentOrShellInFolder
from sot_tui.base import paths
from sot_tui.base.errors import RefusedError
from sot_tui.comm.home import get_current_comm_home
from sot_tui.git.merges import fast_forward, locking, moving, records, target, uncommitted
from sot_tui.git.merges.build import BuiltMergeCommit
from sot_tui.git.merges.context import MergeFailureReason
from sot_tui.git.merges.inspection import ABSENT_MODE, ChangedPath
from sot_tui.git.merges.plan import MergeOptions
from sot_tui.git.merges.planning import plan_merge
from tests.merges.prepared import catch_stop

pytestmark = pytest.mark.guard


def forward(repo, new=""):
    fast_forward.fast_forward_checked_out_branch(str(repo.main), "main", repo.base, new or repo.head(), "wt/a", ())


def find_interrupted(repo):
    return fast_forward.find_interrupted_fast_forward(str(repo.main), str(repo.git_folder))


def write_journal(repo, *words):
    repo.write(repo.git_folder, {fast_forward.JOURNAL_FILE: " ".join(words)})


def read_journal(repo):
    return (repo.git_folder / fast_forward.JOURNAL_FILE).read_text()


def test_kill_during_a_fast_forward_would_leave_a_journal_and_git_running(repo, monkeypatch):
    seen = []
    repo.configure('branch "main"', mergeOptions="--no-ff --squash --verify-signatures")
    repo.install_hook("post-merge", f'kill -s 0 -- "-$PPID" && echo detached >{repo.log}')
    with ExitStack() as stack:

        def flush(journal):
            stack.callback(os.close, os.dup(journal))  # as a process that a hook leaves running
            seen.append((find_interrupted(repo), fast_forward.is_fast_forward_in_progress(str(repo.main))))

        monkeypatch.setattr(os, "fsync", flush)
        forward(repo)
        assert not fast_forward.is_fast_forward_in_progress(str(repo.main))
    assert seen == [((repo.base, repo.head()), True)]
    assert (repo.tip(), read_journal(repo), repo.read_log()) == (repo.head(), "", ["detached"])


def test_fast_forward_is_refused_if_the_user_has_switched_branches(repo):
    repo.git("switch", "-c", "mine")
    with pytest.raises(RefusedError, match="has just changed"):
        forward(repo)
    assert repo.tip("mine") == repo.base


def test_branch_of_a_checkout_does_not_move_if_the_disk_is_full(repo, monkeypatch):
    monkeypatch.setattr(os, "statvfs", lambda _: os.statvfs_result((4096, 4096, 1000, 0, 0, 0, 0, 0, 0, 255)))
    with pytest.raises(RefusedError, match="not enough free disk space"):
        forward(repo)
    assert repo.tip() == repo.base


def test_branch_moves_in_neither_direction_if_an_ignored_file_is_in_the_way(repo):
    repo.write(repo.main, {"a": "mine\n", ".git/info/exclude": "a\n"})
    with pytest.raises(RefusedError):
        forward(repo)
    with pytest.raises(RefusedError):
        fast_forward.rewind_branch(str(repo.main), "main", repo.base, repo.head())
    assert (repo.main / "a").read_text() == "mine\n"


def test_failed_fast_forward_restores_only_the_files_that_git_wrote(repo):
    new = repo.commit(repo.a, {"one": "theirs\n"})
    repo.write(repo.main, {"two": None})
    repo.lock_branch("main")
    with pytest.raises(RefusedError, match="lock"):
        forward(repo, new)
    assert (repo.git("status", "--porcelain"), repo.tip()) == (" D two", repo.base)


def test_fast_forward_fails_and_keeps_the_file_if_the_user_commits_at_that_moment(repo, monkeypatch):
    monkeypatch.setattr(os, "fsync", lambda _: repo.commit(repo.main, {"a": "a\n"}, "Mine"))
    with pytest.raises(RefusedError):
        forward(repo)
    assert repo.git("status", "--porcelain") == ""


def test_fast_forward_keeps_its_journal_if_the_files_cannot_be_restored(repo):
    repo.git("read-tree", "wt/a")
    repo.write(repo.git_folder, {"index.lock": ""})
    with pytest.raises(RefusedError, match="Try again to repair"):
        forward(repo)
    assert repo.head() in read_journal(repo)


def test_rewind_checks_whether_the_branch_moved_when_git_reports_a_failure(repo):
    lock = repo.lock_branch("wt/a")
    with pytest.raises(RefusedError):
        fast_forward.rewind_branch(str(repo.a), "wt/a", repo.head(), repo.base)
    assert (repo.a / "a").exists()
    lock.unlink()
    repo.install_hook("post-checkout", "exit 1")
    fast_forward.rewind_branch(str(repo.b), "wt/b", repo.head("b"), repo.base)
    assert repo.tip("wt/b") == repo.base


def test_repair_deletes_only_what_git_wrote_if_files_were_edited_after_the_kill(repo):
    text = "x" * 1024
    mine = {"edited": "y" * 512, "shortened": "x" * 5}
    written = {"whole": text, "half": text[:512], "filtered": text}
    for name in ("link", "relinked"):
        (repo.a / name).symlink_to("one")
    new = repo.commit(repo.a, dict.fromkeys([*written, *mine, "folder/file"], text))
    repo.write(repo.main, {**written, **mine, "../outside/file": text, ".git/info/attributes": "filtered filter=bad"})
    repo.configure('filter "bad"', smudge="false", required="true")
    for name, to in (("link", "one"), ("relinked", "two"), ("folder", "../outside")):
        (repo.main / name).symlink_to(to)
    write_journal(repo, repo.base, new, "1")
    fast_forward.undo_interrupted_fast_forward(str(repo.main))
    assert set(os.listdir(repo.main)) == {".git", ".gitignore", "one", "two", "relinked", "folder", *mine}
    assert ((repo.root / "outside/file").exists(), read_journal(repo)) == (True, "")


def test_outdated_journal_does_not_count_as_an_interrupted_merge(repo):
    for commits in ((repo.head("b"), repo.head()), (repo.base, "1" * 40)):
        write_journal(repo, *commits, "1")
        assert find_interrupted(repo) is None
    write_journal(repo, repo.base, repo.head(), "1")
    assert find_interrupted(repo)
    repo.git("reset", "--soft", "wt/a")
    repo.git("reset", "--soft", repo.base)
    assert find_interrupted(repo) is None


def hold(stack, path, kind=fcntl.LOCK_EX):
    path.parent.mkdir(exist_ok=True)
    fcntl.flock(stack.enter_context(path.open("a")), kind)


@pytest.mark.parametrize(
    ("held", "gives_way"),
    [
        ("sot-tui/merge-lock", False),
        ("sot-tui/merge-lock", True),
        ("sot-tui/merge-waiting", True),
        (fast_forward.JOURNAL_FILE, False),
    ],
)
def test_merge_waits_for_the_lock_while_another_runs_or_is_ahead_of_it(repo, held, gives_way):
    common = str(repo.git_folder)
    must_give_way = []

    def release(_):
        must_give_way.append(locking.give_way_to_merges(repo.context, common).is_cancelled())
        assert len(must_give_way) == 1
        other.close()

    with ExitStack() as other:
        hold(other, repo.git_folder / held)
        repo.home.clock.on_sleep = release
        for _ in range(2):
            with locking.lock_repository(repo.context, common, str(repo.main), gives_way=gives_way):
                assert must_give_way == [(held, gives_way) == ("sot-tui/merge-lock", False) or "waiting" in held]


def test_merge_stops_if_it_is_cancelled_while_waiting_for_the_lock(repo):
    context = repo.context.replace(is_cancelled=lambda: bool(repo.home.clock.slept))
    common = str(repo.git_folder)
    with ExitStack() as stack:
        hold(stack, repo.git_folder / "sot-tui/merge-lock")
        repo.home.clock.on_sleep = lambda _: repo.home.clock.slept[1:] and stack.close()
        result = catch_stop(stack.enter_context, locking.lock_repository(context, common))
    assert result.failure is MergeFailureReason.CANCELLED
    assert locking.give_way_to_merges(context, common).is_cancelled()


def inspect(repo, *names, trees=None, occupants=()):
    changes = [ChangedPath(name, "100644" if name == "one" else ABSENT_MODE, "100644", "", "") for name in names]
    return target.inspect_target_checkout(trees or repo.planned().repo, "main", changes, occupants)


def test_blocker_says_why_the_checkout_of_the_target_is_unusable(repo):
    trees = repo.planned().repo
    main = trees.main
    other = trees.linked[0]
    twice = trees.replace(linked=(other.replace(branch="main"),))
    assert "Switch one of them" in inspect(repo, trees=twice).blocker
    assert "which is gone" in inspect(repo, trees=trees.replace(main=main.replace(missing=True))).blocker
    assert inspect(repo, trees=trees.replace(main=main.replace(bare=True))).folder == ""
    repo.write(repo.git_folder, {"index.lock": ""})
    assert "git has locked" in inspect(repo).blocker
    repo.write(repo.git_folder, {"rebase-merge/head-name": "refs/heads/main\n"})
    assert "a rebase is under way" in inspect(repo, trees=trees.replace(main=main.replace(branch=""))).blocker


def test_working_agent_blocks_the_target_only_if_it_is_in_that_checkout(repo):
    (repo.main / "inner").mkdir()
    (repo.root / "link").symlink_to(repo.main / "inner")
    for folder, blocks in ((repo.root / "link", True), (repo.a, False)):
        agent = AgentOrShellInFolder("api", str(folder), in_turn=True)
        assert ("api is working" in inspect(repo, occupants=[agent]).blocker) == blocks


def test_file_in_the_way_blocks_the_target_unless_a_killed_merge_wrote_it(repo):
    repo.write(repo.main, {"file": "", "two": "mine\n"})
    (repo.main / "link").symlink_to("gone")
    assert "would overwrite file" in inspect(repo, "file/new").blocker
    assert "would overwrite link" in inspect(repo, "link/new").blocker
    assert inspect(repo, *map(str, range(200))).blocker == ""
    write_journal(repo, repo.base, repo.head(), "1")
    assert astuple(inspect(repo, "file"))[1:3] == ("", True)


def test_plan_says_what_is_in_the_way_if_the_target_folder_is_in_use(project):
    def find_blocker(*occupants):
        return plan_merge(get_current_comm_home(), str(tree), occupants).target_blocker

    tree = project.agent("a", {"one": "theirs\n"})
    agent = AgentOrShellInFolder("api", str(project.work))
    assert find_blocker(agent) == ""
    assert "where api is working" in find_blocker(agent.replace(in_turn=True))
    project.write(project.work, {"one": "mine\n"})
    assert "has uncommitted changes to one" in find_blocker()
    project.git("checkout", "one")
    project.save(tree, {"new.o": "theirs\n"})
    project.write(project.work, {"new.o": "mine\n"})
    assert "git would overwrite new.o" in find_blocker()
    project.write(project.work, {".git/MERGE_HEAD": project.tip("wt/a")})
    assert "is under way" in find_blocker()


def built_task(plan, method="merge", commit=""):
    built = BuiltMergeCommit(commit or plan.source.head, plan.result.tree, plan.changes)
    return moving.BuiltTask(0, plan, MergeOptions(method), built, (), has_own_work=True)


def test_nothing_moves_if_cancelled_or_if_an_earlier_task_would_overwrite_a_file(repo):
    cancelled = repo.context.replace(is_cancelled=lambda: True)
    result = catch_stop(moving.move_target, cancelled, [built_task(repo.planned())], repo.base)
    assert result.failure is MergeFailureReason.CANCELLED
    repo.write(repo.main, {"a": "mine\n"})
    last = built_task(repo.planned("b").replace(onto=repo.head("b")), commit=repo.head())
    assert "would overwrite a" in catch_stop(moving.move_target, repo.context, [last], repo.base).message
    assert repo.tip() == repo.base


@pytest.mark.parametrize(
    ("method", "is_checked_out", "hooks"),
    [("merge", True, ["post-merge"]), ("squash", True, ["post-merge", "post-commit"]), ("squash", False, [])],
)
def test_completed_move_is_recorded_and_runs_only_the_hooks_of_its_method(repo, method, is_checked_out, hooks):
    if not is_checked_out:
        repo.git("switch", "--detach")
    for name in ("pre-commit", "post-commit", "post-merge"):
        repo.install_hook(name, f"echo {name} >>{repo.log}")
    with pytest.MonkeyPatch.context() as patch:
        started = []
        if not is_checked_out:  # an empty folder name would only make the hook fail
            patch.setattr(moving.project, "run_program", lambda *args: started.append(args))
        moving.move_target(repo.context, [built_task(repo.planned(), method)], repo.base)
    assert (repo.tip(), (repo.main / "a").exists()) == (repo.head(), is_checked_out)
    assert repo.read_log() + started == hooks
    (record,) = records.read_merge_records(repo.home, str(repo.git_folder))
    assert (record.old, record.new, record.earlier_refs) == (repo.base, repo.head(), "refs/heads/wt/a")


def test_move_does_not_overwrite_a_target_ref_that_has_just_moved(repo):
    repo.git("switch", "--detach")
    repo.git("branch", "--force", "main", "wt/b")
    with pytest.raises(RefusedError):
        moving.move_target(repo.context, [built_task(repo.planned())], repo.base)
    plan = repo.planned()
    in_place = plan.replace(source=plan.repo.main, uncommitted_fingerprint=uncommitted.fingerprint_files("", ()))
    with pytest.raises(RefusedError, match="but expected"):
        moving.land_commit(in_place, built_task(plan).built)
    assert repo.tip() == repo.head("b")


def test_record_lookup_waits_for_the_git_of_a_killed_merge_that_still_runs(repo):
    def finish(_):
        repo.git("update-ref", "refs/heads/main", repo.head())
        git_process.close()

    def find(merge_id):
        return records.find_record_of_completed_merge(repo.home, str(repo.main), merge_id)

    record = records.MergeRecord("x", "", "", "merge", "wt/a", repo.head(), "", "main", repo.base, repo.head())
    records.add_merge_records(repo.home, str(repo.git_folder), [record])
    assert find("x") is None
    with ExitStack() as git_process:
        hold(git_process, repo.git_folder / fast_forward.JOURNAL_FILE)
        repo.home.clock.on_sleep = finish
        assert (find("x"), find("other")) == (record, None)


def test_event_is_logged_as_one_inert_line_in_one_place(repo):
    records.log_merge_event(repo.context, "/src", "by the engine", succeeded=True)
    records.log_merge_event(repo.context.replace(log=None), "/src", "wt/a\n\x1b[2Jforged", succeeded=True)
    with open(paths.events_log_path(os.environ), encoding="utf-8") as log:
        (line,) = log
    assert ("wt/a" in line, "\x1b" in line, len(repo.events)) == (True, False, 1)
