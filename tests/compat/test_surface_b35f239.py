"""The exit codes, JSON keys, settings and socket ops of b35f239 still work. See also `test_surface_names.py`."""

import json
from collections import defaultdict

import pytest

from tests.compat.packed_home import wait_for_agent
from tests.compat.release import document, run
from tests.compat.release_b35f239 import COUPONS, DOCS, TAX
from tests.compat.surface import (
    find_lost_facts,
    observe_agent_variables,
    observe_call,
    observe_calls_in_order,
    observe_settings,
)
from tests.compat.test_old_client import HELLO, connection
from tests.support.approvals import approve_commands
from tests.support.polling import until

READING_CALLS = (
    "list --json",
    "list --local --json",
    "needs --json",
    "needs --local --json",
    "machine list --json",
    f"explain @{COUPONS} --json",
    f"changes @{DOCS} --json",
    f"wait @{TAX} --timeout 0 --json",
    f"wait @{COUPONS} --timeout 0 --json",
    "find marmalade --json",
    "finished --json",
    "worktree-status --json",
    "hooks status --json",
    "context --json",
    "self-audit --json",
    "info --json",
)
WRITING_CALLS = (
    f"prompt @{COUPONS} --json and more",
    f"prompt @{COUPONS} --file README.md",
    f"prompt @{COUPONS} --resume",
    "prompt @nobody hello",
    "prompt",
    "prompt-channel",
    "hook serve",
    "join",
    "poll --all",
    "setup --dry-run",
    "setup --remove --dry-run",
    "machine remove atlas",
    "machine remove atlas",
    "machine add ann@atlas.example --name far",
    f"merge @{TAX} --dry-run --check",
    f"merge @{TAX} --dry-run --rebase --no-verify --no-check",
    f"merge @{TAX} --dry-run --commit --commit-message words",
    f"merge @{TAX} --rebase --squash",
    "merge --undo --dry-run",
    "worktree-new scrap --restore",
    "worktree-clean --discard --dry-run scrap",
    "worktree-new nothing --restore",
)


@pytest.fixture
def running(shop):
    approve_commands(shop.project)  # that release stored no approval for a check
    shop.start()
    wait_for_agent(shop, COUPONS, lambda agent: agent["state"] == "interrupted" and agent["usage"] and agent["session"])
    wait_for_agent(shop, TAX, lambda agent: agent["state"] == "done" and agent["session"])
    wait_for_agent(shop, DOCS, lambda agent: agent["needs_you"] == "feedback")
    return shop


def assert_reading_calls_lose_nothing():
    assert run("ssh ann@atlas.example 'sot-tui machine serve'", "shop")[0] == 0

    def lost():
        return find_lost_facts("b35f239", "reading", {line: observe_call(line) for line in READING_CALLS})

    until(lambda: not lost(), lost)  # some keys appear only once both daemons have read everything


def assert_writing_calls_lose_nothing():
    assert find_lost_facts("b35f239", "writing", observe_calls_in_order(WRITING_CALLS)) == []


@pytest.mark.usefixtures("running")
def test_commands_keep_their_exit_codes_and_json_keys():
    assert_reading_calls_lose_nothing()
    assert_writing_calls_lose_nothing()


@pytest.mark.usefixtures("shop")
def test_each_listed_setting_has_its_stored_value_or_its_default():
    assert find_lost_facts("b35f239", "settings", observe_settings(document("info", "shop"))) == []


def test_socket_answers_requests_of_the_first_release_with_all_their_keys(running):
    seen = defaultdict(set)
    row = wait_for_agent(running, TAX, bool)["row"]
    with connection(seen) as ask:
        assert ask("hello", **HELLO, remote=True, lenient=True)["remote_protocol"] == 1
        for op in ("tui.fleet", "tui.needs", "tui.person", "tui.state", "tui.follow", "workspace.list"):
            ask(op)
        assert ask("tui.agent", name="shop/tax")["key"] == f"row:{row}"
        assert ask("tui.agent", key=f"row:{row}")["handle"] == TAX
        ask("tui.agent", name="nobody")
        ask("tui.project", folder=str(running.project))
        for _ in ("runs", "is refused"):
            ask("tui.do", command="set_away", json='{"away": true}', once="first")
        assert [ask("tui.fate", once=once, age=0)["fate"] for once in ("first", "second")] == ["ran", "not_run"]
        ask("tui.terminal", row=row, channel=1, data="")
        until(lambda: ask("version.query") and ".now" in seen["tui.delta"])
    assert find_lost_facts("b35f239", "socket", seen) == []


def test_started_agent_still_gets_its_variables(shop):
    shop.start()
    assert find_lost_facts("b35f239", "variables", {"claude": observe_agent_variables(shop, "shop-wt-tax")}) == []


def test_hook_server_answers_the_released_plugin_in_its_format(machine):
    machine.run("join")
    call = {"hook_event_name": "PreToolUse", "tool_name": "Bash", "agent_id": "a1"}
    lines = ({"event": "subagent", "env": {"SOT_COMM_HOOKS": ""}}, call | {"tool_input": {"command": "sot-tui poll"}})
    answer = machine.run("hook", "serve", stdin_text="".join(f"{json.dumps(line)}\n" for line in lines))
    assert answer.endswith("\n\n")
    assert json.loads(answer)["hookSpecificOutput"]["permissionDecision"] == "deny"
