"""What a model or a script reads from `sot-tui list`, also where a sandbox hides the engine and other processes."""

import os
import subprocess
import sys

import pytest

from sot_tui.cli.commands.machines.listings import format_remote_agents
from sot_tui.cli.commands.machines.survey import MachineReply
from sot_tui.client.machines.stored import RemoteMachine
from sot_tui.comm.home import get_current_comm_home
from sot_tui.fleet.planned import task_file
from sot_tui.fleet.planned.task_file import RUNNING, StoredTask, TaskFileContents
from tests.agents.e2e.test_sessions import claude, process
from tests.agents.e2e.test_states import do, hook, report, started
from tests.planned.stand_ins import commit, git, make_task
from tests.support.e2e.cli_sandbox import COMMAND
from tests.support.polling import until

__all__ = ["process"]

pytestmark = pytest.mark.e2e

WITHOUT_SOCKETS = """
import errno, sys
def forbid_sockets(event, _):
    if event == "socket.__new__":
        raise PermissionError(errno.EPERM, "Operation not permitted")
sys.addaudithook(forbid_sockets)
from sot_tui.cli import main
main()
"""
"""Runs the command as under Claude Code's seccomp filter."""
SANDBOX = ("bwrap", "--ro-bind", "/", "/", "--unshare-pid", "--proc", "/proc")


def run_list(machine, *command, **variables):
    result = subprocess.run(
        [*(command or [COMMAND]), "list"],
        cwd=machine.project,
        env=os.environ | variables,
        capture_output=True,
        text=True,
        check=False,
    )
    assert result.returncode == 0, result.stderr
    return result.stdout


@pytest.fixture
def list_in_sandbox(machine):
    if subprocess.run([*SANDBOX, "true"], capture_output=True, check=False).returncode:
        pytest.skip("no pid namespace can be made here")
    return lambda **variables: run_list(machine, *SANDBOX, sys.executable, "-c", WITHOUT_SOCKETS, **variables)


def start_joined(machine, agent):
    row = started(machine, agent)
    do(row, "sot-tui join")
    row.wait_for_text("Joined")
    return row


def test_agent_without_a_title_is_listed_with_its_program_and_is_not_live_once_it_has_ended(machine):
    row = start_joined(machine, "gemini")
    heading, _, description = machine.run("list").splitlines()[1:4]
    assert (heading.split(), description) == (["@Api-box", "box", "Api", "live", "[]"], "    Api  (Gemini CLI)")
    do(row, "exit")
    row.wait_for_state("ended")
    heading, state = machine.run("list").splitlines()[1:3]
    assert (heading.split()[3], state.split()[0]) == ("stale", "[ended]")


def test_model_gets_one_line_for_each_agent(machine):
    row = start_joined(machine, "gemini")
    _, line = run_list(machine, CLAUDECODE="1").strip().splitlines()
    assert line.startswith(f"@Api-box: Gemini CLI in {machine.project}; [")
    assert "offline" not in line
    do(row, "exit")
    row.wait_for_state("ended")
    assert "; offline, so it takes no messages" in run_list(machine, CLAUDECODE="1")


def test_model_is_told_which_entry_is_its_user_while_scripts_get_the_released_word(machine):
    machine.start()
    until(lambda: machine.ask("tui.person", join=True).get("live"))
    assert run_list(machine, CLAUDECODE="1").endswith(": your user\n\n")
    assert "    [you]\n" in run_list(machine)
    assert run_list(machine, CLAUDECODE="1", SOT_TUI_SCRIPT="1") == run_list(machine)


@pytest.mark.needs("bwrap")
def test_list_in_a_sandbox_names_the_program_and_the_caller_and_claims_no_state(machine, list_in_sandbox):
    row = start_joined(machine, "gemini")
    line = list_in_sandbox(SOT_WORKSPACE_ID=row.id).splitlines()[1]
    assert line == f"@Api-box: Gemini CLI in {machine.project}; [no signal] its state is unknown from here  <- me"
    assert "<- me" not in run_list(machine, SOT_WORKSPACE_ID=row.id), "outside a sandbox, the terminal must be proved"


@pytest.mark.needs("bwrap")
def test_session_whose_process_a_sandbox_hides_is_listed_once_with_its_last_report(machine, process, list_in_sandbox):
    pid = process().pid
    claude(machine, pid, status="idle")
    row = started(machine)
    session = {"session_id": f"s{pid}"}
    do(row, hook("session-start", **session), hook("prompt", prompt="go", **session), report("working"))
    row.wait_for_state("working", evidence="report")
    listing = list_in_sandbox()
    assert listing.count("(Claude Code)") == 1
    assert "without an address" not in listing
    assert "    [working] (its last report; unknown since) · " in listing


@pytest.mark.guard
def test_task_sees_each_fellow_task_once_and_runs_no_program_that_an_agent_could_supply(machine, tmp_path):
    project = machine.project
    commit(project, {"cart.py": "1\n", "same.py": "1\n", ".gitattributes": "* filter=own\n"})
    row = start_joined(machine, "gemini")
    (project / "cart.py").write_text("2\n")
    (project / "same.py").write_text("1\n")
    witness = tmp_path / "ran"
    for name in ("git", "tmux"):
        machine.write(f"tools/{name}", f"#!/bin/sh\necho {name} >> '{witness}'\n").chmod(0o755)
    for key in ("filter.own.clean", "core.fsmonitor", "diff.external"):
        git(project, "config", key, f"echo {key} >> '{witness}'; cat")
    machine.stop()
    tasks = (
        StoredTask(make_task("tax"), RUNNING, row="ws-tax"),
        StoredTask(make_task("cart", project=str(project), folder=str(project)), RUNNING, row=row.id),
        StoredTask(make_task("later")),
    )
    tasks = tuple(stored.replace(task=stored.task.replace(project=str(project))) for stored in tasks)
    task_file.TASK_FILE.save(get_current_comm_home().disk, os.environ, TaskFileContents(tasks))
    path = f"{machine.home}/tools:{os.environ['PATH']}"
    listing = run_list(machine, SOT_WORKSPACE_ID="ws-tax", PATH=path, GIT_TRACE=str(witness))
    assert not witness.exists(), witness.read_text()
    fellows = listing.partition("the other tasks of your list:\n")[2]
    assert "    changed: cart.py\n" in fellows
    for name in ("@Api-box", "Api/later"):
        assert (listing.count(name), fellows.count(name)) == (1, 1), listing


@pytest.mark.guard
def test_agents_list_asks_no_tmux_server_that_another_process_names(machine, process, tmp_path):
    claude(machine, process(TMUX=f"{tmp_path}/socket,1,0", TMUX_PANE="%1").pid, status="idle")
    announce = "import sys; sys.addaudithook(lambda event, args: event == 'subprocess.Popen' and print(args[1]))"
    command = (sys.executable, "-uc", f"{announce}; from sot_tui.cli import main; main()")
    machine.run("join")
    assert "list-panes" in run_list(machine, *command)
    assert "list-panes" not in run_list(machine, *command, CLAUDECODE="1")


def test_other_machines_agent_has_its_program_and_is_not_repeated_if_the_registry_is_shared():
    agent = {"listed_as": "api", "handle": "api", "host": "atlas", "agent": "codex", "state": "idle", "summary": ""}
    agent |= dict.fromkeys(("title", "root", "age_s"))
    replies = [MachineReply(RemoteMachine("atlas", "atlas"), {"agents": [agent], "sessions": [], "planned": []})]
    assert "    (Codex)\n" in format_remote_agents(replies)
    assert "api" not in format_remote_agents(replies, listed={("api", "atlas")})
