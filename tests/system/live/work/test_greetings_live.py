"""What real agents are told without a prompt: who they are, and that their work was committed."""

import json

import pytest

from sot_tui.agents.channels import commit_note
from tests.merges.queue_driver import enqueue, states, wait_for_batch
from tests.planned.night import Night, git
from tests.support.polling import until

pytestmark = [pytest.mark.live, pytest.mark.timeout(400)]

OWN_FILES = {
    "copilot": {".copilot/copilot-instructions.md": "Prefer plums.", "more/a.instructions.md": "Prefer figs."},
    "opencode": {"plums.md": "Prefer plums.", "figs.md": "Prefer figs."},
    "pi": {".pi/agent/APPEND_SYSTEM.md": "Prefer plums.", ".pi/agent/SYSTEM.md": "Prefer figs."},
    "qwen": {".qwen/QWEN.md": "Prefer plums."},
}
OWN_ARGUMENTS = {"qwen": ["--append-system-prompt", "Prefer figs."]}
OWN_INSTRUCTIONS = ("Prefer pears.", "Prefer plums.", "Prefer figs.")


@pytest.fixture(params=OWN_FILES)
def agent(request):
    return request.param


@pytest.fixture
def api(machine, set_up, monkeypatch, agent):
    """Return the fake API of an agent whose user has instructions in three places."""
    api = set_up(agent)
    for name, text in OWN_FILES[agent].items():
        machine.write(name, text)
    (machine.project / "AGENTS.md").write_text("Prefer pears.")
    machine.write(".copilot/config.json", {"trustedFolders": [str(machine.project.parent)]})
    monkeypatch.setenv("COPILOT_CUSTOM_INSTRUCTIONS_DIRS", f"{machine.home}/more")
    machine.write("../config/opencode/opencode.json", {"instructions": [f"{machine.home}/plums.md"]})
    monkeypatch.setenv(
        "OPENCODE_CONFIG", str(machine.write("mine.json", {"instructions": [f"{machine.home}/figs.md"]}))
    )
    return api


def wait_for_request(api, prompt, describe):
    """Return the system prompt and the conversation of the first request that carries a prompt."""

    def find():
        turns = (request for request in api.requests if request.get("tools"))
        return next((request for request in turns if prompt in json.dumps(request["messages"])), None)

    request = until(find, describe, 120)
    return json.dumps(request["system"]), json.dumps(request["messages"])


def test_agent_knows_its_address_and_keeps_the_users_instructions_also_after_a_resume(machine, api, agent):
    row = machine.start_row(agent, task="stock apples", arguments=OWN_ARGUMENTS.get(agent, []))
    first = wait_for_request(api, "stock apples", row.text)
    address = row.wait_for_state("done")["handle"]
    row.restart()
    machine.run("prompt", f"@{address}", "count the quinces")
    resumed = wait_for_request(api, "count the quinces", row.text)
    assert "stock apples" in resumed[1]
    for system, conversation in (first, resumed):
        assert system.count(f"You are @{address},") == 1
        assert [system.count(text) for text in OWN_INSTRUCTIONS] == [1, 1, 1]
        assert "You are @" not in conversation


def test_planned_task_is_briefed_once_and_not_in_its_prompt(machine, api, agent):
    night = Night(machine)
    machine.start()
    request = {"root": str(night.project), "tasks": [{"text": "stock apples"}], "worktree": "apples"}
    machine.run_engine_command("plan_tasks", **request, agent=agent)
    system, conversation = wait_for_request(api, "stock apples", night.describe)
    assert (system.count("Your user is away"), conversation.count("Your user is away")) == (1, 0)
    assert "You are @" not in system


def commit_by_command(machine, address):
    machine.run("merge", f"@{address}", "--commit", "--no-check", "--yes")


def commit_by_queue(machine, address):
    batch = enqueue(machine, address, commit_message="Add apples")
    assert list(states(wait_for_batch(machine, batch)).values()) == ["merged"]


@pytest.mark.parametrize("agent", ["claude", "codex"])
@pytest.mark.parametrize("commit", [commit_by_command, commit_by_queue])
def test_agent_hears_of_the_commit_once_with_its_next_prompt(machine, set_up, agent, commit):
    api = set_up(agent)
    git(machine.project, "config", "user.name", "Ann")
    git(machine.project, "config", "user.email", "ann@example.org")
    git(machine.project, "commit", "-q", "--allow-empty", "-m", "Begin")
    row = machine.start_row(agent, task="stock apples")
    address = row.wait_for_state("done")["handle"]
    (machine.project / "apples").write_text("12")
    commit(machine, address)
    for prompt in ("count the pears", "count the plums"):
        machine.run("prompt", f"@{address}", prompt)
        until(lambda prompt=prompt: api.count_in_last_turn(prompt), row.text)
        assert api.count_in_last_turn(commit_note.TEXT) == 1
        row.wait_for_state("done")
    assert len([request for request in api.requests if request.get("tools")]) == 3
