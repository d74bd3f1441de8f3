"""An agent that moves into a worktree, as Claude Code's session file and hooks report it."""

import json
import os
import subprocess

from sot_tui.identity.joining import JoinFailure, JoinSuccess
from tests.answers.conftest import claude, machine
from tests.reviews.repos import commit, git
from tests.support.fake_session import FakeSession

__all__ = ["claude", "machine"]


def test_agent_is_followed_into_a_worktree_until_it_leaves_or_that_is_gone(claude, machine):
    project = machine.project
    worktree = machine.project / ".claude/worktrees/tax"
    commit(project, cart="1\n")
    git(project, "worktree", "add", "-b", "worktree-tax", str(worktree))
    commit(worktree, tax="1\n")
    assert not claude.start(machine.commands / "sot-tui", "join").result()[0]

    def changed():
        return [file["path"] for file in json.loads(machine.run("changes", "@Api-box", "--json"))["files"]]

    def stop_in(folder, **fields):
        assert not claude.hook("stop", cwd=str(folder), **fields).result()[0]

    stop_in(project)
    stop_in(worktree, agent_id="a subagent")
    assert changed() == []
    session = machine.home / f".claude/sessions/{claude.pid}.json"
    session.write_text(json.dumps(json.loads(session.read_text()) | {"cwd": str(worktree)}))
    assert changed() == ["tax.py"]
    stop_in(worktree)
    session.unlink()
    assert changed() == ["tax.py"]
    stop_in(project)
    assert changed() == []
    stop_in(worktree)
    git(project, "worktree", "remove", str(worktree))
    assert changed() == []


def test_address_is_valid_in_every_worktree_but_only_claudes_own_may_join_again(comm_home):
    session = FakeSession(comm_home.parent).in_row("ws-1")
    project = session.cwd
    subprocess.run(["git", "init", "-q", project], check=True)
    commit(project, cart="1\n")
    handle = session.assert_joins().handle
    for folder, outcome in ((".claude/worktrees/tax", JoinSuccess), ("other", JoinFailure)):
        git(project, "worktree", "add", "--detach", folder)
        session.cwd = project / folder
        session.environ["PWD"] = os.fspath(session.cwd)
        assert session.who_am_i().name == handle
        assert isinstance(session.join(), outcome)
