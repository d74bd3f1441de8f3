"""The prompts about a merge are not shown on a task's page as the user's own words."""

from sot_tui.agents.transcripts.reading.entries import ANSWER, PROMPT, TranscriptEntry
from sot_tui.screens.results.exchanges import describe_failure_in_prompt, pair_prompts_with_answers
from sot_tui.work.merges import prompts
from sot_tui.work.merges.inspection import MergeResultDefects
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
