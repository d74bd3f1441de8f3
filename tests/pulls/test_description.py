"""The title and the body that are suggested for a pull request."""

import json
from unittest.mock import Mock

import pytest
from msgspec.structs import astuple

from sot_tui.agents.sessions.session import Session
from sot_tui.git.pulls import description
from sot_tui.git.pulls.description import ConversationSummary, PullRequestText
from sot_tui.git.pulls.push import CommitSummary
from tests.worktrees.conftest import shop

__all__ = ["shop"]


@pytest.mark.parametrize(
    ("title", "subject", "expected"),
    [
        ("Coupons in the cart", "Add coupons", "Coupons in the cart"),
        ("can you do the coupons", "Add coupons", "Add coupons"),
        ("a prompt from an earlier page that is cut…", "Add coupons", "Add coupons"),
        ("can you do the coupons", "wip", "can you do the coupons"),
    ],
)
def test_title_prefers_a_commit_if_the_conversation_has_only_a_prompt(tmp_path, title, subject, expected):
    records = [
        {"type": "user", "uuid": "1", "message": {"role": "user", "content": "can you\ndo the coupons"}},
        {"type": "assistant", "uuid": "2", "parentUuid": "1", "message": {"content": [{"type": "text", "text": "Ok"}]}},
    ]
    log = tmp_path / "log.jsonl"
    log.write_text("".join(json.dumps(record) + "\n" for record in records))
    summary = description.read_session_title_and_last_answer(Session("claude", "id", transcript=str(log), title=title))
    text = description.suggest_title_and_body(str(tmp_path), "wt/a", [CommitSummary("abc", subject)], summary, "")
    assert text == PullRequestText(expected, "Ok")


@pytest.mark.guard
def test_suggested_text_has_no_control_characters_and_follows_no_link(shop):
    conversation = description.ConversationSummary("a\x1bb", "c\x1bd")
    assert "\x1b" not in "".join(astuple(description.suggest_title_and_body("", "wt/a", (), conversation, "")))
    shop.sh("ln -s /secret pull_request_template.md; save a 1")
    assert description.read_template(str(shop.top), "HEAD") == ""


@pytest.mark.guard
def test_title_is_still_suggested_if_the_transcript_is_unreadable(monkeypatch):
    monkeypatch.setattr(description.logs, "open_transcript", Mock(side_effect=OSError))
    assert description.read_session_title_and_last_answer(Mock(agent="claude", title="Fix")) == ConversationSummary(
        "Fix", "", False
    )


def test_body_is_the_answer_that_the_task_kept_and_not_its_later_reply_to_mail(tmp_path):
    records = [
        {"type": "user", "uuid": "1", "message": {"role": "user", "content": "Add coupons"}},
        {"type": "assistant", "uuid": "2", "message": {"content": [{"type": "text", "text": "Added **coupons**."}]}},
        {"type": "assistant", "uuid": "3", "message": {"content": [{"type": "text", "text": "Noted, thanks."}]}},
    ]
    records[1]["parentUuid"] = "1"
    records[2]["parentUuid"] = "2"
    log = tmp_path / "log.jsonl"
    log.write_text("".join(json.dumps(record) + "\n" for record in records))
    session = Session("claude", "id", transcript=str(log))
    assert description.read_session_title_and_last_answer(session).last_answer == "Noted, thanks."
    kept = session.replace(answer="Added coupons.")
    assert description.read_session_title_and_last_answer(kept).last_answer == "Added **coupons**."
