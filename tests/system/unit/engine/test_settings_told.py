"""What is wrong with the settings: the engine tells every warning, each once, and the message line hides none."""

import os
from pathlib import Path

from sot_tui.base import paths
from sot_tui.comm.home import CommHome
from sot_tui.engine.client import EventTopic, ReadEventLog
from sot_tui.engine.service import Engine
from sot_tui.screens.widgets.status_message import choose_status_message
from sot_tui.screens.window_state import DashboardState

WRONG = {"colour": "'colour' is not known", "sound": "'sound' is not known", "mouse": "'mouse' is not true or false"}


def settings(text: str) -> None:
    path = paths.settings_file(os.environ)
    os.makedirs(os.path.dirname(path), exist_ok=True)
    with open(path, "w", encoding="utf-8") as file:
        file.write(text)


async def test_each_of_several_wrong_keys_is_reported_once(comm_home: Path) -> None:
    settings('colour = 1\nsound = true\nmouse = "maybe"\n')
    async with Engine(CommHome(str(comm_home)), os.environ) as engine:
        told = [
            line.text for line in (await engine.run_command(ReadEventLog(0))).lines if line.topic is EventTopic.DUTY
        ]
        stand = [fault.message for fault in engine.fleet.service_failures]
        for words in WRONG.values():
            assert len([line for line in told if words in line]) == 1, told
            assert len([fault for fault in stand if words in fault]) == 1, stand
        said = choose_status_message(DashboardState(engine, "vi").local, in_list=True)
        assert said is not None
        assert said.message.endswith("2 more: e lists them")


async def test_single_wrong_key_is_reported_alone(comm_home: Path) -> None:
    settings("colour = 1\n")
    async with Engine(CommHome(str(comm_home)), os.environ) as engine:
        said = choose_status_message(DashboardState(engine, "vi").local, in_list=True)
        assert said is not None
        assert said.message.startswith("settings: ")
        assert said.message.endswith("the key 'colour' is not known (line 1)")
