"""An install of 59f187a is upgraded in place while real agents run and wait for permission."""

import json
import os
import shutil
import subprocess
import sys
import time

import pytest

from sot_tui.base import processes
from tests.compat.release import archive
from tests.support.machine import AgentInRow
from tests.support.polling import until
from tests.system.live.first_day import build_wheel, pip_install
from tests.system.usability.source_clone import clone, commit

pytestmark = [pytest.mark.live, pytest.mark.timeout(900)]
AGENTS = ("claude", "codex")


def test_list_prompt_and_answer_work_for_waiting_agents_after_an_upgrade_in_place(machine, set_up, monkeypatch):
    apis = {agent: set_up(agent) for agent in AGENTS}
    environment = machine.folder / "environment"
    subprocess.run([sys.executable, "-m", "venv", "--without-pip", environment], check=True)
    pip_install(environment, "anyio<4.17")  # with a newer one, the release misses Codex's requests
    pip_install(
        environment, os.environ.get("RELEASED_WHEEL") or build_wheel(archive("59f187a", machine.folder / "old"))
    )
    source = clone(machine.folder / "new")
    commit(source)
    new_wheel = build_wheel(source)
    # With Node 22, npm's launcher closes the pipe that keeps 59f187a's Codex server alive. This shell holds it.
    wrapper = environment / "bin/codex"
    wrapper.write_text(f'#!/bin/sh\n{shutil.which("codex")} "$@"\nexit\n')
    wrapper.chmod(0o755)
    monkeypatch.setenv("PATH", str(environment / "bin"), prepend=":")

    def run(*words):
        result = subprocess.run(["sot-tui", *words], capture_output=True, text=True, check=False)
        assert result.returncode == 0, result
        return result

    run("hooks", "install", "--agent", "claude")
    machine.write("../config/sot/agents/claude.toml", 'start = ["--permission-mode", "default"]\nfirst_prompt = ""')
    machine.write("../config/sot/agents/codex.toml", 'first_prompt = ""')
    machine.daemon = subprocess.Popen(["sotd", "run"])
    until(lambda: "59f187a" in str(machine.ask("version.query")))
    rows = {}
    folders = {"claude": machine.project, "codex": machine.folder / "Web"}
    folders["codex"].mkdir()
    with (machine.home / ".codex/config.toml").open("a") as settings:
        settings.write(f'[projects."{folders["codex"]}"]\ntrust_level = "trusted"\n')
    for agent in AGENTS:
        made = machine.ask("workspace.create", label=agent, project_root=str(folders[agent]), agent=agent)
        rows[agent] = AgentInRow(machine, made["workspace_id"])
    for row in rows.values():
        row.wait_for_state("idle")
        time.sleep(2)  # agents drop the keys of their first moment
        row.submit_prompt("please make one")
    until(lambda: len(machine.answerable_requests()) == 2, lambda: "\n".join(row.text() for row in rows.values()))

    def agent_pids():
        programs = {pid: " ".join(processes.read_arguments_or_process_name(pid)[:2]) for pid in machine.pids()}
        return {pid for pid, program in programs.items() if any(agent in program for agent in (*AGENTS, "capsule"))}

    before = agent_pids()
    assert len(before) >= 4
    pip_install(environment, new_wheel)

    listed = run("list", "--json")
    assert listed.stderr.startswith("sot-tui: Upgraded")
    assert listed.stderr.count("\n") == 1
    lines = [line for line in json.loads(listed.stdout)["agents"] if line["row"]]
    assert [line["state"] for line in lines] == ["blocked", "blocked"]
    for line in lines:
        run("prompt", f"@{line['handle']}", "and now the docs")
    needs = json.loads(run("needs", "--json").stdout)["needs"]
    # A Codex that is slow to accept the new daemon is answered on its screen meanwhile.
    assert sorted(need["door"] for need in needs) in (["hook", "server"], ["hook", "keys"])
    for need in needs:
        run("answer", need["id"], "1")
    for agent in AGENTS:
        until((folders[agent] / "one").exists, rows[agent].text)
        until(lambda agent=agent: "and now the docs" in str(apis[agent].requests), rows[agent].text)
    assert before <= agent_pids()
