"""What f219219 added still works: the poll without approval, and `merge --accepted`.

`test_surface_names.py` holds the keys `<` and `>` to the same record.
"""

import json

from tests.compat.packed_home import wait_for_phases
from tests.compat.release import key_paths, run
from tests.compat.release_b0aee30 import git
from tests.compat.surface import find_lost_facts_since, observe_calls_in_order

AGENT_CALLS = (
    "poll",
    "list",
    "context",
    "merge --help",
    "status waiting 'for the rates'",
    "show shop/footer",
    "plan - <<'END'\n- Seeds\nEND",
    "send @operator hello",
    "ask @operator why --choice yes",
    "send --broadcast hello",
    "merge --accepted --yes",
)
MERGING_CALLS = (
    "merge --accepted --dry-run",
    "merge --accepted --no-check --yes",
    "merge --accepted --yes",
)


def observe_approval(midnight, line):
    """Return what our hook tells Claude Code in the main checkout about a command."""
    folder = str(midnight.project)
    payload = {"cwd": folder, "tool_name": "Bash", "tool_input": {"command": f"sot-tui {line}"}}
    variables = {"SOT_WORKSPACE_ID": midnight.ids["rows"]["shop"], "SOT_WORKSPACE_ROOT": folder}
    _, output = run("sot-tui hook allow-poll", "shop", json.dumps(payload), **variables)
    if not output:
        return {"left to the agent"}
    answer = json.loads(output)
    return {answer["hookSpecificOutput"]["permissionDecision"], *key_paths(answer)}


def test_poll_is_still_approved_and_the_other_commands_have_become_tools(midnight):
    observed = {line: observe_approval(midnight, line) for line in AGENT_CALLS}
    assert [line for line, facts in observed.items() if facts != {"left to the agent"}] == ["poll"]
    assert "poll" not in {line for _, line, _ in find_lost_facts_since("f219219", "approvals", observed)}


def test_merge_accepted_keeps_its_exit_codes_and_lands_only_the_accepted_task(midnight):
    (midnight.home / "hold").unlink()  # a merge waits for the running check
    midnight.start()
    wait_for_phases(midnight, accepted=["coupons"])
    assert find_lost_facts_since("f219219", "merging accepted tasks", observe_calls_in_order(MERGING_CALLS)) == []
    assert git(midnight.project, "ls-files", "*.txt") == ["coupons.txt", "login.txt"]
