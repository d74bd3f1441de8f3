"""Reading an agent's whole task from its conversation."""

import os
from types import SimpleNamespace

import pytest

from sot_tui.comm.home import get_current_comm_home
from sot_tui.history import agent_task
from tests.history.transcripts import write_prompts

pytestmark = pytest.mark.guard


@pytest.mark.parametrize(("first", "task"), [("Round tax\nper line", "Round tax\nper line"), ("Go on", "Round tax")])
def test_other_content_at_the_start_of_a_conversation_is_not_taken_for_the_task(home, first, task):
    session = SimpleNamespace(agent="claude", id="a", transcript=str(write_prompts(home, "a", first)))
    agent = SimpleNamespace(session=session, row=SimpleNamespace(task_first_line="Round tax"))
    assert agent_task.read_task(get_current_comm_home(), os.environ, agent) == task
