"""An upgrade removes the rules that earlier releases installed for Codex, unless the user has changed them."""

import os
import shlex
from hashlib import sha256
from pathlib import Path

import pexpect
import pytest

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
