"""Real Claude Code, in worktrees that it makes itself."""

import json

import pytest

from tests.reviews.repos import commit, git
from tests.support.polling import until
from tests.system.live.fake_api import ToolCall

pytestmark = [pytest.mark.live, pytest.mark.timeout(300)]


@pytest.mark.parametrize("how", ["tool", "flag"])
def test_changes_and_merge_follow_claude_into_its_own_worktree(machine, set_up, how):
    api = set_up("claude")
    worktree = machine.project / ".claude/worktrees/tax"
    machine.write(".claude/settings.json", {"permissions": {"allow": ["Bash", "EnterWorktree"]}})
    commit(machine.project, cart="1\n")
    row = machine.start_row("none", "claude", "--permission-mode", "default", *["--worktree", "tax"] * (how == "flag"))
    row.wait_for_state("idle")
    api.script += [ToolCall("EnterWorktree", {"name": "tax"})] * (how == "tool")
    api.script += [ToolCall("Bash", {"command": "sot-tui poll && echo 1 >tax.py"})]
    row.submit_prompt("add the tax")
    until((worktree / "tax.py").exists, row.text)
    row.wait_for_state("done")
    commit(worktree)

    def changed():
        return [file["path"] for file in json.loads(machine.run("changes", "@Api-box", "--json"))["files"]]

    assert changed() == ["tax.py"]
    assert machine.run_engine_command("end_row", row=row.id, remove=False)["good"]
    assert changed() == ["tax.py"]
    assert machine.run_engine_command("resume_row", row=row.id)["good"]
    row.wait_for_text("add the tax")
    until(lambda: row.line()["session"], row.text)
    assert changed() == ["tax.py"]
    assert "Merged worktree-tax" in machine.run("merge", "@Api-box", "--yes")
    assert git(machine.project, "show", "HEAD:tax.py") == "1"
