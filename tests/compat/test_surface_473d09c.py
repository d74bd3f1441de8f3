"""The calls and the fields of an agent's file that 473d09c added still work."""

import os
import tomllib

from sot_tui.agents import abilities, custom_agents
from sot_tui.comm.home import get_current_comm_home
from tests.compat.packed_home import wait_for_phases
from tests.compat.release_473d09c import PHASES
from tests.compat.surface import find_lost_facts_since, observe_calls_in_order

CALLS = (
    "wait @shop/footer --check --timeout 0 --json",
    "wait @shop/stray --check --timeout 0 --json",
    "spawn --task Seeds --when 'at 02:00' --mode 'edits and check' --dry-run",
    "spawn --task Seeds --when 'at 02:00' --mode 'edits and check' --yes",
    "merge @shop/banner --yes",
)
AGENT_FILE = """
task = ["-i", "{task}"]
allow_poll = ["--allow", "Shell({command})"]
titles = { working = "^busy", blocked = "^waiting", idle = "^ready" }
input = { mark = ">", hint = "Ask me anything", hint_color = "6c7086" }
endings = { stopped = "^Cancelled", failed = "^ *Error:", passing = "529|overloaded" }
"""


def test_commands_for_the_new_mode_and_for_moved_tasks_keep_their_exit_codes(tried):
    tried.start()
    wait_for_phases(tried, **PHASES)
    assert find_lost_facts_since("473d09c", "modes and moved tasks", observe_calls_in_order(CALLS)) == []


def test_agent_file_keeps_its_keys():
    assert find_lost_facts_since("473d09c", "agent file", {"keys": custom_agents.KEYS}) == []


def test_agent_file_with_the_added_fields_still_takes_prompts_and_mail(machine):
    machine.write("../config/sot/agents/robin.toml", AGENT_FILE)
    loaded = custom_agents.load_agent_definitions(get_current_comm_home().disk, os.environ)
    assert loaded.errors == {}
    robin = loaded.tables["robin"]
    for key, written in tomllib.loads(AGENT_FILE).items():
        convert = dict if isinstance(written, dict) else list
        assert convert(getattr(robin, key)) == written
    assert abilities.takes_prompts(robin)
    assert abilities.is_woken_by_typing(robin)
