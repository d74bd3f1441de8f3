"""A new user's first day with real Claude Code and Codex. The model gets the user's prompts, in order, and no others.

To extend it, give `NewUser` a method for the new action and add a step to the story.
"""

from __future__ import annotations

import pytest

from tests.live.first_day import NewUser, Shell, install_wheel

pytestmark = [pytest.mark.live, pytest.mark.quick, pytest.mark.timeout(900)]
TRUST = {"claude": "2", "codex": "1"}
TASK = "please make one"


@pytest.fixture(scope="module")
def commands(tmp_path_factory):
    return install_wheel(tmp_path_factory.mktemp("installed"))


@pytest.fixture
def user(machine, set_up, commands, agent):
    api = set_up(agent, trusted=False)
    terminal = Shell(machine, commands)
    yield NewUser(terminal, agent, api)
    api.open.set()
    terminal.tmux("kill-server")


@pytest.mark.parametrize("agent", ["claude", "codex"])
def test_first_day(user, machine, agent):
    screen, api = user.terminal, user.api

    user.open_dashboard()
    user.start_agent(TASK)
    user.answer("Trust this folder?", TRUST[agent])
    user.answer("touch one", "1")
    screen.shows("Finished")
    assert (machine.project / "one").exists()
    user.expect_prompts()

    api.open.clear()  # the second turn lasts until the user is back
    user.prompt("now explain it,\nin two lines and auf Französisch")
    user.expect_prompts()
    user.prompt("then tidy up")
    screen.shows("1 queued")

    user.quit_dashboard()
    user.open_dashboard()
    screen.shows("1 queued")
    user.expect_prompts(queued=1)
    api.open.set()
    user.expect_prompts()
    screen.hides("queued")
    screen.shows("Finished")

    user.end_agent()
    user.resume_agent()
    user.prompt("where were we?")
    user.expect_prompts()
    screen.shows("Finished")
    assert [api.heard(words) for words in (TASK, "now explain it", "then tidy up")] == [1, 1, 1], "one conversation"

    user.quit_dashboard()
    user.expect_prompts()
