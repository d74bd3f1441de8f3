"""A reviewer's answer as draft comments, and the copy of the work that it reads."""

import json
import os
from pathlib import Path

import pytest
from msgspec.structs import asdict, astuple

from sot_tui.agents.reviewers import REVIEWERS, rank_reviewers
from sot_tui.base.errors import RefusedError
from sot_tui.git.reviews import reviewer_run
from sot_tui.git.reviews.store import ReviewStore, reviews_folder
from sot_tui.git.reviews.values import FileDiff, ReviewComment
from sot_tui.git.status import ChangedFile
from tests.reviews.repos import CODE, commit, files_below, review_folder
from tests.reviews.scripted_reviewer import finding


def convert(*items, files=()):
    return reviewer_run.convert_answer({"summary": "", "findings": list(items)}, "Codex", files, "/s/snapshot")


def review(repo, reviewer):
    scratch = reviewer.folder / "scratch"
    task = reviewer_run.ReviewTask(str(repo), "codex", f"{reviewer.folder}/codex", "Add the tax", str(scratch))
    result = reviewer_run.run_review(task, lambda: None)
    assert not scratch.exists()
    return result


@pytest.mark.parametrize(
    "answer",
    [
        None,
        [],
        {"summary": "Fine"},
        {"summary": "", "findings": None},
        *(
            {"summary": "", "findings": [item]}
            for item in ("x", finding(" "), finding("x", line="2"), finding("x", severity="?"))
        ),
    ],
)
def test_answer_that_does_not_fit_the_schema_is_a_failure(answer):
    with pytest.raises(RefusedError, match="not a list of findings"):
        reviewer_run.convert_answer(answer, "Codex", (), "/s")


def test_finding_with_an_unknown_location_is_kept_without_a_quote(repo):
    commit(repo, cart=CODE.replace("= 20\n", "= 0\n"))
    on_line = ("cart.py", 20, "+value_20 = 0")
    places = {
        **{(path, 20): on_line for path in ("cart.py", "./snapshot/cart.py", "/s/snapshot/cart.py")},
        ("cart.py", 999): ("cart.py", 999, ""),
        ("cart.py", 10**30): ("cart.py", 0, ""),
        ("../x\x1b", 1): ("../x␛", 1, ""),
        ("", 3): ("", 0, ""),
    }
    comments = convert(*(finding("x", *place) for place in places), files=list(review_folder(repo).entries.values()))
    assert [(comment.path, comment.first, comment.quote) for comment in comments] == list(places.values())
    assert all(comment.is_undecided for comment in comments)


def test_huge_or_hostile_answer_keeps_the_worst_findings_and_hides_nothing():
    hidden = finding("a\x1b[2J\U000e0041\ud800" + "b" * 9000)
    summary, worst, *rest = convert(*[finding("x", severity="low")] * 500, hidden)
    assert "100 most severe of 501" in summary.text
    assert len(rest) == 99
    assert worst.text == "a␛[2J<U+E0041><U+D800>".ljust(2000, "b") + "… (cut)"


@pytest.mark.guard
def test_review_fails_if_the_reviewer_reports_an_error():
    with pytest.raises(RefusedError, match="no credit"):
        REVIEWERS["claude"].extract_answer(b'{"is_error": true, "result": "no credit", "structured_output": {}}')
    with pytest.raises(RefusedError, match="its turn failed"):
        REVIEWERS["codex"].extract_answer(b'{"item": {"type": "agent_message", "text": "{}"}}\n{"type": "turn.failed"}')
    assert REVIEWERS["claude"].extract_answer(b"[" * 5000) is None


@pytest.mark.guard
def test_hostile_or_huge_paths_and_texts_are_inert_and_bounded():
    files = [FileDiff(ChangedFile("a\n=== b", "M"))]
    assert reviewer_run.format_diff(files).count("\n") == 2
    assert len(reviewer_run.build_prompt("", "x" * 300_000)) < 210_000
    answer = {"summary": "\x1b[2J", "findings": [finding("x" * 3000, file="a\n" + "b" * 900, line=10**12)]}
    summary, comment = reviewer_run.convert_answer(answer, "Codex", (), "/s")
    assert summary.text.isprintable()
    assert (comment.first, len(comment.text) < 2100, len(comment.path) < 210, "\n" in comment.path) == (
        0,
        True,
        True,
        False,
    )


def test_default_reviewer_is_not_the_author():
    assert [rank_reviewers(author, {"claude", "codex"})[0] for author in ("claude", "codex")] == ["codex", "claude"]
    assert rank_reviewers("claude", {"claude", "pi"}) == ["claude"]


def test_repeated_review_replaces_only_untouched_findings(repo):
    store = ReviewStore(os.environ, str(repo))
    store.save_comment(ReviewComment("1", text="mine"))
    (old,) = Path(reviews_folder(os.environ)).glob("*/1.json")
    old.write_text(json.dumps(dict(list(asdict(ReviewComment("1", text="mine")).items())[:9])))  # as released
    store.replace_findings(convert(*map(finding, ("kept", "edited", "untouched"))))
    _, kept, edited, _ = store.load_comments().comments
    store.save_comment(kept.replace(draft=False))
    store.save_comment(edited.replace(edited=True))
    store.replace_findings(convert(finding("new")))
    assert [comment.text for comment in store.load_comments().comments] == ["mine", "kept", "edited", "new"]


def test_copy_has_uncommitted_work_but_no_ignored_file_or_link(repo, reviewer):
    assert review(repo, reviewer).error == "there are no changes to review"
    for name, text in {".gitignore": ".env", ".env": "secret", "tax.py": "rate = 19\n" * 30_000}.items():
        (repo / name).write_text(text)
    (repo / "link").symlink_to(repo / ".env")
    before = files_below(repo)
    reviewer.answer()
    assert astuple(review(repo, reviewer))[:2] == ((), "")
    assert files_below(repo) == before
    copy = reviewer.folder / "copy"
    prompt = (reviewer.folder / "prompt").read_text()
    assert {path.name for path in copy.iterdir()} == {".gitignore", "cart.py", "link", "tax.py"}
    assert (copy / "link").read_text() == str(repo / ".env")
    assert all(text in prompt for text in ("Add the tax", "+rate = 19", "Read the rest in changes.diff"))


@pytest.mark.parametrize(
    ("script", "limits", "error"),
    [
        ("true", {}, "its answer was not a list of findings"),
        ("echo 'error: no such option' >&2; echo Usage >&2; exit 2", {}, "error: no such option"),
        ("head -c 2000000 /dev/zero; sleep 600", {"MAX_OUTPUT_BYTES": 1 << 20}, "it printed more than 1 MiB"),
        ("sleep 600", {"TIMEOUT_SECS": 0}, "it gave no answer within 0 minutes"),
    ],
)
def test_review_fails_if_the_reviewer_misbehaves(repo, reviewer, monkeypatch, script, limits, error):
    commit(repo, tax="1\n")
    for name, value in limits.items():
        monkeypatch.setattr(reviewer_run, name, value)
    reviewer.run(script)
    assert review(repo, reviewer).error == f"Codex: {error}"
