"""Every command, flag, exit code, JSON key, setting, variable and key of the first release still works."""

import fcntl
import json
import re
import shlex
from collections import defaultdict

import pytest

from sot_tui.screens import actions
from sot_tui.screens.actions import KeyContext
from tests.compat.release import DATA, document, key_paths, run

THEN = json.loads((DATA / "surface.json").read_text())
DAEMON = " (with a daemon)"
FIRST = ("spawn ~", "worktree-new", "worktree-s", "service status", "clean --dry", "clean --ignored", "sot-tui")
"""The calls that others depend on, in their order."""


def calls():
    """Group the recorded calls so that those of one group can share a home."""
    groups = defaultdict(list)
    for line, result in THEN["exit"].items():
        if line in THEN["keys"] or line.startswith("join,"):
            continue
        found = re.search(r"--help|with a daemon", line) or re.search(
            r"^setting|=0|worktree|service|install|join", line
        )
        groups["variable" if result is True else found[0] if found else "other"].append(line)
    return {name: sorted(lines, key=lambda one: [part not in one for part in FIRST]) for name, lines in groups.items()}


CALLS = calls()


@pytest.mark.parametrize("group", sorted(CALLS.keys() - {"setting", "variable"}))
def test_commands_keep_the_exit_codes_and_flags_of_the_first_release(released, group):
    if group in DAEMON:
        (released.home / "src/New").mkdir()
        released.start()
    with (released.home / ".sot-comm/inbox/Work-fixbox.lock").open() as lock:
        if group == "=0":
            fcntl.flock(lock, fcntl.LOCK_EX)
        for line in CALLS[group]:
            given = '{"prompt": "go", "session_id": "s", "cwd": "/"}'
            code, said = run(
                line.removesuffix(DAEMON).split(" | ")[-1], "Repo" if group == "worktree" else "Work", given
            )
            assert code == THEN["exit"][line], (line, said)
            if group == "--help":
                assert set(THEN["flags"].get(line.removesuffix(" --help"), ())) <= set(
                    re.findall(r"(?<![\w-])-[a-z-]+", said)
                ), line


def test_no_name_of_the_first_release_is_missing(released):
    assert set(THEN["verbs"]) <= set(run("sot-tui --help")[1].split())
    run("sot-tui install --steward")
    assert set(THEN["scripts"]) <= {path.name for path in (released.home / ".sot-comm/bin").iterdir()}
    assert run("SOT_COMM_SELF_FILE=~/self/Work.txt sot-tui join", "Docs")[0] == 3


@pytest.mark.usefixtures("released")
def test_no_json_key_of_the_first_release_is_missing():
    for line, keys in THEN["keys"].items():
        code, said = run(line, "Repo" if "worktree" in line else "Work")
        values = [json.loads(part) for part in (said.splitlines() if "--every" in line else [said])]
        assert (code, set(keys) - key_paths(values)) == (THEN["exit"].get(line, code), set()), (line, said)


def test_settings_of_the_first_release_are_still_used(released):
    for line in CALLS["setting"]:
        released.write(".config/sot/tui.toml", line.removeprefix("setting "))
        now = {one["key"]: [one["value"], one["source"]] for one in document("info")["settings"]}
        assert now[line.split()[1]] == THEN["exit"][line]


def test_variables_of_the_first_release_are_still_used(released):
    files = {"SOT_COMM_HOME": "other", "SOT_SOCKET": "a.sock", "SOT_HOSTS": "h.toml", "XDG_STATE_HOME": "s"}
    values = {name: str(released.home / file) for name, file in files.items()} | {
        "SOT_COMM_NAME": "Named-fixbox",
        "SOT_SELF_HOST": "b",
        "STEWARD_NTFY_DISABLED": "true",
        "SOT_BACKEND_LABEL": "other",
        "SOT_TUI_BIN": "nosuch",
    }
    for line in CALLS["variable"]:
        name, command = line.split(" | ")[0].removesuffix(" 2>&1").split(": ")
        wanted = re.escape(shlex.split(line)[-1]) if name in values else rf"{name}.*\n.*\b5\b"
        assert re.search(wanted, run(command, **{name: values.get(name, "5")})[1]), line


def test_screens_keep_the_keys_of_the_first_release():
    for line in (DATA / "keys.txt").read_text().splitlines():
        screen, keys = line.split(": ")
        renamed = {"nav": "agents", "mail": "messages", "unsent": "drafts", "row": "terminal"}
        renamed |= {"writing": "compose", "spawn": "new_agent"}
        places = (KeyContext[renamed.get(screen, screen).upper()], KeyContext.EVERYWHERE, KeyContext.LISTS)
        bound = {
            key
            for place in places
            for one in actions.actions_for_context(place)
            for key in actions.format_keys(one).split()
        }
        assert set(keys.split()) <= bound, line
