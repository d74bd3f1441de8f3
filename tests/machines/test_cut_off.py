"""A command that a broken link cuts off is applied at most once, and the user learns whether it was."""

import asyncio
import json
import subprocess
import sys
from pathlib import Path

import pytest

from sot_tui.engine.client import AnswerAgentRequest, SetAwayMode, format_command_failure
from sot_tui.engine.machines import client as client_module
from sot_tui.engine.ops import command_receipts
from sot_tui.engine.ops.command_receipts import CommandRunStatus, RemoteCommandResultCache
from tests.machines.test_client import eventually
from tests.support.machine import DEADLINE_SECS, until
from tests.support.second_machine import BIN

LOSSES = pytest.mark.parametrize("lost", ["request", "reply"])


def lose_next(atlas, lost, *, stay_down=False):
    atlas.set_login(f'{sys.executable} -S {Path(__file__).with_name("faulty_link.py")} {atlas.folder} "$1"')
    (atlas.folder / "fault").write_text(lost)
    if stay_down:
        (atlas.folder / "stay-down").touch()


def open_request(atlas):
    return until(lambda: [need for need in atlas.ask("tui.needs")["needs"] if need["door"]])[0]["id"]


@LOSSES
async def test_answer_when_the_machine_is_back_at_once_then_the_result_is_the_true_one(
    atlas, claude, lost, monkeypatch
):
    monkeypatch.setattr(client_module, "FATE_WAIT_SECS", DEADLINE_SECS)
    hook, need = claude.ask(), open_request(atlas)
    lose_next(atlas, lost)
    async with atlas.client() as client:
        outcome = await client.run_command(AnswerAgentRequest(need, (1,)))
        assert not (atlas.folder / "fault").exists()
        assert outcome.good is (lost == "reply"), outcome
        if lost == "request":
            assert outcome.sentence == "the connection was lost before this reached atlas; nothing was answered"
            assert not hook.has_finished()
            assert (await client.run_command(AnswerAgentRequest(need, (1,)))).good
    assert hook.decision()["behavior"] == "allow"
    assert atlas.read_event_log().count("over ssh") == 1


@pytest.mark.parametrize(
    ("lost", "restart", "ran", "words"),
    [
        ("request", False, False, "did not arrive"),
        ("reply", False, True, "had arrived"),
        ("reply", True, None, "may or"),
    ],
)
async def test_command_when_the_machine_stays_away_then_a_notice_follows(atlas, lost, restart, ran, words, monkeypatch):
    monkeypatch.setattr(client_module, "FATE_WAIT_SECS", 0.01)
    atlas.start()
    lose_next(atlas, lost, stay_down=True)
    notices = []
    async with atlas.client() as client:
        client.subscribe_to_late_command_results(notices.append)
        outcome = await client.run_command(SetAwayMode(away=True))
        assert "you will be told" in outcome.sentence
        assert format_command_failure("set", outcome.sentence, outcome.code).startswith("Perhaps not set: ")
        if restart:
            await asyncio.to_thread(subprocess.run, [f"{BIN}/sotd", "stop"], env=atlas.env, check=True)
        atlas.reconnect()
        client.reconnect_now()
        await eventually(lambda: notices)
        assert [(notice.ran, words in notice.text) for notice in notices] == [(ran, True)]
        assert client.fleet.away is (lost == "reply")


@LOSSES
def test_subcommand_when_it_is_cut_off_then_its_exit_code_says_whether_it_was_applied(atlas, claude, laptop, lost):
    hook, need = claude.ask(), open_request(atlas)
    lose_next(atlas, lost)
    done = laptop("answer", f"{need}@atlas", "1", code=int(lost == "request"))
    assert not (atlas.folder / "fault").exists()
    if lost == "request":
        assert "before your answer arrived; nothing was done" in done.stderr
        assert not hook.has_finished()
    else:
        assert hook.decision()["behavior"] == "allow"


def test_command_when_it_arrives_after_the_user_was_told_that_it_had_not_then_it_does_not_run(atlas):
    atlas.start()
    assert atlas.ask("tui.fate", once="late", age=1)["fate"] == "not_run"
    assert atlas.ask("tui.do", command="set_away", fields={"away": True}, once="late")["code"] == "repeated_command"
    assert not atlas.ask("tui.needs")["away"]
    assert json.loads(atlas.ask("tui.do", command="set_away", fields={"away": True}, once="new")["json"])["good"]
    assert atlas.ask("tui.do", command="set_away", fields={"away": False}, once="new")["code"] == "repeated_command"
    assert atlas.ask("tui.needs")["away"]


async def test_receipt_when_it_may_have_been_forgotten_then_the_fate_is_unknown(monkeypatch):
    monkeypatch.setattr(command_receipts, "RECEIPTS_LIMIT", 2)
    receipts = RemoteCommandResultCache()
    for at, name in enumerate("abc", 10):
        receipts.reserve_command_id(name, at)
    assert (await receipts.get_result_or_cancel_command("a", sent_at=9, now=20)).fate is CommandRunStatus.UNKNOWN
    assert (await receipts.get_result_or_cancel_command("d", sent_at=19, now=20)).fate is CommandRunStatus.NOT_RUN
