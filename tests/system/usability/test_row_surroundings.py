"""A row starts where it was asked for, with the environment of whoever asked, in a scope of its own."""

import base64
import json
import os
import signal
import subprocess
import sys
import zlib
from pathlib import Path

import pytest
from hypothesis import given, strategies as st

from sot_tui.base import processes
from sot_tui.comm.home import get_current_comm_home
from sot_tui.engine.terminals.environment import environment_origin
from sot_tui.engine.terminals.row import NewTerminalSpec, TerminalPhase
from sot_tui.git import project_environment
from sot_tui.git.shell import running
from tests.support.e2e.cli_sandbox import CliSandbox
from tests.support.isolation import SYSTEM_PATH
from tests.support.polling import eventually
from tests.support.programs import require_program
from tests.system.e2e.test_sotd import Daemons, asked
from tests.terminals.rows.real_rows import DEADLINE_S, find_capsules_under, start_row_manager
from tests.terminals.rows.test_row_commands import project

__all__ = ["start_row_manager"]
DASHBOARD = """
import asyncio, os, sys
from sot_tui.comm.home import get_current_comm_home
from sot_tui.engine import client
from sot_tui.engine.window import socket_client

async def main():
    engine = await socket_client.connect_to_engine(get_current_comm_home(), os.environ, sys.argv[1], asyncio.to_thread)
    for command in (client.StopAgentTerminal(sys.argv[2], remove=False), client.ResumeRow(sys.argv[2])):
        assert (await engine.run_command(command)).succeeded
    await engine.close()

asyncio.run(main())
"""


def agent():
    """Return the only row's capsule, and its agent's environment and folder."""
    (capsule,) = find_capsules_under(os.environ["XDG_STATE_HOME"])
    pid = int(Path(f"/proc/{capsule}/comm").read_text().partition(":")[2])
    return (
        capsule,
        processes.read_environment(capsule),
        os.readlink(f"/proc/{pid}/cwd"),
    )


def program(path, text):
    path.write_text(f"#!/bin/sh\n{text}\n")
    path.chmod(0o755)
    return str(path)


@pytest.mark.usefixtures("start_row_manager")
def test_row_gets_the_named_folder_and_the_environment_of_its_verb_or_dashboard(comm_home):
    box = CliSandbox(comm_home.parent)
    package = project(comm_home, "mono") / "packages/api"
    package.mkdir(parents=True)
    daemons = Daemons(box)
    try:
        daemons.serve(SSH_AUTH_SOCK="/old", OLD="1", SHELL="/bin/sh")
        now = {"SSH_AUTH_SOCK": "/new", "VIRTUAL_ENV": "/web/.venv", "PATH": "/web/.venv/bin:/usr/bin:/bin"}
        env = {name: value for name, value in box.env.items() if name != "TMUX"} | {"TERM": "xterm"}
        assert box.run("spawn", str(package), "--agent", "none", real=True, env=env | now)[0] == 0
        _, environ, cwd = agent()
        assert (environ["SSH_AUTH_SOCK"], environ.get("OLD"), cwd) == ("/new", None, str(package))
        assert "/web/.venv" not in str(environ)
        (row,) = asked(daemons.socket, "workspace.list", {})["workspaces"]
        assert row["project_root"] == str(package.parents[1])
        words = [sys.executable, "-c", DASHBOARD, daemons.socket, row["workspace_id"]]
        subprocess.run(words, env=env | {"SSH_AUTH_SOCK": "/newer"}, check=True)
        assert agent()[1]["SSH_AUTH_SOCK"] == "/newer"
    finally:
        daemons.close()


async def test_row_keeps_its_environment_and_folder_after_a_crash_under_the_next_engine(start_row_manager, tmp_path):
    (tmp_path / "api").mkdir()
    async with start_row_manager(environ={"LOGIN": "first"}) as rows:
        assert (await rows.create_terminal(NewTerminalSpec("a", str(tmp_path), folder="/usr"))).code == "no_such_path"
        row = await rows.create_terminal(
            NewTerminalSpec("a", str(tmp_path), command=("cat",), folder=f"{tmp_path}/api")
        )
    async with start_row_manager(environ={"LOGIN": "second"}, crash_pauses=(0.0,)) as rows:
        os.kill(agent()[0], signal.SIGKILL)
        await eventually(
            lambda: (
                rows.find_terminal(row.id).run != row.run and rows.find_terminal(row.id).phase is TerminalPhase.READY
            )
        )
        _, environ, cwd = agent()
        assert (environ["LOGIN"], cwd) == ("first", f"{tmp_path}/api")


@pytest.mark.parametrize(
    ("shell", "profile", "line"),
    [
        ("bash", "home/.bash_profile", "export KEY='a b'"),
        ("zsh", "home/.zshrc", "export KEY='a b'"),
        ("fish", "config/fish/config.fish", "set -x KEY 'a b'"),
        ("tcsh", "home/.login", "setenv KEY 'a b'"),
    ],
)
def test_login_shell_completes_the_environment_of_a_daemon_run_as_a_service(
    comm_home, monkeypatch, shell, profile, line
):
    monkeypatch.setattr(running, "TIME_LIMIT_SECS", DEADLINE_S)
    file = comm_home.parent / profile
    file.parent.mkdir(exist_ok=True)
    file.write_text(f"printf 'Welcome=you'\n{line}\n")
    own = {name: os.environ[name] for name in ("HOME", "XDG_CONFIG_HOME")}
    own |= {"SHELL": require_program(shell), "PATH": "/unit:/usr/bin", "INVOCATION_ID": "1"}
    found = environment_origin.resolve_agent_environment(get_current_comm_home(), own, 0)
    assert (found["KEY"], found.get("Welcome")) == ("a b", None)
    assert "/unit" in found["PATH"].split(":")


@pytest.mark.parametrize("does", ["exit 1", "exec sleep 600", "exec yes"])
def test_daemons_own_environment_is_used_if_the_login_shell_is_broken(tmp_path, monkeypatch, does):
    monkeypatch.setattr(running, "TIME_LIMIT_SECS", 0.05)
    own = {"HOME": str(tmp_path), "SHELL": program(tmp_path / "shell", does), "INVOCATION_ID": "1"}
    assert environment_origin.resolve_agent_environment(get_current_comm_home(), own, 0) == own


def test_newest_ssh_agent_is_used_if_tmux_has_outlived_the_login(tmp_path, monkeypatch):
    monkeypatch.setattr(environment_origin, "COMMAND_TIMEOUT_SECS", DEADLINE_S)
    program(tmp_path / "tmux", f"echo SSH_AUTH_SOCK={tmp_path}")
    own = {"PATH": str(tmp_path), "TMUX": "x", "SSH_AUTH_SOCK": f"{tmp_path}/gone"}
    assert environment_origin.resolve_agent_environment(get_current_comm_home(), own, 0)["SSH_AUTH_SOCK"] == str(
        tmp_path
    )


def test_agent_in_a_row_passes_on_neither_its_account_nor_its_tool_variables():
    own = {"HOME": os.environ["HOME"]}
    row = own | {"SOT_WORKSPACE_ID": "ws-a-1", "CLAUDE_CONFIG_DIR": "/work-account", "KEY": "1"}
    words = ["/bin/sh", "-c", "CLAUDECODE=1 GIT_EDITOR=true /bin/sh -c 'echo $$; read x'; :"]
    with subprocess.Popen(words, env=row, stdin=subprocess.PIPE, stdout=subprocess.PIPE) as parent:
        assert environment_origin.resolve_agent_environment(
            get_current_comm_home(), own, int(parent.stdout.readline())
        ) == own | {"KEY": "1"}


@given(
    st.lists(st.sampled_from(["venv", "conda", "npm"]), unique=True),
    st.booleans(),
    st.sampled_from(["/src/api", "/src/web2", "/src/we"]),
)
def test_tools_activated_for_one_project_go_only_to_that_project(tools, direnv, other):
    plain = {"HOME": "/h", "PWD": "/src/web", "PATH": "/usr/bin", "AWS_PROFILE": "me", "https_proxy": "http://p:1"}
    active = dict(plain)
    for tool in tools:
        folder, more = {
            "venv": ("/src/web/.venv/bin", {"VIRTUAL_ENV": "/src/web/.venv", "VIRTUAL_ENV_PROMPT": "web"}),
            "conda": ("/c/envs/w/bin", {"CONDA_PREFIX": "/c/envs/w", "CONDA_DEFAULT_ENV": "w", "CC": "/c/envs/w/cc"}),
            "npm": ("/src/web/node_modules/.bin", {}),
        }[tool]
        active |= more | {"PATH": f"{folder}:{active['PATH']}"}
    if direnv:
        new = {"AWS_PROFILE": "web", "DATABASE_URL": "db", "DIRENV_DIR": "-/src/web"}
        record = json.dumps({"p": {"AWS_PROFILE": "me"}, "n": new}).encode()
        active |= new | {"DIRENV_DIFF": base64.urlsafe_b64encode(zlib.compress(record)).decode()}
    assert project_environment.strip_other_project_variables(active, other) == plain
    assert project_environment.strip_other_project_variables(active, "/src/web") == active


async def test_row_requests_a_systemd_scope_by_pid_and_a_refusal_stops_nothing(start_row_manager, tmp_path):
    (Path(os.environ["XDG_RUNTIME_DIR"]) / "bus").touch()
    program(tmp_path / "busctl", f'echo "$@" >>{tmp_path}/calls; exit 1')
    async with start_row_manager(environ={"PATH": f"{tmp_path}:{SYSTEM_PATH}"}) as rows:
        row = await rows.create_terminal(NewTerminalSpec("a", str(tmp_path), command=("cat",)))
        pid = agent()[0]
    new, old = (tmp_path / "calls").read_text().splitlines()
    assert f"sot-row-{row.id}-{pid}.scope fail 3 PIDs au 1 {pid} " in new
    assert old == new.replace(" OOMPolicy s continue", "").replace("fail 3", "fail 2")
