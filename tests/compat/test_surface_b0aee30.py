"""The exit codes, JSON keys, variables and socket ops of b0aee30 still work, with what later releases added to them.

See also `test_surface_names.py`.
"""

from collections import defaultdict

import pytest

from tests.compat.packed_home import wait_for_agent
from tests.compat.release_b0aee30 import COUPONS, EXPIRY, SHIP, TAX
from tests.compat.surface import find_lost_facts_since, observe_agent_variables, observe_call, observe_calls_in_order
from tests.compat.test_old_client import HELLO, connection
from tests.support.polling import until

READING_CALLS = (
    "list --json",
    "needs --json",
    f"explain @{COUPONS} --json",
    f"changes @{EXPIRY} --json",
    f"wait @{SHIP} --check --timeout 0 --json",
    "wait @shop/cart --check --timeout 0 --json",
    "wait @nobody --check --timeout 0 --json",
    "find marmalade --json",
    "finished --json",
    "worktree-status --json",
    "hooks status --json",
    "info --json",
    "info --keys",
)
WRITING_CALLS = (
    f"review @{COUPONS} --by claude --json",
    f"review @{COUPONS} --by codex",
    f"review @{COUPONS} --by nobody",
    f"review @{TAX} --after-check",
    f"review @{TAX} --cancel",
    "review @nobody",
    "review",
    f"prompt @{COUPONS} --json --when 'at 02:00' --attach README.md later",
    f"prompt @{COUPONS} --when 'in turn' later",
    f"prompt @{COUPONS} --when 'after @shop/ship' later",
    f"prompt @{COUPONS} --when 'after @shop/ship is merged' later",
    f"prompt @{COUPONS} --when 'after @nobody' later",
    f"prompt @{COUPONS} --when someday later",
    f"prompt @{COUPONS} --attach missing.png later",
    f"prompt @{COUPONS} --when 'at 02:00' --interrupt later",
    f"prompt @{COUPONS} --interrupt instead",
    f"wait @{COUPONS} --check --done",
    "spawn --tasks ~/tonight.md --tries 2 --review --dry-run",
    "spawn --tasks ~/tonight.md --when 'at 02:00' --yes",
    "spawn --tasks ~/missing.md",
    "spawn --task Prices --when 'after @shop/ship is merged' --attach README.md",
    "spawn --task Stock --when 'after @nobody'",
    "spawn --task Stock --when someday",
    "spawn --task Stock --tries many",
    "despawn shop/audit",
    "despawn shop/audit",
    "worktree-new stock --task Stock --attach README.md",
)
_REVIEW = """\
if [[ $1 = --print ]]; then
  echo '{"structured_output": {"summary":"A","findings":[{"file":"a","line":1,"severity":"low","text":"b"}]}}'
  exit
fi
"""


@pytest.fixture
def running(night):
    night.start()
    wait_for_agent(night, COUPONS, lambda agent: agent["usage"] and agent["session"] and agent["check"])
    wait_for_agent(night, SHIP, lambda agent: agent["session"] and agent["needs_you"])
    return night


def assert_reading_calls_lose_nothing():
    def lost():
        return find_lost_facts_since("b0aee30", "reading", {line: observe_call(line) for line in READING_CALLS})

    until(lambda: not lost(), lost)  # some keys appear only once the daemon has read everything


def assert_socket_answers_with_all_keys(running):
    """`test_window_protocol.py` covers each command of `tui.do`."""
    seen = defaultdict(set)
    with connection(seen) as ask:
        ask("hello", **HELLO, remote=True, lenient=True)
        assert ask("tui.agent", name="shop/coupons-run-echo")["handle"] == COUPONS
        ask("tui.project", folder=str(running.project))

        def lost():
            for op in ("tui.fleet", "tui.needs", "tui.person", "tui.state", "workspace.list", "version.query"):
                ask(op)
            answers = {op: keys for op, keys in seen.items() if not op.endswith(".changed")}  # events may not come
            return find_lost_facts_since("b0aee30", "socket", answers)

        until(lambda: not lost(), lost)


def assert_agent_in_a_worktree_gets_its_variables(running):
    variables = {"claude": observe_agent_variables(running, "shop-wt-vat")}
    assert find_lost_facts_since("b0aee30", "variables", variables) == []


def assert_writing_calls_lose_nothing(running):
    claude = running.home / ".local/bin/claude"
    draft = running.write("draft", claude.read_text().replace("test -t 0", f"{_REVIEW}test -t 0"))
    draft.chmod(0o700)
    draft.replace(claude)
    running.write("tonight.md", "- Gift cards\n  - Gift wrap\n")
    assert find_lost_facts_since("b0aee30", "writing", observe_calls_in_order(WRITING_CALLS)) == []


def test_commands_socket_and_agents_keep_their_exit_codes_keys_and_variables(running):
    assert_reading_calls_lose_nothing()
    assert_socket_answers_with_all_keys(running)
    assert_agent_in_a_worktree_gets_its_variables(running)
    assert_writing_calls_lose_nothing(running)
