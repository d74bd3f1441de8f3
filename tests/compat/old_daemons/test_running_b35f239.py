"""Terminals, plugins, daemons and dashboards of b35f239 keep running after an upgrade, and work with today's."""

import json
import re
import shlex
import subprocess
import time
from contextlib import closing
from pathlib import Path
from uuid import uuid4

import pytest

from tests.answers.scripted_claude import ScriptedClaude, wait_for_file_text
from tests.compat.release_b35f239 import unpack
from tests.prompts.conftest import PluginSession
from tests.support.isolation import SYSTEM_PATH
from tests.support.machine import AgentInRow
from tests.support.polling import until

pytestmark = pytest.mark.e2e


@pytest.mark.as_user
def test_new_dashboard_shows_types_into_and_ends_a_terminal_that_the_release_started(machine, old_commands):
    new_commands = machine.commands
    machine.commands = old_commands
    row = machine.start_row("none", "sh", "-c", "echo pid$$.; exec sh")
    shell = until(lambda: re.search(r"pid\d+\.", row.text()))[0]
    machine.stop()

    machine.commands = new_commands
    dashboard = machine.start_in_tmux("sot-tui")
    dashboard.wait_for_text("Api")
    dashboard.type("/Api\r")
    dashboard.wait_for_text(shell)
    dashboard.type("\recho again-pid$$.\r")
    dashboard.wait_for_text(f"again-{shell}")
    row.type("exec cat\r")  # a report from the shell itself would race with this change of program
    row.wait_for_state("shell", "running cat")
    row.type("\x1b]7501;state=blocked\x07\r")
    row.wait_for_state("blocked")
    assert machine.run_engine_command("end_row", row=row.id, remove=True)["good"]


def assert_plugin_takes_prompts(machine, folder, program):
    """Run the plugin of the home that is unpacked in `folder`, with `program` as its `sot-tui`."""
    for module in folder.glob("home/.claude/skills/sot-tui/hooks/*.ts"):  # they are plain JavaScript
        source = module.read_text().replace(f"{folder}/home/.local/bin/sot-tui", str(program))
        (folder / f"{module.stem}.mjs").write_text(source.replace('.ts"', '.mjs"'))
    machine.start()
    command = ["claude", Path(__file__).with_name("plugin_host.mjs"), folder]
    log = folder / "log"
    with log.open("w") as output, subprocess.Popen(command, executable="node", stdout=output) as claude:
        try:
            session = {"sessionId": str(uuid4()), "cwd": str(machine.project), "status": "idle"}
            machine.write(f".claude/sessions/{claude.pid}.json", session | {"statusUpdatedAt": int(time.time() * 1000)})
            until(lambda: machine.ask("tui.fleet")["sessions"])
            for text in ("one", "two"):
                fields = {"to": f"session:claude:{session['sessionId']}", "text": text, "id": text}
                until(lambda fields=fields: machine.run_engine_command("send_prompt", **fields)["delivered"])
            assert wait_for_file_text(log) == "prompted: one\nprompted: two\n"
        finally:
            claude.kill()


@pytest.mark.needs("node")
@pytest.mark.parametrize("channel", ["released", "upgraded"])
def test_plugin_that_the_release_installed_takes_prompts(machine, old_commands, tmp_path, channel):
    unpack(tmp_path)
    program = (old_commands if channel == "released" else machine.commands) / "sot-tui"
    assert_plugin_takes_prompts(machine, tmp_path, program)


def test_old_release_pauses_a_waiting_prompt_and_refuses_a_new_one(machine, old_commands):
    machine.start()
    with closing(PluginSession(machine)) as session:
        fields = {"to": session.line, "text": "later", "when": {"kind": "at", "at": time.time() + 3600}}
        assert machine.run_engine_command("send_prompt", **fields)["good"]
        machine.stop()
        machine.commands = old_commands
        machine.start()
        assert "a newer sot-tui" in session.wait_until_paused()
        assert "unknown field 'when'" in str(machine.ask("tui.do", command="send_prompt", fields=fields))
        assert (session.queue()["count"], session.has_received_nothing()) == (1, True)


@pytest.mark.parametrize("released_side", ["daemon", "dashboard"])
def test_agents_on_a_machine_with_the_release_can_be_listed_answered_and_typed_into(
    machine, other_machines, old_commands, released_side
):
    atlas = other_machines.add("atlas", listed=False)
    (atlas if released_side == "daemon" else machine).commands = old_commands
    atlas.set_login(PATH=f"{atlas.commands}:{SYSTEM_PATH}")
    machine.run("machine", "add", "atlas")
    row = AgentInRow(atlas, atlas.start_row("sh", "-c", "echo pid$$.; exec sh"))
    shell = until(lambda: re.search(r"pid\d+\.", row.text()))[0]
    dashboard = machine.start_in_tmux(shlex.quote(f"{machine.commands}/sot-tui"))
    dashboard.wait_for_text("atlas")
    dashboard.type("/atlas\r")
    dashboard.wait_for_text(shell)
    dashboard.type("\recho again-pid$$.\r")
    dashboard.wait_for_text(f"again-{shell}")

    claude = ScriptedClaude(atlas)
    with subprocess.Popen(claude.command, cwd=atlas.project, env=atlas.env) as process:
        try:
            hook = claude.ask()
            dashboard.wait_for_text("1 asks" if released_side == "daemon" else "1 needs you")
            (need,) = until(lambda: [n for n in json.loads(machine.run("needs", "--json"))["needs"] if n["answers"]])
            machine.run("answer", need["id"], "1")
            assert hook.decision()["behavior"] == "allow"
        finally:
            process.kill()
    (listed,) = machine.list_json()["machines"]
    assert listed["version"] in subprocess.check_output([atlas.commands / "sot-tui", "--version"], text=True)
