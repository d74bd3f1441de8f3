"""The merge dialog's model: what it shows, and that it requests only that."""

from copy import replace

import pytest

from sot_tui.screens.merges.model import MergeDialogModel
from sot_tui.screens.merges.plan_text import do_commands_fit, render_outcome, render_plan
from tests.support.screens.merge_scene import preview

pytestmark = pytest.mark.guard

LOOSE, PLAIN, CONFLICTING = map(preview, ("coupons", "ledger", "tax"))


def build_model(*previews, **choices):
    model = MergeDialogModel()
    model.set_merge_previews(previews)
    return replace(model, **choices)


def with_variants(item, **facts):
    return replace(item, descriptions=tuple(replace(variant, **facts) for variant in item.descriptions))


def list_choices(model):
    return [request.choices for request in model.build_merge_requests()]


def test_uncommitted_files_are_included_by_default_only_for_a_reason():
    model = build_model(LOOSE)
    model.set_merge_previews((LOOSE,))
    assert [choice.commit_message for choice in list_choices(model)] == [""]
    for reason in ("has_edits_since_failed_check", "passed_with_uncommitted_files"):
        (choice,) = list_choices(build_model(replace(LOOSE, **{reason: True})))
        assert choice.commit_message == "Update notes.md"


def test_requests_contain_only_what_the_dialog_shows():
    (choice,) = list_choices(build_model(replace(PLAIN, default_method="octopus"), message="Hidden", clean=False))
    assert (choice.method, choice.message, choice.removal_shown) == ("merge", "", False)
    assert list_choices(build_model(with_variants(PLAIN, has_commits=False, removes_worktree=False))) == []


def test_merge_that_cannot_start_gives_the_reason_and_promises_no_outcome():
    assert build_model(replace(PLAIN, shown=None, error="No base")).reason_no_merge_can_start == "No base"
    blocked = build_model(CONFLICTING)
    assert (blocked.reason_no_merge_can_start, str(render_outcome(blocked, 80))) == ("wt/tax conflicts with main", "")
    unnamed = build_model(LOOSE, commits_leftovers=True, commit_messages={"coupons": " "})
    assert "Write a commit message" in unnamed.reason_no_merge_can_start


def test_rendered_plan_shows_commands_doubts_removals_and_left_out_files():
    doubtful = replace(PLAIN, doubts="Its last check failed", name="x\x1b[2J")
    single = build_model(replace(doubtful, are_commands_approved=True))
    assert "Removes the branch" in str(render_outcome(single, 200))
    assert all(words in str(render_plan(single, 200)) for words in ("make test", "Its last check failed"))
    assert not do_commands_fit(single, 200, 0)
    summary = str(render_plan(build_model(LOOSE, doubtful), 200))
    assert all(words in summary for words in ("make test", "Its last check failed", "left out", "removes 1 worktree"))
    assert "\x1b" not in str(render_plan(build_model(LOOSE, doubtful, shows_details=True), 200))
    long_check = with_variants(PLAIN, facts=(("Check", "make " * 200),))
    assert not do_commands_fit(build_model(long_check), 40, 100)


def test_new_plans_count_as_changed_by_a_commit_that_was_not_requested():
    committed = replace(LOOSE, shown=replace(LOOSE.shown, head="new", commit_count=1, uncommitted=""))
    assert build_model(LOOSE).differs_apart_from_own_commit((committed,))
    assert not build_model(LOOSE, commits_leftovers=True).differs_apart_from_own_commit((committed,))
