"""A command that a broken link cuts off is applied at most once, and the user learns whether it was."""

import asyncio
import json
import shlex
import subprocess
from pathlib import Path

import pytest

from sot_tui.engine.client import AnswerAgentRequest, SetAwayMode, format_command_failure
from sot_tui.engine.control_socket.ops import command_receipts
from sot_tui.engine.control_socket.ops.command_receipts import CommandRunStatus, RemoteCommandResultCache
from sot_tui.engine.machines import client as client_module
from tests.support.machine import DEADLINE_SECS
from tests.support.polling import eventually, until
from tests.support.programs import QUOTED_PYTHON
from tests.support.second_machine import BIN

LOSSES = pytest.mark.parametrize("lost", ["request", "reply"])


def lose_next(atlas, lost, *, stay_down=False):
    script = shlex.quote(str(Path(__file__).with_name("faulty_link.py")))
    atlas.set_login(f'{QUOTED_PYTHON} -S {script} {atlas.folder} "$1"')
    (atlas.folder / "fault").write_text(lost)
    if stay_down:
        (atlas.folder / "stay-down").touch()


def open_request(atlas):
    return until(lambda: [need for need in atlas.ask("tui.needs")["needs"] if need["door"]])[0]["id"]


@LOSSES
async def test_cut_off_answer_gets_its_true_result_if_the_machine_is_back_at_once(atlas, claude, lost, monkeypatch):
    monkeypatch.setattr(client_module, "FATE_WAIT_SECS", DEADLINE_SECS)
    hook = claude.ask()
    need = open_request(atlas)
    lose_next(atlas, lost)
    async with atlas.client() as client:
        outcome = await client.run_command(AnswerAgentRequest(need, (1,)))
        assert not (atlas.folder / "fault").exists()
        assert outcome.succeeded is (lost == "reply"), outcome
        if lost == "request":
            assert outcome.message == "the connection was lost before this reached atlas; nothing was answered"
            assert not hook.has_finished()
            assert (await client.run_command(AnswerAgentRequest(need, (1,)))).succeeded
    assert hook.decision()["behavior"] == "allow"
    # The log may have other lines about ssh: a window is refused if its link breaks before it has been examined.
    answers = [line for line in atlas.read_event_log().splitlines() if "sent “Yes”" in line]
    assert len(answers) == 1
    assert "over ssh" in answers[0]


@pytest.mark.parametrize(
    ("lost", "restart", "ran", "words"),
    [
        ("request", False, False, "did not arrive"),
        ("reply", False, True, "had arrived"),
        ("reply", True, None, "may or"),
    ],
)
async def test_notice_follows_a_cut_off_command_if_the_machine_stays_away(
    atlas, lost, restart, ran, words, monkeypatch
):
    monkeypatch.setattr(client_module, "FATE_WAIT_SECS", 0.01)
    atlas.start()
    lose_next(atlas, lost, stay_down=True)
    notices = []
    async with atlas.client() as client:
        client.subscribe_to_late_command_results(notices.append)
        outcome = await client.run_command(SetAwayMode(away=True))
        assert "you will be told" in outcome.message
        assert format_command_failure("set", outcome.message, outcome.code).startswith("Perhaps not set: ")
        if restart:
            await asyncio.to_thread(subprocess.run, [f"{BIN}/sotd", "stop"], env=atlas.env, check=True)
        atlas.reconnect()
        client.reconnect_now()
        await eventually(lambda: notices)
        assert [(notice.ran, words in notice.text) for notice in notices] == [(ran, True)]
        assert client.fleet.is_away is (lost == "reply")


@LOSSES
def test_exit_code_of_a_cut_off_subcommand_says_whether_it_was_applied(atlas, claude, laptop, lost):
    hook = claude.ask()
    need = open_request(atlas)
    lose_next(atlas, lost)
    done = laptop("answer", f"{need}@atlas", "1", code=int(lost == "request"))
    assert not (atlas.folder / "fault").exists()
    if lost == "request":
        assert "before your answer arrived; nothing was done" in done.stderr
        assert not hook.has_finished()
    else:
        assert hook.decision()["behavior"] == "allow"


def test_late_command_does_not_run_after_the_user_was_told_that_it_had_not_arrived(atlas):
    atlas.start()
    assert atlas.ask("tui.fate", once="late", age=1)["fate"] == "not_run"
    assert atlas.ask("tui.do", command="set_away", fields={"away": True}, once="late")["code"] == "repeated_command"
    assert not atlas.ask("tui.needs")["away"]
    assert json.loads(atlas.ask("tui.do", command="set_away", fields={"away": True}, once="new")["json"])["good"]
    assert atlas.ask("tui.do", command="set_away", fields={"away": False}, once="new")["code"] == "repeated_command"
    assert atlas.ask("tui.needs")["away"]


async def test_outcome_is_unknown_if_the_receipt_may_have_been_forgotten(monkeypatch):
    monkeypatch.setattr(command_receipts, "RECEIPTS_LIMIT", 2)
    receipts = RemoteCommandResultCache()
    for at, name in enumerate("abc", 10):
        receipts.reserve_command_id(name, at)
    assert (await receipts.get_result_or_cancel_command("a", sent_at=9, now=20)).fate is CommandRunStatus.UNKNOWN
    assert (await receipts.get_result_or_cancel_command("d", sent_at=19, now=20)).fate is CommandRunStatus.NOT_RUN
