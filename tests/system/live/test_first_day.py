"""A new user's first day with real Claude Code and Codex. The model gets the user's prompts, in order, and no others.

To extend it, give `NewUser` a method for the new action and add a step to the story.
"""

import sys

import pytest

from tests.system.live.fake_api import REPLY
from tests.system.live.first_day import AttachedShell, NewUser, Shell, install_wheel

pytestmark = [pytest.mark.live, pytest.mark.timeout(900)]
TRUST = {"claude": "2", "codex": "1"}
TASK = "please make one"


@pytest.fixture(scope="module", params=["native", *(["simulated-macos"] if sys.platform == "linux" else [])])
def commands(request, tmp_path_factory):
    return install_wheel(tmp_path_factory.mktemp("installed"), as_macos=request.param != "native")


@pytest.fixture
def user(machine, set_up, commands, agent):
    api = set_up(agent, trusted=False)
    terminal = Shell(machine, commands)
    yield NewUser(terminal, agent, api)
    api.replies_allowed.set()
    terminal.tmux("kill-server")


@pytest.mark.parametrize("agent", ["claude", "codex"])
def test_first_day(user, machine, agent):
    screen = user.terminal
    api = user.api

    user.open_dashboard()
    user.start_agent(TASK)
    screen.wait_for_text("trusts the folder")
    user.answer("Trust this folder?", TRUST[agent])
    user.answer("touch one", "1")
    screen.wait_for_text("Finished")
    assert (machine.project / "one").exists()
    user.expect_prompts()

    api.replies_allowed.clear()  # the second turn lasts until the user is back
    user.prompt("now explain it,\nin two lines and auf Französisch")
    user.expect_prompts()
    user.prompt("then tidy up")
    screen.wait_for_text("1 queued")

    user.quit_dashboard()
    user.open_dashboard()
    screen.wait_for_text("1 queued")
    user.expect_prompts(queued=1)
    api.replies_allowed.set()
    user.expect_prompts()
    screen.wait_for_text_gone("queued")
    screen.wait_for_text("Finished")

    user.end_agent()
    user.resume_agent()
    user.prompt("where were we?")
    user.expect_prompts()
    screen.wait_for_text("Finished")
    assert [api.count_in_last_turn(words) for words in (TASK, "now explain it", "then tidy up")] == [1, 1, 1], (
        "one conversation"
    )

    user.quit_dashboard()
    user.expect_prompts()


@pytest.fixture
def tmux_user(machine, set_up, commands, agent):
    api = set_up(agent)
    terminal = AttachedShell(machine, commands)
    yield NewUser(terminal, agent, api)
    api.replies_allowed.set()
    terminal.close()


@pytest.mark.parametrize("agent", ["claude", "codex"])
def test_first_day_with_a_session_in_plain_tmux(tmux_user, agent):
    user = tmux_user
    screen = tmux_user.terminal
    if agent == "claude":
        user.set_up()  # it takes prompts from another terminal only through our plugin

    user.open_dashboard()
    user.api.replies_allowed.clear()  # the turn ends while the user looks at the dashboard
    user.start_agent_in_tmux("work", "what is next?")
    user.expect_prompts()
    screen.wait_for_text("1 working")
    user.api.replies_allowed.set()
    screen.wait_for_text("1 finished")
    screen.press("Space")
    screen.until(lambda: f"│   {REPLY}" in screen.text(), "the answer in the pane")

    user.prompt("and after that?")
    user.expect_prompts()
    screen.until(lambda: screen.text().count(f"│   {REPLY}") == 2, "the second answer")
    assert "│   and after that?" in screen.text()

    user.go_to_agent()
    screen.until(lambda: screen.current_session() == "work", "the agent's own pane")
    assert "C-b L returns to sot-tui" in screen.tmux_messages()
    screen.wait_for_text_gone("enter go to pane")
    screen.wait_for_text("and after that?")
