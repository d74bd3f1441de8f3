"""A plan for a shared checkout says who edited each file, as far as the agents' logs show it."""

import json
from datetime import UTC, datetime, timedelta

import pytest

from tests.commands.person import Person
from tests.planned.night import Night
from tests.support.polling import until

pytestmark = pytest.mark.e2e


def log_edit(log, path, *, minutes=1, failed=False):
    at = (datetime.now(UTC) + timedelta(minutes=minutes)).isoformat()
    call = {"type": "tool_use", "id": str(path), "name": "Edit", "input": {"file_path": str(path)}}
    result = {"type": "tool_result", "tool_use_id": str(path), "content": "", "is_error": failed}
    with log.open("a") as file:
        for role, block in (("assistant", call), ("user", result)):
            print(json.dumps({"type": role, "timestamp": at, "message": {"role": role, "content": [block]}}), file=file)


@pytest.fixture
def night(machine):
    """A main checkout in which the agents `one` and `two` have each taken a turn."""
    made = Night(machine)
    made.use_script_with_conversation()
    machine.project = made.project
    machine.start()
    for name in ("one", "two"):
        task = f"touch {name} both shell old refused"
        machine.run_engine_command(
            "create_row", label="", root=str(made.project), agent_name=name, task=task, shares_folder=True
        )
    until(lambda: [line["state"] for line in made.lines().values()] == ["done", "done"], made.describe)
    return made


def test_shared_checkout_names_the_editors_that_the_logs_prove(night, machine):
    for name in ("one", "two"):
        (log,) = (log for log in machine.home.glob(".claude/projects/*/*.jsonl") if f"touch {name}" in log.read_text())
        log_edit(log, night.project / "old", minutes=-60)
        log_edit(log, night.project / name)
        log_edit(log, "both")
        log_edit(log, night.project / "refused", failed=True)
        log_edit(log, machine.home / "shell")
    (preview,) = machine.run_engine_command("plan_merges", agents=["one"])["previews"]
    editors = {file["name"]: set(file["edited_by"]) for file in preview["files"]}
    assert {name: len(ids) for name, ids in editors.items()} == {
        "one": 1, "two": 1, "both": 2, "shell": 0, "old": 0, "refused": 0,
    }  # fmt: skip
    assert editors["one"] | editors["two"] == editors["both"]
    output = Person(machine.commands, night.project).type("sot-tui merge one --dry-run").output
    listed = [line.rpartition(": ")[2] for line in output.splitlines() if "Edited by" in line]
    assert sorted(listed) == ["both, one", "both, two"]
