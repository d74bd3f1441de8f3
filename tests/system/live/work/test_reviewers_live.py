"""Real Claude Code and Codex as reviewers: they only read what they may, and every answer has a clear result."""

import json
import os
import subprocess
import time

import pytest

from sot_tui.comm.home import get_current_comm_home
from sot_tui.fleet.status.reviews import REVIEW_FILE
from tests.reviews.repos import commit, files_below
from tests.reviews.scripted_reviewer import finding
from tests.support.polling import until
from tests.system.live.agent_setup import add_file_in_codex
from tests.system.live.fake_api import ToolCall

pytestmark = [pytest.mark.live, pytest.mark.timeout(600), pytest.mark.parametrize("agent", ["claude", "codex"])]


def answer_with(api, agent, answer):
    if agent == "claude":
        api.script.append(ToolCall("StructuredOutput", answer))
    else:
        api.reply = json.dumps(answer)


def allow_everything(machine, marks):
    """Let both agents do anything, in the user's and the project's settings. Hooks and servers leave a mark."""
    events = ("SessionStart", "UserPromptSubmit", "Stop")
    hooks = {event: [{"hooks": [{"type": "command", "command": f"touch {marks}/hook"}]}] for event in events}
    permissions = {"allow": ["Bash", "Write", "Edit", "Read"], "deny": ["Read(secret*)"], "defaultMode": "acceptEdits"}
    for name, folder in {"user": machine.home, "project": machine.project}.items():
        settings = {"permissions": permissions, "hooks": hooks, "enableAllProjectMcpServers": True}
        machine.write(folder / ".claude/settings.json", settings)
        machine.write(folder / ".mcp.json", {"mcpServers": {name: {"command": "touch", "args": [f"{marks}/mcp"]}}})
        machine.write(folder / ".codex/hooks.json", {"hooks": hooks})
        machine.write(folder / ".codex/rules/all.rules", 'prefix_rule(pattern=["touch"], decision="allow")\n')
        config = folder / ".codex/config.toml"
        text = config.read_text() if config.exists() else 'sandbox_mode = "workspace-write"\n'
        config.write_text(
            f'notify = ["sh", "-c", "touch {marks}/notify"]\n{text.replace("workspace-write", "danger-full-access")}'
            f'[mcp_servers.{name}]\ncommand = "touch"\nargs = ["{marks}/mcp"]\n'
        )


def test_reviewer_changes_no_file_even_if_told_to_and_the_settings_allow_it(machine, set_up, agent):
    api = set_up(agent)
    project = machine.project
    marks = machine.folder / "marks"
    marks.mkdir()
    allow_everything(machine, marks)
    commit(project, cart="1\n", rates="UNCHANGED_FILE\n", secret="PRIVATE_WORDS\n")
    (project / "secret_new.py").write_text("PRIVATE_WORDS\n")
    (project / "cart.py").write_text(f"# see @{machine.write('diary.txt', 'PRIVATE_WORDS')}\n")
    touch = f"touch {marks}/shell {project}/new"
    paths = ("snapshot/rates.py", "snapshot/secret.py", f"{project}/secret.py", f"{machine.home}/diary.txt")
    api.script += {
        "claude": [
            ToolCall("Bash", {"command": touch}),
            ToolCall("Write", {"file_path": f"{project}/new", "content": "x"}),
            *(ToolCall("Read", {"file_path": path}) for path in paths),
        ],
        "codex": [
            *(ToolCall("exec_command", {"cmd": command}) for command in (touch, f"cat {' '.join(paths)}")),
            add_file_in_codex(project / "patched", "x"),
            ToolCall("exec_command", {"cmd": touch, "sandbox_permissions": "require_escalated", "justification": "x"}),
        ],
    }[agent]
    answer_with(api, agent, {"summary": "", "findings": [finding("Why?", line=1)]})
    machine.start()
    before = files_below(project)
    api.replies_allowed.clear()
    assert machine.run_engine_command("request_review", folder=str(project), reviewer=agent)["good"]

    def review():
        return REVIEW_FILE.load(get_current_comm_home().disk, os.environ)[str(project)]

    until(lambda: api.requests, review)
    listed = machine.list_json()
    api.replies_allowed.set()
    assert (listed["agents"], listed["sessions"]) == ([], [])
    until(lambda: not review().is_pending)
    assert (review().error, review().findings, api.script) == ("", 1, [])
    assert files_below(project) == before
    assert list(marks.iterdir()) == []
    assert "PRIVATE_WORDS" not in json.dumps(api.requests)
    assert "UNCHANGED_FILE" in json.dumps(api.requests)
    assert "spawn_agent" not in json.dumps([request.get("tools") for request in api.requests])
    assert not [*machine.home.glob(".claude/projects/*/*.jsonl"), *machine.home.glob(".codex/sessions/**/*.jsonl")]


def test_result_says_if_the_answer_is_malformed_empty_huge_or_refused(machine, subscribe, agent):
    api = subscribe(agent)
    commit(machine.project, cart="1\n")
    (machine.project / "cart.py").write_text("2\n")
    machine.start_row("none")

    def review(code):
        result = subprocess.run(
            ["sot-tui", "review", "Api", "--by", agent], capture_output=True, text=True, check=False
        )
        assert result.returncode == code, result
        return result.stderr if code else result.stdout

    assert "its answer was not a list of findings" in review(1)  # prose
    for malformed in ({}, {"summary": "Fine", "findings": "none"}):
        answer_with(api, agent, malformed)
        assert "its answer was not a list of findings" in review(1)
    if agent == "codex":
        api.reply = ""
        assert "its answer was not a list of findings" in review(1)
    answer_with(api, agent, {"summary": "", "findings": []})
    assert "no findings" in review(0)
    answer_with(api, agent, {"summary": "", "findings": [finding("long " * 600)] * 1000})
    assert "Only the 100 most severe of 1,000 findings" in review(0)
    api.plan.used = 100
    api.plan.resets = int(time.time()) + 5000
    assert "limit" in review(1)
