"""Commands take the name that the list shows, and print the same name and title."""

import json
import subprocess

import pytest

from tests.support.e2e.cli_sandbox import COMMAND
from tests.support.forking import preloaded
from tests.support.polling import until

pytestmark = pytest.mark.e2e


def run(*words):
    return preloaded.run([COMMAND, *words], capture_output=True, text=True, check=False)


@pytest.mark.as_user
def test_session_that_has_not_joined_can_be_prompted_and_awaited_by_name(machine, start_session):
    session = start_session()
    until(lambda: session.queue()["count"] == 0)
    machine.write("../state/sot/tui/marks.json", {"marks": {session.line: {"name": "Rate limiter"}}})
    assert "    Api · Rate limiter  (Claude Code" in machine.run("list")
    (line,) = json.loads(machine.run("list", "--json"))["sessions"]
    assert (line["listed_as"], line["title"]) == ("Api", "Rate limiter")

    with preloaded.popen([COMMAND, "prompt", "@Api", "go on"], stdout=subprocess.DEVNULL) as prompt:
        assert session.accept_prompt() == "go on"
    assert prompt.returncode == 0
    assert run("wait", "@api", "--timeout", "0").returncode == 124
    session.finish_turn()
    assert json.loads(machine.run("wait", "@Api", "--json"))["outcome"] == "done"

    start_session()
    refused = run("wait", "@Api", "--timeout", "0")
    assert (refused.returncode, f"Api~{str(session.process.pid)[-4:]}" in refused.stderr) == (1, True)


def test_despawn_by_the_listed_name_of_a_worktree_ends_that_row(machine):
    machine.start()
    for name in ("shop", "shop-wt-search"):
        root = machine.folder / name
        root.mkdir()
        assert machine.run_engine_command("create_row", label="", root=str(root), agent="none")["good"]
    machine.run("despawn", "@shop/search")
    until(lambda: [line["listed_as"] for line in machine.ask("tui.fleet")["agents"] if line["row"]] == ["shop"])


def test_command_run_on_a_state_change_gets_the_name_and_the_title(machine, request):
    machine.write("../config/sot/tui.toml", """on_working = 'echo "$SOT_NAME|$SOT_TITLE" >>told'\n""")
    session = request.getfixturevalue("start_session")()
    until(lambda: session.queue()["count"] == 0)
    machine.write("../state/sot/tui/marks.json", {"marks": {session.line: {"name": "Rate limiter"}}})
    session.set_status("busy")
    told = machine.home / "told"
    assert until(lambda: told.exists() and told.read_text()) == "Api|Rate limiter\n"
