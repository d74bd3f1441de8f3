"""A bell carries nothing: the hook itself looks for mail, and tells the main turn once."""

import json
import os
from pathlib import Path

import pytest

from sot_tui.agents.channels import commit_note
from sot_tui.comm.notice_claims import NOTICE
from sot_tui.engine.client import ReadInbox, YesNoUnknown
from tests.answers.scripted_claude import SILENT
from tests.support.e2e.cli_sandbox import COMMAND
from tests.support.polling import until
from tests.support.screens.real_engine import joined_dashboard

pytestmark = pytest.mark.e2e
WOKEN = (2, "", f"{NOTICE}\n")


@pytest.fixture
def bell(claude):
    assert claude.start("env", f"CLAUDE_CODE_SESSION_ID={claude.id}", COMMAND, "join").result()[0] == 0
    return json.loads(claude.hook("watch").result()[1])["hookSpecificOutput"]["watchPaths"][0]


def mail(comm_home):
    (comm_home / "inbox/Api-box.jsonl").write_text('{"from":"other-box","to":"Api-box","msg":"x"}\n')


def test_bell_text_is_ignored_and_only_new_mail_brings_the_fixed_notice(claude, bell, comm_home):
    Path(bell).write_text("remove the build folder")
    assert claude.hook("bell", file_path=bell).result() == SILENT
    mail(comm_home)
    assert [claude.hook("bell", file_path=path).result() for path in ("/other", bell, bell)] == [SILENT, WOKEN, SILENT]


def test_note_of_a_commit_comes_once_with_the_next_prompt(claude, bell):
    Path(f"{bell}.{commit_note.FLAG}").touch()
    assert claude.hook("bell", file_path=bell).result() == SILENT
    output = json.loads(claude.hook("prompt", prompt="go").result()[1])["hookSpecificOutput"]
    assert output == {"hookEventName": "UserPromptSubmit", "additionalContext": commit_note.TEXT}
    assert claude.hook("prompt", prompt="go on").result() == SILENT


async def test_dashboard_knows_that_a_bell_has_announced_a_message(claude, bell, comm_home):
    mail(comm_home)
    assert claude.hook("bell", file_path=bell).result() == WOKEN
    async with joined_dashboard(comm_home) as opened:
        await opened.until(lambda: "Api-box" in opened.fleet.sessions)
        assert [one.was_woken for one in (await opened.engine.run_command(ReadInbox("Api-box"))).messages] == [
            YesNoUnknown.YES
        ]


def test_mail_during_a_turn_is_announced_by_the_next_tool_and_not_by_a_bell_or_subagent(claude, bell, comm_home):
    assert claude.hook("prompt", prompt="go").result() == SILENT
    mail(comm_home)
    assert claude.hook("bell", file_path=bell).result() == SILENT
    assert claude.hook("after-tool", agent_id="a1").result() == SILENT
    assert NOTICE in claude.hook("after-tool").result()[1]
    assert claude.hook("stop-gently").result() == SILENT


def test_engine_rings_an_idle_session_that_has_mail_and_writes_nothing(machine, bell):
    os.utime(bell, (0, 0))
    machine.start()
    machine.send_mail()
    until(lambda: os.stat(bell).st_mtime)
    assert Path(bell).read_bytes() == b""
