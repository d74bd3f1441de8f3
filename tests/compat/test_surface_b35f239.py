"""The commands, flags, exit codes, JSON keys, settings, actions and socket ops of b35f239 still work.

Each test observes a part of the surface as sets of facts. Every recorded fact must still hold; new ones may be added.
The record comes from running this file against the release, with RECORD_SURFACE naming the file to write.
"""

import json
import os
import re
import subprocess
from collections import defaultdict
from importlib.util import find_spec
from pathlib import Path

import pytest

from sot_tui import cli
from sot_tui.base.options import parse_options_from_usage
from sot_tui.keys import keymap, settings, table
from tests.compat.release import DATA, document, key_paths, run
from tests.compat.release_59f187a import read_agent_start
from tests.compat.release_b35f239 import COUPONS, DOCS, TAX, wait_for_agent
from tests.compat.test_old_client import HELLO, connection
from tests.support.machine import until

RECORD = Path(os.environ.get("RECORD_SURFACE") or DATA / "b35f239/surface.json")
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


def find_lost_facts(part, observed):
    recorded = json.loads(RECORD.read_text())
    if "RECORD_SURFACE" in os.environ:
        recorded[part] = {subject: sorted(facts) for subject, facts in observed.items()}
        RECORD.write_text(json.dumps(recorded, indent=1, sort_keys=True) + "\n")
    return [
        (name, fact) for name, facts in recorded[part].items() for fact in facts if fact not in observed.get(name, ())
    ]


def observe_call(line):
    code, output = run(f"sot-tui {line}", "shop")
    printed = json.loads(output) if "--json" in line else {}
    outcome = [f"outcome {printed['outcome']}"] if "outcome" in printed else []
    return {f"exit {code}", *outcome, *key_paths(printed)}


@pytest.fixture
def running(shop):
    shop.start()
    wait_for_agent(shop, COUPONS, lambda agent: agent["state"] == "interrupted" and agent["usage"] and agent["session"])
    wait_for_agent(shop, TAX, lambda agent: agent["state"] == "done" and agent["session"])
    wait_for_agent(shop, DOCS, lambda agent: agent["needs_you"] == "feedback")
    return shop


def test_commands_when_asked_for_help_then_each_has_its_flags(machine):
    """The parser reads its options from the help, so this is what each command accepts."""
    helps = {verb: machine.run(verb, "--help") for verb in cli.VERBS}
    helps["sot-tui"], helps["sotd"] = machine.run("--help"), subprocess.check_output(["sotd", "--help"], text=True)
    observed = {
        command: {"--help", *(flag + " VALUE" * valued for flag, valued in parse_options_from_usage(text).items())}
        for command, text in helps.items()
    }
    assert find_lost_facts("flags", observed) == []


@pytest.mark.usefixtures("running")
def test_commands_when_they_read_then_exit_codes_and_json_keys_hold():
    assert run("ssh ann@atlas.example 'sot-tui machine serve'", "shop")[0] == 0

    def lost():
        return find_lost_facts("reading", {line: observe_call(line) for line in READING_CALLS})

    until(lambda: not lost(), lost)  # some keys appear only once both daemons have read everything


@pytest.mark.usefixtures("running")
def test_commands_when_they_write_then_exit_codes_and_json_keys_hold():
    observed = {f"{step:02} {line}": observe_call(line) for step, line in enumerate(WRITING_CALLS)}
    assert find_lost_facts("writing", observed) == []


@pytest.mark.usefixtures("shop")
def test_settings_when_listed_then_each_has_its_stored_value_or_its_default():
    info = document("info", "shop")
    observed = {setting["key"]: [f"{setting['source']} {setting['value']!r}"] for setting in info["settings"]}
    observed["variables"] = [variable["name"] for variable in info["variables"]]
    assert find_lost_facts("settings", observed) == []


def test_actions_when_listed_then_each_has_its_name_and_default_keys():
    observed = defaultdict(set)
    for action in table.TABLE:
        facts = [f"{action.name} = {key}" for key in keymap.get_default_keys(action)]
        observed[settings.get_section_name_for_key_context(action.where)].update([action.name, *facts])
    assert find_lost_facts("actions", observed) == []


def test_socket_when_asked_as_then_then_every_answer_has_its_keys(running):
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
    assert find_lost_facts("socket", seen) == []


def test_agent_when_it_starts_then_it_has_its_variables(shop):
    shop.start()
    names = set(re.findall(r"(?m)^SOT\w+", read_agent_start(shop, "shop-wt-tax"))) - os.environ.keys()
    assert find_lost_facts("variables", {"claude": names}) == []


@pytest.mark.parametrize(
    "module",
    [
        "agents.doors.own_server",
        "agents.doors.server_companion",
        "engine.merges.worker",
        "engine.pulls.worker",
        "engine.rows.capsule",
    ],
)
def test_module_when_a_released_daemon_starts_it_after_an_upgrade_then_it_is_still_a_program(module):
    assert '__name__ == "__main__"' in Path(find_spec(f"sot_tui.{module}").origin).read_text()
