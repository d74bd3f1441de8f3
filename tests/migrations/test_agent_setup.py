"""An upgrade removes our unedited rules for Codex, and updates our hook entries where that disturbs no agent."""

import fcntl
import json
import os
import shlex
from hashlib import sha256
from pathlib import Path

import pexpect
import pytest

from sot_tui.base import paths
from sot_tui.base.program import CLEAR_PYTHON_VARIABLES
from sot_tui.comm.home import get_current_comm_home
from sot_tui.hooks import hook_entries
from sot_tui.setup import other_terminals
from tests.support.e2e.cli_sandbox import COMMAND, CliSandbox

pytestmark = pytest.mark.guard

RULE = 'prefix_rule(pattern=["sot-tui", ["poll", "send"]], decision="allow")\n# '
RELEASED = f"{RULE}<!-- written by sot-tui hooks install; sha256 {sha256(RULE.encode()).hexdigest()} -->\n"


@pytest.fixture
def box(comm_home):
    return CliSandbox(comm_home.parent)


def write_rules(box, text, account=".codex"):
    path = Path(box.env["HOME"], account, "rules/sot-tui.rules")
    path.parent.mkdir(parents=True)
    path.write_text(text)
    return path


@pytest.mark.parametrize("command", ["list", "poll", "hooks uninstall"])
def test_command_removes_the_rules_of_each_account_and_keeps_the_users_other_rules(box, command):
    main = write_rules(box, RELEASED)
    other = write_rules(box, RELEASED, "work-codex")
    main.with_name("default.rules").touch()
    box.env["CODEX_HOME"] = str(other.parents[1])
    box.run(*command.split())
    assert os.listdir(main.parent) == ["default.rules"]
    assert not other.parent.exists()


@pytest.mark.parametrize("text", [RULE, RELEASED.replace("poll", "list"), f"{RELEASED}# mine\n", ""])
def test_users_own_rules_stay_and_a_person_is_warned_once(box, text):
    path = write_rules(box, text)
    assert b"outside its sandbox" not in box.run("hooks", "uninstall")[2]
    first, second = (pexpect.run(shlex.join((COMMAND, "list")), env=box.env) for _ in range(2))
    assert b"outside its sandbox" in first
    assert b"outside its sandbox" not in second
    assert path.read_text() == text


def write_hooks(box, name, settings):
    """Store settings with our entries as release 0.8 wrote them."""
    path = Path(box.env["HOME"], name)
    path.parent.mkdir()
    path.write_text(json.dumps(settings).replace(f"{CLEAR_PYTHON_VARIABLES}; ", ""))
    return path


def test_our_hook_entries_are_updated_after_a_backup_and_none_is_added(box):
    current = hook_entries.with_hooks_installed({"model": "opus"}, "claude", "'/my apps/sot-tui'", notify=True)
    del current["hooks"]["StopFailure"]
    current["hooks"]["Stop"].append({"hooks": [{"type": "command", "command": "make lint && sot-tui hook stop"}]})
    path = write_hooks(box, ".claude/settings.json", current)
    released = path.read_text()
    box.run("list")
    assert json.loads(path.read_text()) == current
    assert [backup.read_text() for backup in Path(paths.daemon_state_folder(box.env)).rglob("settings.json")] == [
        released
    ]


def test_entry_of_the_first_release_gets_todays_name_and_a_full_path(box):
    first = {"hooks": {"Stop": [{"hooks": [{"type": "command", "command": "sot-tui hook stop", "timeout": 30}]}]}}
    path = write_hooks(box, ".claude/settings.json", first)
    box.run("list")
    ((entry, program, _),) = hook_entries.find_installed_entries(json.loads(path.read_text()), "claude")
    assert entry.words == "stop-gently"
    assert os.path.isabs(shlex.split(program)[0])


@pytest.mark.parametrize(("agent", "name"), [("codex", ".codex/hooks.json"), ("claude", ".claude/settings.json")])
def test_hooks_are_left_to_the_user_if_an_agent_would_ask_for_trust_or_run_them_twice(box, agent, name):
    path = write_hooks(box, name, hook_entries.with_hooks_installed({}, agent, shlex.quote(COMMAND)))
    released = path.read_text()
    terminal = Path(paths.row_folder(box.env, "ws-api"))
    terminal.mkdir(parents=True)
    with (terminal / "supervisor.lock").open("w") as lock:
        if agent == "claude":
            fcntl.flock(lock, fcntl.LOCK_EX)
        box.run("list")
    assert path.read_text() == released
    assert other_terminals.is_setup_outdated(get_current_comm_home(), box.env)
    assert box.run("hooks", "diff")[0] == 1
    assert b"differ from what sot-tui installs" in b" ".join(box.run("doctor")[1].split())
