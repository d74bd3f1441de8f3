"""What the plan says about tasks that would need the network in a sandbox."""

import pytest

from sot_tui.base.task_text import CONTEXT_START
from sot_tui.engine.planned import offline
from tests.planned.stand_ins import make_task


def list_topics(text):
    return [warning.issue or warning.topic for warning in offline.list_warnings([make_task(text=text)])]


@pytest.mark.parametrize(
    ("text", "topics"),
    [
        ("Fix #12", [12]),
        ("Fix #12, and (#7) as #12 says.", [12, 7]),
        ("Paint it `#333`, #fff or #0a0a0a", []),
        ("Fix acme/shop#12 and &#38;", []),
        ("Fix #12\n> Tax is wrong, as in #3", []),
        (f"Round tax{CONTEXT_START}a list that closes #12", []),
        ("Upgrade the locked dependencies in uv.lock", ["download"]),
        ("chore: update deps", ["download"]),
        ("Bump marshmallow to 4.1", ["download"]),
        ("Add humanize as a dependency", ["download"]),
        ("Run `npm install zod` and use it", ["download"]),
        ("Download the ISO codes", ["download"]),
        ("Add a download button", []),
        ("Bump the version to 2.0", []),
        ("Add dependency injection", []),
        ("Update the README", []),
    ],
)
def test_plan_warns_of_issues_and_downloads(text, topics):
    assert list_topics(text) == topics


def test_task_gets_only_the_issues_that_it_names():
    quotations = {12: "#12\n> Tax is wrong, as in #3\n", 3: "#3\n> Other\n"}
    task = offline.add_issues(make_task(text="Fix #12"), quotations)
    assert task.text == "Fix #12\n\n#12\n> Tax is wrong, as in #3"
    assert list_topics(task.text) == []
