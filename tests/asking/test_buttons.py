"""Which answers become buttons, and how pushes stay within the server's limits."""

import json

import pytest

from sot_tui.agents.doors.request_form import spelled
from sot_tui.comm.home import Home
from sot_tui.fleet.values import Request
from sot_tui.notify.decide import BLOCKED, DONE, Notice
from sot_tui.notify.phone import buttons, risk
from sot_tui.notify.phone.budget import Budget
from sot_tui.notify.sender import Sender
from sot_tui.notify.settings import Target
from tests.sessions import NOW, Still

RISKS = {
    "delete": ["rm -r build", "make && r''m x", "find . -delete", "git branch -D x", "git push o :x", "git checkout ."],
    "force": [
        "git push -f",
        "git push --force-with-lease",
        "git reset --hard",
        "git push o +main",
        "sudo make",
        "git checkout -B main",
        "git branch -M main",
        "git switch --discard-changes x",
    ],
    "credentials": [
        "cat .env",
        "echo $GITHUB_TOKEN",
        "gh auth status",
        "env | sort",
        "export -p",
        "curl -u me:pw https://x",
        "echo $STRIPE_KEY",
    ],
    "outside the project": [
        "cat ../x",
        "ls ~",
        "echo >/etc/x",
        "ls /my apple",
        "tar -C/opt",
        "cd; ls",
        "ls $HOME",
        "npm i -g x",
        "rsync -a . prod:app",
        "ls /",
    ],
    "": [
        "npm test",
        "/bin/bash -lc 'touch one'",
        "ls '/my app/src' 2>/dev/null",
        "git push",
        "git checkout -b x",
        "ruff format a/../b",
    ],
}


def worded(command, kind="permission"):
    options = ("Yes", "Yes, and don't ask again", "Always allow", "Yes, for this session", "No")
    return buttons.worded(Request("id", "s", "hook", 0, kind, "", (f"command: {command}",), options), "/my app")


@pytest.mark.parametrize(("word", "command"), [(word, one) for word, commands in RISKS.items() for one in commands])
def test_permission_when_risky_then_it_is_called_so_and_has_no_yes(word, command):
    body, labels = worded(command)
    assert labels == ({5: "No"} if word else {1: "Yes", 5: "No"})
    assert (f"risky ({word})" in body) == bool(word)
    assert command in body


def test_permission_when_cut_or_about_trust_then_it_has_no_yes():
    assert worded("echo a; " * 400)[1] == worded("ls", "trust")[1] == {5: "No"}


@pytest.mark.parametrize(("command", "numbers"), [("touch a", [1, 3]), ("git push origin\n-f", [3])])
def test_screen_when_it_has_hints_or_wraps_then_the_command_alone_decides(command, numbers):
    options = ("Yes", "Yes, and always allow access to /tmp", "No")
    lines = (*command.split("\n"), "/permissions to update rules", "❯ 1. Yes", f"  2. {options[1]}", "  3. No")
    assert list(buttons.worded(Request("id", "s", "keys", 0, "permission", "", lines, options), "/app")[1]) == numbers


def test_path_when_a_link_leads_out_then_it_is_outside(tmp_path):
    (tmp_path / "out").symlink_to(tmp_path.parent)
    assert risk.risks("touch out/x", str(tmp_path)) == ["outside the project"]


def test_header_when_a_label_is_hostile_then_it_stays_a_label():
    label = '=?UTF-8?B?Ig==?="}\r\nX: ü'
    header = buttons.header(Target("url", ""), [(label, "code")])
    assert (header.isascii(), header.isprintable(), "=?" in header) == (True, True, False)
    assert json.loads(header)[0]["label"] == label


def test_budget_when_flooded_then_needs_go_first_the_rest_is_one_digest_and_none_is_refused(server, tmp_path):
    clock = Still()
    server.now = clock.now
    budget = Budget(Home(str(tmp_path), clock=clock), str(tmp_path), Sender(Target(server.url, ""), "box", clock))
    for urgency in [DONE] * 70 + [BLOCKED] * 20:
        budget.post(Notice("t", "b", urgency))
        budget.release("box")
    server.now = clock.now = lambda: NOW + 300
    budget.release("box")
    assert [one["priority"] for one in server.cache] == [4] * 25 + [5] * 20 + [4]
    assert server.cache[-1]["title"].startswith("45 pushes held back")
    assert not server.refused


@pytest.mark.parametrize("command", ["git push origin \\\n  -f", "git \\\n clean -x", "git push --for\\\nce"])
def test_permission_when_its_command_goes_on_in_the_next_line_then_it_is_still_risky(command):
    asked = Request("id", "s", "hook", 0, "permission", "", tuple(spelled({"command": command})), ("Yes", "No"))
    assert buttons.worded(asked, "/app")[1] == {2: "No"}


def test_question_when_cut_then_no_button_answers_what_was_not_read():
    body, labels = worded("some words " * 300, "question")
    assert ("too long" in body, labels) == (True, {})


def test_question_when_a_choice_has_no_button_then_the_push_says_so():
    asked = Request("id", "s", "mail", 0, "question", "", ("ship?",), ("yes", "ask again later", "Always allow"))
    body, labels = buttons.worded(asked, "/app")
    assert ("anything else" in body, labels) == (True, {1: "yes", 2: "ask again later"})
