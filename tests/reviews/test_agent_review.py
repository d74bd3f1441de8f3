"""Reviews by an agent, on a real engine: requesting, cancelling, restarting, and going through the findings."""

import json
import os
from pathlib import Path

import pytest

from sot_tui.base import paths
from sot_tui.comm.home import get_current_comm_home
from sot_tui.fleet.status.reviews import REVIEW_FILE
from tests.reviews.repos import CODE, commit, git, open_review, wait_for_texts, worktree
from tests.reviews.scripted_reviewer import finding
from tests.support.machine import machine
from tests.support.polling import until

__all__ = ["machine"]
pytestmark = pytest.mark.e2e
CHANGED = CODE.replace("= 20\n", "= twenty()\n")


def stored():
    return REVIEW_FILE.load(get_current_comm_home().disk, os.environ)


async def ask_for_review(opened):
    await opened.pilot.press("*")
    await wait_for_texts(opened, "Who should review", "OpenAI")
    await opened.pilot.press("right", "enter")


async def test_only_the_chosen_findings_are_sent_after_keeping_editing_and_dropping(comm_home, repo, reviewer):
    commit(repo, cart=CHANGED)
    elsewhere = (finding("No test [b]", "test_cart.py", 1, "medium"), finding("Nit", line=999, severity="low"))
    reviewer.answer(*elsewhere, finding("Undefined"), finding("Never decided", line=22), summary="Needs work")
    async with open_review(comm_home, repo) as opened:
        await ask_for_review(opened)
        headings = ("summary", "medium · test_cart.py:1", "low · line 999", "high · line 20 · Draft")
        await wait_for_texts(opened, "4 findings", "No test [b]", *(f"Codex · {heading}" for heading in headings))
        await opened.pilot.press("ctrl+s")
        await wait_for_texts(opened, "No comment is ready")
        await opened.pilot.press("g", "]", "enter", "D")
        await wait_for_texts(opened, "2 findings")
        await opened.pilot.press("c", "!", "enter", "ctrl+s")
        await wait_for_texts(opened, "Codex, edited · high · line 20 · Delivered")
        (line,) = Path(opened.home.inbox_path("shop")).read_bytes().splitlines()
        assert json.loads(line)["msg"].split("\n\n")[1:] == [
            "cart.py:20 (from a review by Codex, high)\n> +value_20 = twenty()\nUndefined!",
            "test_cart.py:1 (from a review by Codex, medium)\nNo test [b]",
        ]
        await opened.pilot.press("escape")
        await opened.until(lambda: "1 finding" in opened.line_of("shop"))


async def test_finding_longer_than_the_screen_is_kept_only_after_its_end_was_shown(comm_home, repo, reviewer):
    commit(repo, cart=CHANGED)
    reviewer.answer(finding("Harmless.\n" * 60 + "Wipe everything"))  # a toast may cover all but its first word
    async with open_review(comm_home, repo, (80, 24)) as opened:
        await ask_for_review(opened)
        await wait_for_texts(opened, "1 finding:")
        await opened.pilot.press("]", "c")
        assert "Wipe" not in opened.screen_text()  # an editor would show the end, and skip the rest
        comments = opened.app.screen.open_task.comments
        while "Wipe" not in opened.screen_text():
            await opened.pilot.press("enter")
            assert not comments.comments_ready_to_send
        await opened.pilot.press("enter")
        await opened.until(lambda: comments.comments_ready_to_send)


async def test_line_shows_a_stopped_or_failed_review(comm_home, repo, reviewer):
    commit(repo, cart=CHANGED)
    async with open_review(comm_home, repo) as opened:
        await opened.pilot.press("escape")
        await ask_for_review(opened)
        await opened.until(lambda: reviewer.pids and "in review" in opened.line_of("shop"))
        await opened.pilot.press("*")
        await wait_for_texts(opened, "Stop the review")
        await opened.pilot.press("right", "enter")
        await opened.until(lambda: not list(Path(paths.tui_state_folder(os.environ)).glob("reviewer-copies/*")))
        with pytest.raises(ProcessLookupError):
            os.kill(reviewer.pids[0], 0)
        await opened.until(lambda: "review" not in opened.line_of("shop"))
        reviewer.run("echo Looks good")
        await ask_for_review(opened)
        await opened.until(lambda: "not reviewed" in opened.line_of("shop"))
        await opened.pilot.press("f")
        await wait_for_texts(opened, "Not reviewed: Codex: its answer was not")


def test_reviewer_stops_when_the_engine_is_killed_and_the_next_engine_repeats_the_review(machine, repo, reviewer):
    commit(repo, cart=CHANGED)
    machine.start()
    assert machine.run_engine_command("request_review", folder=str(repo))["good"]
    first = reviewer.wait_for_start()
    for fields, reason in (({}, "already"), ({"reviewer": "claude"}, "not installed"), ({"folder": "x"}, "absolute")):
        assert reason in machine.run_engine_command("request_review", **{"folder": str(repo), **fields})["sentence"]
    machine.daemon.kill()
    machine.stop()
    until(lambda: first not in machine.pids())
    reviewer.answer(finding("Undefined"))
    machine.start()
    until(lambda: stored()[str(repo)].open_findings == 1, stored)


def test_review_request_is_forgotten_when_its_worktree_is_removed(machine, repo, reviewer):
    folder = worktree(repo, "tax")
    machine.start()
    assert machine.run_engine_command("request_review", folder=str(folder), after_check=True)["good"]
    machine.stop()
    git(repo, "worktree", "remove", str(folder))
    worktree(repo, "tax")
    machine.start()
    until(lambda: not stored())
    assert not reviewer.pids


def test_command_prints_the_findings_when_the_review_is_done(machine, reviewer):
    commit(machine.project, cart=CODE)
    (machine.project / "cart.py").write_text(CHANGED)
    machine.start_row("none")
    reviewer.answer(finding("Undefined"), summary="One bug")
    assert (
        machine.run("review", "Api")
        == "Codex reviewed this work: 1 finding\n\nOne bug\n\ncart.py:20 (high)\nUndefined\n"
    )
    listed = json.loads(machine.run("review", "Api", "--json"))
    assert listed == {"reviewer": "codex", "summary": "One bug", "findings": [finding("Undefined")]}
    assert "once its check has passed" in machine.run("review", "Api", "--after-check")
    assert machine.run("review", "Api", "--cancel") == "Stopped the review\n"
