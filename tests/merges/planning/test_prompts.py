"""The prompts about a merge are not shown on a task's page as the user's own words."""

from sot_tui.agents.transcripts.reading.entries import ANSWER, PROMPT, TranscriptEntry
from sot_tui.git.merges import prompts
from sot_tui.git.merges.inspection import MergeResultDefects
from sot_tui.screens.results.exchanges import describe_failure_in_prompt, pair_prompts_with_answers
from tests.merges.prepared import with_commits


def test_prompt_about_a_failure_is_only_named(repo):
    plan = repo.planned()
    behind = with_commits(plan, behind=1)
    summaries = {
        prompts.build_failed_check_prompt(plan, "The check failed", "make test", ["x"]): "The check had failed.",
        prompts.build_failed_command_prompt(plan, "The check `make test`", ["x"]): "The check had failed.",
        prompts.build_failed_command_prompt(behind, "The check `make` hung, so it", []): "The check had failed.",
        prompts.build_failed_command_prompt(behind, "The set-up `npm ci`", []): "The set-up had failed.",
        prompts.build_failed_command_prompt(plan, "The check `make lint\nmake test`", []): "The check had failed.",
        prompts.build_failed_check_prompt(plan, "`a` failed", "make lint\nmake test", []): "The check had failed.",
        prompts.build_failed_hook_prompt(plan, "pre-commit", ["x"]): "A git hook had refused the commit.",
        "The check `make test` fails on my laptop. Why?": "",
    }
    assert {prompt: describe_failure_in_prompt(prompt) for prompt in summaries} == summaries


def test_case_for_changing_nothing_comes_before_the_request_and_the_output(repo):
    failure = prompts.build_failed_check_prompt(repo.planned(), "The check failed", "make test", ["KeyError"])
    prompt = prompts.add_unlanded_work_exception(failure, ["shop/rename"])
    assert prompt.index("change nothing") < prompt.index("fix the cause") < prompt.index("KeyError")
    assert describe_failure_in_prompt(prompt) == "The check had failed."


def test_conflict_markers_are_not_excused_by_unmerged_work(repo):
    prompt = prompts.build_fix_defects_prompt(repo.planned(), MergeResultDefects(files_with_markers=("a",)))
    assert prompts.add_unlanded_work_exception(prompt, ["shop/rename"]) == prompt


def test_request_to_rebase_says_what_each_commit_is():
    moved = prompts.build_move_prompt("wt/b", "aaa111", "bbb222", ["a"])
    chained = prompts.build_rebase_prompt("wt/b", "wt/a", "aaa111", "bbb222", ["a"])
    assert "aaa111 is your new base" in moved
    assert "aaa111 holds the work of wt/a" in chained
    assert "`git diff HEAD...aaa111` shows what that changed" in chained
    assert all("your own commits, which `git log bbb222..HEAD` lists" in prompt for prompt in (moved, chained))


def test_users_own_prompt_about_the_branch_is_shown():
    turns = ((PROMPT, "Your branch name is wrong, so rename it"), (ANSWER, "Renamed"))
    (exchange,) = pair_prompts_with_answers(TranscriptEntry(*turn) for turn in turns)
    assert exchange.answer == "Renamed"


def test_prompt_about_the_branch_leaves_the_tasks_own_answer_on_its_page(repo):
    plan = repo.planned()
    for prompt in (
        prompts.build_resolve_conflicts_prompt(plan, ["a"], "merge"),
        prompts.build_follow_prompt("wt/b", "merge", "", has_changelog=False),
        prompts.build_commit_work_prompt(plan),
        prompts.build_restore_reverted_work_prompt(plan),
        prompts.build_fix_defects_prompt(plan, MergeResultDefects(files_with_markers=("a",))),
        prompts.build_fix_defects_prompt(plan, MergeResultDefects(unreachable_submodules=("lib",))),
    ):
        turns = ((PROMPT, "Round tax"), (ANSWER, "Rounded"), (PROMPT, prompt), (ANSWER, "Committed"))
        exchanges = pair_prompts_with_answers(TranscriptEntry(*turn) for turn in turns)
        assert [(exchange.prompt, exchange.answer) for exchange in exchanges] == [("Round tax", "Rounded")], prompt
