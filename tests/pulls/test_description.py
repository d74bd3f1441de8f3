"""The title that is suggested for a pull request."""

import json

import pytest

from sot_tui.agents.sessions.session import Session
from sot_tui.work.pulls import description
from sot_tui.work.pulls.push import CommitSummary


@pytest.mark.parametrize(
    ("title", "subject", "expected"),
    [
        ("Coupons in the cart", "Add coupons", "Coupons in the cart"),
        ("can you do the coupons", "Add coupons", "Add coupons"),
        ("a prompt from an earlier page that is cut…", "Add coupons", "Add coupons"),
        ("can you do the coupons", "wip", "can you do the coupons"),
    ],
)
def test_title_when_the_conversation_has_only_a_prompt_then_a_commit_is_preferred(tmp_path, title, subject, expected):
    records = [
        {"type": "user", "uuid": "1", "message": {"role": "user", "content": "can you\ndo the coupons"}},
        {"type": "assistant", "uuid": "2", "parentUuid": "1", "message": {"content": [{"type": "text", "text": "Ok"}]}},
    ]
    (log := tmp_path / "log.jsonl").write_text("".join(json.dumps(record) + "\n" for record in records))
    summary = description.read_session_title_and_last_answer(Session("claude", "id", transcript=str(log), title=title))
    text = description.suggest_title_and_body(str(tmp_path), "wt/a", [CommitSummary("abc", subject)], summary, "")
    assert text == (expected, "Ok")
