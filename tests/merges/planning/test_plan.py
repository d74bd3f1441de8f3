"""A plan refuses what cannot land safely, and shows everything that the merge will run, skip or remove."""

import os
from types import SimpleNamespace

import pytest

from sot_tui.agents.occupant import AgentOrShellInFolder
from sot_tui.base.errors import RefusedError
from sot_tui.git import earlier_changes, worktree_journal
from sot_tui.git.branches import stacked
from sot_tui.git.merges import dry_run, fast_forward, messages, planning, prompts, wording
from sot_tui.git.merges.commits import OwnCommit
from sot_tui.git.merges.hooks import GitHook
from sot_tui.git.merges.inspection import MergeResultDefects
from sot_tui.git.merges.plan import MergeOptions
from sot_tui.git.remove_worktree import RemovalConsent
from tests.merges.prepared import raising, with_commits

pytestmark = pytest.mark.guard

MERGE, SQUASH, REBASE = (MergeOptions(method) for method in ("merge", "squash", "rebase"))
COMMIT = MERGE.replace(commit_message="Rest")
CONFLICTING = dry_run.TrialMergeResult("", ("one",))


@pytest.fixture
def plan(repo):
    return repo.planned()


def with_hooks(plan, *names):
    return plan.replace(hooks=tuple(GitHook(name, name) for name in names))


def test_problem_in_the_plan_is_named_as_a_blocker(plan):
    loose = plan.replace(uncommitted_files=("loose",))
    conflicting = plan.replace(result=CONFLICTING)
    in_place = loose.replace(source=plan.repo.main)
    rerere = {"rerere.enabled": "true"}
    for shown, options, words in (
        (plan, MergeOptions("pr"), "not a local merge"),
        (loose.replace(working_agent="api"), COMMIT, "api has not finished its turn"),
        (in_place, MERGE, "The files are not committed"),
        (in_place.replace(uncommitted_files=()), COMMIT, "No file is chosen"),
        (with_commits(plan, reverted=1), MERGE, "main has reverted 1 commit"),
        (with_commits(loose, own=()), MERGE, "nothing to merge until"),
        (conflicting, MERGE, "conflicts with main in one"),
        (with_commits(conflicting.replace(config=rerere), has_borrowed=True), MERGE, "conflicts"),
        (plan.replace(config=rerere, result=CONFLICTING.replace(differs_from_git=True)), MERGE, "conflicts"),
        (plan.replace(defects=MergeResultDefects(("one",))), MERGE, "conflict markers"),
        (plan.replace(defects=MergeResultDefects((), ("lib",))), MERGE, "submodule lib at a commit that is neither"),
        (with_commits(plan, needs_pull=True), SQUASH, "Pull main first"),
        (with_commits(plan.replace(config={"merge.ff": "only"}), behind=1), MERGE, "allows no merge commit"),
        (with_commits(plan.replace(config={"branch.main.mergeoptions": "--ff-only"}), behind=1), MERGE, "allows no"),
        (plan.replace(target_blocker="Busy"), MERGE, "Busy"),
    ):
        assert words in wording.describe_merge_blocker(shown, options), words
    assert wording.describe_merge_blocker(loose.replace(result=CONFLICTING), COMMIT) == ""  # it may be the fix


def test_plan_facts_say_what_the_merge_runs_skips_or_removes(repo, plan):
    removing = repo.planned(setup="install", check="test", teardown="down").replace(keep_reason="")
    loose = removing.replace(uncommitted_files=("loose",))
    keep = MERGE.replace(clean=False)
    for shown, options, label, words in (
        (removing, MERGE, "Removes", "wt/a"),
        (removing, keep, "Keeps", "wt/a"),
        (plan, MERGE, "Keeps", "wt/a"),
        (loose, COMMIT.replace(commit_message=""), "Removes", "wt/a"),
        (removing.replace(consent=RemovalConsent((".env",))), MERGE, "Deletes", ".env"),
        (removing, keep, "Set-up", "install"),
        (removing, keep, "Teardown", "down"),
        (with_commits(removing, own=()), MERGE, "Teardown", "down"),
        (plan, MERGE, "Check", "not tested"),
        (loose, MERGE, "Left out", "loose"),
        (loose, COMMIT, "First", "loose"),
        (plan.replace(result=CONFLICTING.replace(conflicts=("code",))), MERGE, "Conflicts", "code"),
        (with_commits(plan, snapshots=(("1", "wt/b"),)), MERGE, "Stacked", "It is squashed"),
        (with_hooks(plan, "pre-commit"), MERGE, "Hooks", "pre-commit"),
        (with_hooks(plan, "post-merge").replace(target_folder=""), MERGE, "Skips", "post-merge"),
    ):
        assert words in dict(wording.list_merge_plan_details(shown, options)).get(label, ""), label
    with_merges = with_commits(plan, has_borrowed=True, own=(OwnCommit("1", "Merge", is_merge=True),))
    assert with_merges.choose_method(REBASE) == "squash"


def test_only_the_tip_of_the_main_checkout_is_committed_in_place_on_its_own_target(plan):
    in_place = plan.replace(source=plan.repo.main, uncommitted_files=("chosen",), unchosen_files=("mine",))
    assert (in_place.is_in_place, in_place.files_left_out) == (True, ("mine",))
    for facts in ({"branch": "topic"}, {"path": plan.source.path}, {"head": plan.source.head}):
        other = in_place.replace(source=in_place.source.replace(**facts))
        assert (other.is_in_place, other.files_left_out) == (False, ("chosen", "mine"))
    assert planning.list_target_branches(plan) == ["main", "wt/b"]


def test_prompts_quote_untrusted_names_and_output_and_make_them_inert(plan):
    name = "x\x1b[2J"
    odd = with_commits(plan.replace(target="a;b", result=CONFLICTING, uncommitted_files=(name,)), behind=1)
    on_dropped_work = with_commits(odd, behind=0, earlier_tips=("1",), boundary="1")
    dropped = prompts.build_resolve_conflicts_prompt(on_dropped_work, [name], "merge")
    assert "git rebase --onto 'a;b' 1" in dropped
    texts = (
        prompts.build_resolve_conflicts_prompt(odd, [name], "merge"),
        prompts.build_restore_reverted_work_prompt(odd),
        prompts.build_failed_command_prompt(odd, "The check", [name]),
    )
    assert all("`git merge 'a;b'`" in text for text in texts)
    others = (prompts.build_failed_check_prompt(odd, name, "make", [name]), messages.suggest_commit_subject(odd, ""))
    assert "\x1b" not in "".join((*texts, *others))


def test_message_leaves_out_commits_that_do_not_belong_to_the_branch(repo, plan):
    other = repo.create_commit("main", message="Snapshot")
    earlier = repo.create_commit("main", message="Mine\n\nSquashed-from: 1234")
    own = (OwnCommit(other, "Snapshot", is_merge=False), OwnCommit(earlier, "Mine", is_merge=False))
    assert messages.default_squash_message(with_commits(plan, own=own, snapshots=((other, "wt/b"),)), SQUASH) == "Mine"
    hooked = with_hooks(with_commits(plan, own=own), "commit-msg")
    assert messages.default_squash_message(hooked, SQUASH.replace(subject="The task")).startswith("Snapshot")


def test_plan_is_refused_if_there_is_nothing_valid_to_merge(repo):
    def refuse(words, function, *args, **options):
        with pytest.raises(RefusedError, match=words):
            function(*args, **options)

    refuse("no base to merge into, and nothing to commit", repo.plan, repo.main)
    repo.write(repo.a, {"loose": ""})
    refuse("no base to merge into", repo.plan, repo.a, into="wt/a")
    refuse("There is no branch next", repo.replan, base="next")
    refuse("no commit in common", repo.replan, head=repo.create_commit("wt/a"))
    repo.configure(method="octopus")
    refuse("must be merge, squash", repo.replan)
    repo.git("switch", "--detach", at=repo.a)
    repo.write(repo.git_folder, {"worktrees/alpha-wt-b/rebase-merge/x": ""})
    refuse("its head is detached", repo.plan, repo.a)
    refuse("A rebase is under way", repo.plan, repo.b)


@pytest.fixture
def known_commits(repo, plan, monkeypatch):
    """Skip the costly part of planning, for tests about the rest."""
    by_folder = {str(repo.main): plan.replace(source=plan.repo.main), str(repo.a): plan}
    monkeypatch.setattr(planning, "plan_merge_of_committed_work", lambda work_tree, *_, **__: by_folder[work_tree.top])
    monkeypatch.setattr(
        planning, "_find_source_checkout", lambda folder, _: (plan.work_tree.replace(top=folder), "main")
    )


@pytest.mark.usefixtures("known_commits")
def test_missing_files_of_a_half_created_or_half_removed_worktree_are_not_work(repo, monkeypatch):
    repo.write(repo.a, {"one": None})
    monkeypatch.setattr(planning.worktree_state, "find_interrupted_operation", lambda *_: worktree_journal.REMOVAL)
    assert repo.plan(repo.a).uncommitted_files == ()
    monkeypatch.setattr(planning.worktree_state, "find_interrupted_operation", lambda *_: worktree_journal.CREATION)
    with pytest.raises(RefusedError, match="was interrupted"):
        repo.plan(repo.a)
    monkeypatch.setattr(
        planning.worktree_state, "find_interrupted_operation", raising(OSError(5, "Input/output error"))
    )
    with pytest.raises(RefusedError, match="Input/output error"):
        repo.plan(repo.a)


@pytest.mark.usefixtures("known_commits")
def test_plan_notes_that_the_agent_is_working_or_has_an_open_pull_request(repo, monkeypatch):
    status = SimpleNamespace(pull=SimpleNamespace(is_open=True))
    monkeypatch.setattr(planning.PullRequestTracker, "find_cached_pull_request", lambda *_: status)
    monkeypatch.setattr(planning, "describe_pull_request_status", lambda *_, **__: "#7 is open")
    repo.occupants.append(AgentOrShellInFolder("api", str(repo.a), in_turn=True))
    repo.write(repo.a, {"loose": ""})
    plan = repo.plan(repo.a)
    assert (plan.open_pull_request, plan.working_agent) == ("#7 is open", "api")
    plan = plan.replace(keep_reason="1 file is not committed", keep_reason_if_committed="")
    assert [wording.will_remove_worktree(plan, options) for options in (MERGE, COMMIT)] == [False, True]


@pytest.mark.usefixtures("known_commits")
def test_plan_in_the_main_checkout_leaves_out_earlier_edits_of_the_user(repo, monkeypatch):
    repo.write(repo.main, {"one": "mine\n"})
    earlier_changes.record_earlier_changes(str(repo.main))
    repo.write(repo.main, {"two": "the agent's\n"})
    monkeypatch.setattr(planning.processes, "read_process_age_secs", lambda _: -3600.0)  # restarted after both edits
    repo.occupants.append(AgentOrShellInFolder("api", str(repo.main), row="r", pid=os.getpid()))
    for chosen, files in ((None, (("two",), ("one",))), (["one"], (("one",), ("two",)))):
        plan = repo.plan(repo.main, chosen=chosen)
        assert (plan.uncommitted_files, plan.unchosen_files) == files


def test_files_of_another_merge_that_is_moving_the_target_do_not_block_the_plan(repo, monkeypatch):
    repo.write(repo.main, {"a": ""})
    assert "would overwrite a" in repo.replan(head=repo.head()).target_blocker
    monkeypatch.setattr(fast_forward, "is_fast_forward_in_progress", lambda _: True)
    assert repo.replan().target_blocker == ""


def test_plan_uses_the_project_commands_even_if_the_target_worktree_has_its_own_settings(repo):
    repo.configure("extensions", worktreeConfig="true")
    repo.configure(check="make test")
    repo.write(repo.git_folder, {"worktrees/alpha-wt-b/config.worktree": "[sot-tui]\ncheck = true\n"})
    assert repo.replan(base="wt/b").settings.check == "make test"


def stack_b_on_files_of_a(repo):
    """Start `b` from a snapshot of a file that `a` has not committed, and return the snapshot."""
    repo.git("reset", "--hard", "wt/a", at=repo.b)
    repo.write(repo.a, {"loose": "draft\n"})
    snapshot = repo.commit(repo.b, {"loose": "draft\n"})
    repo.git("update-ref", f"{stacked.SNAPSHOT_REFS}/wt/a/{snapshot}", snapshot)
    repo.commit(repo.b, {"b": "b\n"})
    return snapshot


def test_plan_built_on_uncommitted_work_waits_and_never_lands_the_draft(repo):
    stack_b_on_files_of_a(repo)
    plan = repo.replan("b")
    assert ("uncommitted work in wt/a" in plan.target_blocker, plan.choose_method(MERGE)) == (True, "squash")
    repo.write(repo.a, {"loose": None})
    assert "uncommitted work in wt/a" in repo.replan("b", base="wt/a").target_blocker
    repo.commit(repo.a, {"other": ""})
    repo.write(repo.a, {"loose": "draft\n"})
    assert "uncommitted work in wt/a" in repo.replan("b", base="wt/a").target_blocker
    repo.commit(repo.a, {"loose": "final\n"})
    plan = repo.replan("b", base="wt/a")
    assert (plan.target_blocker, plan.commit_subjects) == ("", ("Write b",))
    assert (repo.git("show", f"{plan.result.tree}:loose"), plan.commits.has_borrowed) == ("final", True)
