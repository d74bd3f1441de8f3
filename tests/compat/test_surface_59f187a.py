"""The commands, flags, exit codes, JSON keys, settings, variables, keys and socket ops of 59f187a still work."""

import json
import os
import re
import subprocess
import time
from pathlib import Path

import pytest

from sot_tui.base import paths
from sot_tui.screens import actions
from sot_tui.screens.actions import KeyContext
from sot_tui.work import checkout
from tests.compat.release import document, key_paths, run
from tests.compat.release_59f187a import COUPONS, SURFACE, WORKTREE, read_agent_start
from tests.support.approvals import approve_commands
from tests.support.polling import until

FACTS = SURFACE["facts"]
NAMES = SURFACE["names"]
NOT_CALLS = ("doctor --json", "hooks uninstall --usage", "spawn ", "sotd restart", "sotd stop", "&&")
"""Recorded lines that are no single call with a fixed result."""
WITH_A_DAEMON = re.compile(r"--json|away o|answers o|answer .|merge @shop")


def recorded(prefix, source=FACTS):
    return {key.removeprefix(prefix): value for key, value in source.items() if key.startswith(prefix)}


REMOVED_FLAG = "--sandbox"
"""It installed rules that let Codex out of its sandbox."""
CALLS = {
    line.removesuffix(f" {REMOVED_FLAG}"): code
    for line, code in recorded("exit code: ").items()
    if not any(part in line for part in NOT_CALLS)
}


def call(line, *values, project="shop"):
    """Run a recorded line with values for its `{}`; compare the exit code, the JSON keys and the outcome."""
    code, output = run(line.format(*values), project)
    assert code == CALLS.get(line, code), (line, output)
    if line.endswith("--json"):
        result = json.loads(output)
        assert set(NAMES[f"keys: {line}"]) - key_paths(result) == set(), line
        assert result.get("outcome") == FACTS.get(f"outcome: {line}", result.get("outcome")), line
        return result
    return output


@pytest.mark.usefixtures("stored")
def test_commands_keep_their_exit_codes_and_flags_without_a_daemon():
    for line in CALLS:
        if not WITH_A_DAEMON.search(line):
            flags = NAMES.get(f"flags: {line.removesuffix(' --help')}", ()) if line.endswith("--help") else ()
            assert set(flags) - {REMOVED_FLAG} <= set(re.findall(r"(?<![\w-])-[a-z-]+", call(line))), line


def test_commands_keep_their_exit_codes_and_json_keys_with_a_daemon(stored, claude):
    subprocess.run(
        "git add . && git commit -qm more", shell=True, cwd=stored.home / "src/worktrees" / WORKTREE, check=True
    )
    session = stored.ids["sessions"][COUPONS]
    limits = {"five_hour": {"used_percentage": 5, "resets_at": int(time.time()) + 3600}}
    usage = {
        "session_id": session,
        "model": {"id": "m"},
        "context_window": {"used_percentage": 5},
        "rate_limits": limits,
    }
    status_line = json.loads((stored.home / ".claude/settings.json").read_text())["statusLine"]["command"]
    assert claude.start("sh", "-c", status_line, stdin_text=json.dumps(usage)).result()[:2] == (
        0,
        "own line: has input\n",
    )
    worktree = checkout.find_checkout(f"{stored.home}/src/worktrees/{WORKTREE}")
    pull = [1, "https://a.invalid/1", "open", worktree.branch, worktree.head, 0, 0, ["lint"]]
    released_cache = {"format": 1, worktree.common: [time.time(), time.time(), "", [pull], 0.0]}
    Path(paths.tui_state_folder(os.environ), "pulls.json").write_text(json.dumps(released_cache))
    stored.start()
    run("sot-tui status blocked why", "Docs")
    for op in ("tui.fleet", "tui.needs", "tui.person"):

        def missing(op=op):
            return set(NAMES[f"keys: {op}"]) - key_paths(stored.ask(op))

        until(lambda: not missing(), missing)
    assert set(NAMES["states"]) <= call("sot-tui list --json")["counts"].keys()
    for line in recorded("keys: ", NAMES):
        if re.match(r"sot-tui (changes|doctor|explain|find|finished|hooks|needs|worktree|wait @[Dn])|XDG", line):
            call(line)
    (recording, *_) = stored.home.glob(".local/state/sot/workspaces/ws-nest-*/voyages/*/run.cast")
    (screen_keys,) = recorded("keys: sot-tui screen ", NAMES).values()
    assert set(screen_keys) <= key_paths(document(f"screen {recording}"))

    stored.start_in_tmux("sot-tui")
    until(lambda: run("sot-tui ask @operator 'Are you there?'", "Docs")[0] == 0)
    asked = call("sot-tui ask @operator 'Tea?' --choice green --choice black --json", project="Docs")["id"]
    call("sot-tui wait @operator-fixbox --reply {} --timeout 0 --json", asked, project="Docs")
    call("sot-tui answer {} 2", asked)
    call("sot-tui answer {} 1", asked)
    call("sot-tui answer {} --text 'not now'", stored.ids["snoozed"])
    call("sot-tui wait @operator-fixbox --reply {} --timeout 5 --json", asked, project="Docs")
    call("sot-tui ask @Work-fixbox 'Coffee?' --wait --timeout 0 --json", project="Docs")
    approve_commands(worktree.top)  # that release ran them for a script without an approval
    for line in CALLS:
        if re.search(r"away o|answers o|answer 0|merge @shop", line):
            call(line)

    assert set(NAMES["variables of a row"]) <= set(re.findall(r"(?m)^\w+", read_agent_start(stored, "nest")))
    for op, result in recorded("op: ").items():
        if " " not in op:
            assert not stored.ask(op).get("error", "").startswith("unknown op"), op
        elif result == "bad_command":
            assert stored.ask("tui.do", command=op.split()[1], fields={"zzz": 1})["code"] == result
    assert stored.run_engine_command("answer_need", id=stored.ids["open"], numbers=[1])["good"]
    assert stored.run_engine_command("set_away", away=False)["good"]


def test_settings_of_the_first_release_are_still_used(stored):
    for line, expected in recorded("setting: ").items():
        stored.write(".config/sot/tui.toml", line)
        settings = {one["key"]: [one["value"], one["source"]] for one in document("info")["settings"]}
        assert settings[line.split()[0]] == expected
        assert set(NAMES["settings"]) <= settings.keys()


def test_command_run_on_a_change_still_gets_its_variables(stored):
    stored.write(".config/sot/tui.toml", "on_ended = 'env > draft; mv draft ended'")
    stored.start()
    row = re.search(r"SOT_WORKSPACE_ID=(.*)", read_agent_start(stored, "nest"))[1]
    until(lambda: stored.ask("pty.input", workspace_id=row, data_b64="Aw==").get("ok"))  # Ctrl+C
    until((stored.home / "ended").exists)
    variables = re.findall(r"(?m)^\w+", (stored.home / "ended").read_text())
    assert set(NAMES["variables of a command on a change"]) <= set(variables)


@pytest.mark.parametrize(
    ("screen", "place"),
    [
        ("list", "AGENTS"),
        ("terminal", "TERMINAL"),
        ("wall", "WALL"),
        ("changes", "CHANGES"),
        ("merge", "MERGE"),
        ("conversations", "HISTORY"),
        ("finished work", "HISTORY"),
    ],
)
def test_screens_keep_the_keys_of_the_first_release(screen, place):
    places = (KeyContext[place], KeyContext.EVERYWHERE, KeyContext.LISTS)
    bound = {
        key
        for where in places
        for action in actions.actions_for_context(where)
        for key in actions.format_keys(action).split()
    }
    settable = {"F8", "F12", "^g", "^]"}  # they come from the settings
    assert set(NAMES[f"keys in the help: {screen}"]) - bound - settable == set()
