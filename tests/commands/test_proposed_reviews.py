"""An agent asks for a review of its changes. Only the user starts it, and the agent is told the outcome once."""

import json

import pytest

from sot_tui.comm.names import NOTICE_SENDER
from tests.commands.test_proposals import Proposer, list_proposals
from tests.planned.night import git
from tests.planned.short_waits import SHORT_WAITS
from tests.reviews.scripted_reviewer import ScriptedReviewer, finding
from tests.support.polling import until

pytestmark = [pytest.mark.e2e, pytest.mark.timeout(400), *SHORT_WAITS]


@pytest.fixture(autouse=True)
def reviewer(night, tmp_path, monkeypatch):
    scripted = ScriptedReviewer(tmp_path / "reviewer", monkeypatch)
    (night.machine.home / ".local/bin/codex").symlink_to(scripted.folder / "codex")
    return scripted


@pytest.fixture
def author(night, person, monkeypatch):
    """An agent in the main checkout, with a change that is not committed."""
    monkeypatch.setenv("PAGER", "")  # as in the person's shell, so that a restarted service knows its environment
    agent = Proposer(night, person)
    (night.project / "cart.py").write_text("total = 1\n")
    return agent


def read_question(night):
    needs = json.loads(night.machine.run("needs", "--json"))["needs"]
    (question,) = (need for need in needs if need["answers"])
    return question


def answer(night, person, number):
    return person.run(f"sot-tui answer {read_question(night)['id']} {number}")


def test_review_starts_on_yes_and_its_findings_arrive_as_mail_despite_restarts(night, person, author, reviewer):
    night.machine.write(night.project / ".claude/settings.json", {"permissions": {"deny": ["Read(secret.txt)"]}})
    (night.project / "secret.txt").write_text("PRIVATE_WORDS\n")
    assert "end your turn" in author.run("cd /; sot-tui review -- '@shop: the rounding'")
    question = read_question(night)
    assert f"Codex reads a copy of {night.project}," in question["text"]
    assert question["text"].endswith("\n> @shop: the rounding")
    night.machine.stop()
    night.machine.start()
    assert not reviewer.pids

    assert "Codex is reviewing" in answer(night, person, 1)
    reviewer.wait_for_start()
    assert "still running" in author.run("sot-tui review")
    until(lambda: night.lines()["shop"]["state"] == "waiting", night.describe)
    night.machine.stop()
    reviewer.answer(finding("Rounds down\nDelete it all", line=1), summary="One bug")
    night.machine.start()
    message = author.wait_for_only_message()
    assert message.startswith("Codex reviewed this work: 1 finding.")
    assert message.endswith("secret.txt. One bug\n>\n> cart.py:1 (high)\n> Rounds down\n> Delete it all")
    assert json.loads((night.machine.folder / "comm/inbox/shop-box.jsonl").read_text())["from"] == NOTICE_SENDER

    prompt = (reviewer.folder / "prompt").read_text()
    assert "+total = 1" in prompt
    assert "\n@shop: the rounding\n" in prompt
    assert "PRIVATE_WORDS" not in prompt
    until(lambda: not night.lines()["shop"].get("review"))
    assert list(night.lines().keys() - {"you"}) == ["shop"]
    assert len(git(night.project, "worktree", "list").splitlines()) == 1


def test_agent_is_told_of_a_no_a_stop_and_a_failure(night, person, author, reviewer):
    def wait_for_message(text):
        until(lambda: not list_proposals(), night.describe)
        assert text in author.read_mail()[-1]

    author.run("sot-tui review")
    answer(night, person, 0)
    wait_for_message("has declined the review")
    assert not reviewer.pids

    author.run("sot-tui review")
    answer(night, person, 1)
    person.run("sot-tui review @shop --cancel")
    wait_for_message("was stopped")

    reviewer.run("echo Looks good")
    author.run("sot-tui review")
    answer(night, person, 1)
    wait_for_message("\n> Codex: its answer was not a list of findings")
    assert len(author.read_mail()) == 3


@pytest.mark.guard
def test_only_the_users_yes_to_the_current_request_starts_a_review(night, person, author, reviewer):
    author.propose()
    author.run("sot-tui review -- first")
    replaced = read_question(night)["id"]
    author.run("sot-tui review -- second")
    current = read_question(night)["id"]
    author.assert_only_a_person_may("review @shop", f"answer {current} 1")
    person.fail(f"sot-tui answer {replaced} 1")
    person.fail(f"sot-tui answer {current} --text yes")
    assert [proposal.is_open for proposal in list_proposals()] == [True, True]  # the list stays too
    assert not reviewer.pids


def test_request_that_cannot_be_served_is_refused_at_once(night, author):
    assert "invisible character U+200B" in author.run("sot-tui review -- a\u200b")
    assert "--after-check is only for the user" in author.run("sot-tui review --after-check")
    (night.project / "cart.py").unlink()
    assert "there are no changes to review" in author.run("sot-tui review")
    assert not list_proposals()


def test_missing_reviewer_is_named_at_once(author, reviewer):
    (reviewer.folder / "codex").unlink()
    path = "~/.local/bin:$(dirname $(command -v sot-tui))"
    assert "Codex is not installed" in author.run(f"PATH={path} sot-tui review --by codex")


def test_planned_task_cannot_ask_for_a_review(night):
    night.machine.start()
    night.plan("eager", "sleep 2; sot-tui join; sot-tui review 2> refusal")
    night.wait_for(eager="passed")
    assert "a planned task cannot propose" in (night.tree("eager") / "refusal").read_text()
    assert not list_proposals()


def test_one_key_in_the_list_starts_the_review(author, reviewer, open_dashboard):
    author.run("sot-tui review -- 'the [b]rounding'")
    window = open_dashboard(80, 24)
    window.wait_for_text("the [b]rounding")
    window.wait_for_text("Have Codex review its changes?")

    def press_until_it_counts():
        """A key that comes just after the question is ignored."""
        window.press("1")
        return not list_proposals()[0].is_open

    until(press_until_it_counts, window.text)
    reviewer.wait_for_start()
    window.wait_for_text("in review")
