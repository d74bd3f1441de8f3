"""`spawn` and `worktree-new` with a task and arguments, a folder whose agent has ended, and Ctrl+Z."""

import json
import os
import subprocess

import pytest

from tests.agents.e2e.test_states import PUPPET, do, started
from tests.support.e2e.cli_sandbox import COMMAND
from tests.support.machine import AgentInRow
from tests.support.polling import until

pytestmark = pytest.mark.e2e


@pytest.fixture
def machine(machine):
    machine.write(".local/bin/claude", PUPPET).chmod(0o755)
    machine.start()
    return machine


def newest_row(machine):
    row = AgentInRow(machine, machine.ask("workspace.list")["workspaces"][-1]["workspace_id"])
    row.wait_for_text("started with")
    return row


def run(machine, *words, **variables):
    command = [COMMAND, *words]
    environ = {**os.environ, **variables}
    return subprocess.run(command, cwd=machine.project, env=environ, capture_output=True, text=True, check=False)


def files_with(machine, text):
    """Return the names of the folders whose files hold a text, apart from the row's own file."""
    files = (path for path in machine.folder.rglob("*") if path.is_file() and path.suffix != ".toml")
    return {path.parent.name for path in files if text.encode() in path.read_bytes()}


def exit_agent(row):
    do(row, "exit 0")
    row.wait_for_state("ended")


def test_spawn_gives_a_new_terminal_the_address_arguments_and_shell_of_the_ended_agent(machine):
    machine.run("spawn", "--", "--model", "opus", "hello")
    old = newest_row(machine)
    old.wait_for_text("started with: --model opus hello --session-id")
    shell = machine.run_engine_command("open_shell", beside=old.id)["row"]
    assert "already has the agent" in run(machine, "spawn").stderr
    exit_agent(old)
    assert run(machine, "spawn", "--account", "nobody").returncode == 1
    assert old.line(), "a refused start removes nothing"
    again = run(machine, "spawn")
    assert again.stdout.startswith("Spawned @Api-box "), again
    assert "remembered arguments --model opus" in again.stderr
    new = newest_row(machine)
    new.wait_for_text("started with: --model opus --session-id")
    assert new.id != old.id
    assert machine.run_engine_command("open_shell", beside=new.id)["row"] == shell
    exit_agent(new)
    machine.run("spawn", "--")
    newest_row(machine).wait_for_text("started with: --session-id")
    assert machine.run_engine_command("list_folders", prefix=str(machine.project))["arguments"] == [["claude", []]]


def test_task_from_the_user_is_queued_once_and_not_passed_as_mail_or_an_argument(machine):
    subprocess.run(
        ["git", "-c", "user.name=a", "-c", "user.email=a@b", "commit", "--allow-empty", "-qm", "first"],
        cwd=machine.project,
        check=True,
    )
    machine.run("worktree-new", "x", "--task", "feed the quokka", "--", "--model", "opus")
    newest_row(machine).wait_for_text("started with: --model opus --session-id")
    (queue,) = (machine.folder / "state").rglob("prompts.json")
    assert queue.read_text().count("feed the quokka") == 1
    assert files_with(machine, "quokka") == {queue.parent.name}


def test_task_from_an_agent_is_mailed_and_its_arguments_are_not_remembered(machine):
    parent = started(machine)
    web = machine.folder / "Web"
    web.mkdir()
    do(parent, "sot-tui join", f"sot-tui spawn {web} -- hello", "echo first=$?")
    parent.wait_for_text("first=1")
    assert "could be a prompt" in parent.text()
    do(parent, f"sot-tui spawn {web} --task 'feed the quokka' -- --model opus", "echo second=$?")
    until(lambda: len(machine.ask("workspace.list")["workspaces"]) == 2, parent.text)
    child = newest_row(machine)
    child.wait_for_text("started with: --model opus")
    do(child, "sot-tui join")
    parent.wait_for_text("second=0")
    mail = json.loads((machine.folder / "comm/inbox/Web-box.jsonl").read_text())
    assert (mail["from"], mail["msg"]) == ("Api-box", "feed the quokka")
    assert not any("quokka" in path.read_text() for path in machine.folder.rglob("prompts.json"))
    remembered = machine.run_engine_command("list_folders", prefix=str(web))
    assert (remembered["last_agent"], remembered["arguments"]) == ("", [])


def test_spawn_fails_and_prints_a_task_that_can_be_neither_a_prompt_nor_mail(machine):
    done = run(machine, "spawn", "--task", "feed\nthe quokka", GEMINI_CLI="1")
    assert done.returncode == 1
    assert "only the user can give a prompt" in done.stderr
    assert done.stderr.endswith("The task was:\nfeed\nthe quokka\n")


@pytest.mark.parametrize("key", ["\x1a", pytest.param("\x1b[122;5u", marks=pytest.mark.stress)])
def test_agent_that_suspends_itself_at_ctrl_z_is_continued(machine, key):
    row = started(machine)
    do(row, "stty raw", "echo raw", f"head -c {len(key)} >/dev/null", "kill -STOP $$", "echo went on")
    row.wait_for_text("raw")
    row.type(key)
    row.wait_for_text("went on")


def test_killed_agent_resumes_in_a_mode_that_it_only_displayed(machine):
    machine.write(".local/bin/claude", PUPPET).chmod(0o755)
    row = machine.start_row("none", "claude", "--permission-mode", "auto", "--model", "opus", "hello")
    row.wait_for_text("started with")
    conversation = row.text().partition("--session-id ")[2].split()[0]
    machine.write(f".claude/projects/any/{conversation}.jsonl", '{"permissionMode":"auto"}')
    do(row, r"printf '───\n❯\n───\n  ⏸ plan mode on\n'")
    until(lambda: "plan" in machine.run_engine_command("resume_line", row=row.id)["text"], row.text)
    do(row, "kill -KILL $$")
    row.wait_for_state("ended")
    row.restart()
    row.wait_for_text(f"started with: --model opus --permission-mode plan --resume {conversation}")
