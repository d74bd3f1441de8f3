"""Tasks that are planned from this machine and run on another."""

import json
from types import SimpleNamespace

import pytest

from tests.planned.night import CHECK, Night
from tests.support.machine import Machine
from tests.support.polling import until


@pytest.mark.timeout(300)
def test_chain_runs_and_is_checked_while_the_connection_is_down(atlas, laptop, tmp_path):
    files = SimpleNamespace(folder=atlas.home, home=atlas.home, ask=atlas.ask)
    files.write = lambda name, text: Machine.write(files, name, text)
    (tmp_path / "tasks.md").write_text("- touch one # \x1b[31m\0\n  - cp one two\n")
    night = Night(files)
    night.use_script_as_agent()
    atlas.start()
    assert atlas.run_engine_command("save_project_settings", folder=str(night.project), answer={"check": CHECK})["good"]
    laptop("spawn", "atlas:shop", "--tasks", str(tmp_path / "tasks.md"))
    laptop("spawn", "atlas:shop", "--task", "later", "--when", "after cp-one-two is merged")
    atlas.disconnect()
    night.wait_for(**{"cp-one-two": "passed"})
    atlas.reconnect()
    planned = until(lambda: json.loads(laptop("list", "--json").stdout)["planned"])
    assert [task["listed_as"] for task in planned] == ["shop/later@atlas"]
    laptop("--on", "atlas", "despawn", "shop/later")
    assert "later" not in night.states()
