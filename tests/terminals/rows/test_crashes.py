"""An agent is restarted only after a proven crash, and counts as ended only once it is gone."""

import asyncio
import subprocess
from pathlib import Path

import pytest

from sot_tui.agents import claude
from sot_tui.base.errors import SotError
from sot_tui.engine.terminals import last_screen
from sot_tui.engine.terminals.capsule import capsule_manager, orphans
from sot_tui.engine.terminals.capsule.capsule_client import CapsuleUnreachable, CapsuleVersionMismatch
from sot_tui.engine.terminals.capsule.capsule_start import CapsuleStartFailure
from sot_tui.engine.terminals.open_terminal import open_terminal_viewer
from sot_tui.engine.terminals.row import TerminalPhase as Phase
from sot_tui.fleet.terminals import ENDED_BY_USER
from sot_tui.wake.terminal import TerminalEmulator
from tests.support.simulated_engine import run_inline, settle
from tests.terminals.rows.fake_capsules import bench, monitored

__all__ = ["bench", "monitored"]

pytestmark = pytest.mark.guard


def lose_record(capsule):
    capsule.kill()
    (capsule.run_folder / "run.json").unlink()


def damage_record(capsule):
    capsule.kill()
    (capsule.run_folder / "run.json").write_text("{")


def damage_pointer(capsule):
    capsule.kill()
    Path(capsule.request.folder, "drawer.voyage").write_text("?")


def speak_another_version(capsule):
    capsule.hang(CapsuleVersionMismatch("lane 2", 2))


def forget_run(capsule):
    capsule.kill()
    Path(capsule.request.folder, "drawer.voyage").unlink()


@pytest.mark.parametrize(
    ("event", "phase"),
    [
        (lambda _: None, Phase.READY),
        (lambda capsule: capsule.exit(), Phase.ENDED),
        (lose_record, Phase.FOREIGN),
        (speak_another_version, Phase.FOREIGN),
        (damage_record, Phase.UNREACHABLE),
        (damage_pointer, Phase.UNREACHABLE),
        (forget_run, Phase.STOPPED),
    ],
)
async def test_engine_start_restarts_nothing_without_a_proven_crash(bench, event, phase):
    event(await bench.create())
    await bench.restart_engine()
    if phase is Phase.STOPPED:
        await bench.poll(2)
    assert (bench.row.phase, len(bench.started)) == (phase, 1)
    assert bool(bench.row.activation_error) == (phase is Phase.UNREACHABLE)


async def test_exit_after_the_user_did_not_trust_the_folder_is_not_a_crash(bench):
    screen = TerminalEmulator(80, 2)
    screen.feed(claude.TABLE.untrusted_exit_text.encode(), 0)
    capsule = await bench.create(agent="claude")
    for saved, crashed in (("{", True), (last_screen.serialize_screen(screen.snapshot(0)), False)):
        (capsule.run_folder / last_screen.FILE).write_text(saved)
        capsule.exit(exit=1)
        await bench.restart_engine()
        assert bench.row.crashed == crashed


async def test_engine_start_resumes_the_conversation_of_a_killed_terminal(bench):
    (await bench.create()).kill()
    await bench.restart_engine()
    assert [capsule.request.resumes for capsule in bench.started] == [False, True]


async def test_removed_row_is_not_started_even_if_a_restart_was_due(bench):
    (await bench.create()).kill()
    await bench.poll(2)
    managed = bench.rows._table.by_id.pop(bench.row.id)
    await bench.rows.capsules.restart_capsule(managed)
    await bench.rows.capsules.reconnect_or_resume_agent(managed)
    assert len(bench.started) == 1


async def test_silent_terminal_that_holds_its_lock_is_not_replaced(bench):
    capsule = await bench.create()
    assert (await bench.poll(3), bench.row.phase) == (None, Phase.READY)
    await bench.rows.capsules.restart_capsule(bench.managed())
    capsule.error = CapsuleUnreachable("silent")
    assert (await bench.poll(), bench.row.phase) == (None, Phase.READY)
    assert (await bench.poll(), bench.row.phase, len(bench.started)) == (None, Phase.UNREACHABLE, 1)


async def test_nothing_is_restarted_if_the_exit_is_recorded_during_the_pause(bench):
    capsule = await bench.create()
    capsule.kill()
    assert await bench.poll(2) == 1
    capsule.exit()
    await bench.rows.capsules.restart_capsule(bench.managed())
    assert (bench.row.phase, len(bench.started)) == (Phase.ENDED, 1)


async def test_too_frequent_crashes_stop_the_restarts_once_the_agent_is_gone(bench, monkeypatch):
    bench.rows.capsules.crash_pauses = (1,)
    await bench.create(caller_env=bench.environ | {"PROVIDER": "mine"})
    for wait in (0, capsule_manager.CRASH_WINDOW_SECS + 1):
        bench.clock.advance(wait)
        bench.started[-1].kill()
        assert await bench.poll(2) == 1
        await bench.rows.capsules.restart_capsule(bench.managed())
    request = bench.started[2].request
    assert (request.resumes, request.environ["PROVIDER"]) == (True, "mine")
    bench.started[2].kill()
    with monkeypatch.context() as patch:
        patch.setattr(orphans, "stop_orphaned_agent", lambda *_: "it does not end")
        assert (await bench.poll(2), bench.row.phase) == (None, Phase.UNREACHABLE)
        assert bench.row.activation_error == "it does not end"
    assert (await bench.poll(), bench.row.phase, bench.row.crashed) == (None, Phase.TERMINAL, True)
    bench.clock.advance(capsule_manager.CRASH_WINDOW_SECS + 1)
    assert (await bench.poll(), bench.row.phase) == (None, Phase.TERMINAL)


async def test_manual_restart_forgets_the_crashes_that_had_stopped_the_row(bench):
    (await bench.create()).exit(exit=None, signal=9)
    await bench.poll()
    bench.managed().crashes.extend([bench.clock.monotonic()] * 5)
    row = await bench.rows.restarts.restart_agent("shop")
    assert (row.crashed, row.ended) == (False, "")
    bench.started[-1].kill()
    assert await bench.poll(2) == 1


@pytest.mark.parametrize(
    ("agent", "ending", "is_ended_by_user"),
    [
        ("claude", {"ended_after_key": True}, True),
        ("claude", {"ended_after_key": True, "exit": 130}, True),
        ("claude", {"ended_after_key": True, "exit": 1}, False),
        ("claude", {}, False),
        ("none", {"ended_after_key": True}, False),
    ],
)
async def test_agent_that_exits_cleanly_after_a_key_was_ended_by_the_user(bench, agent, ending, is_ended_by_user):
    (await bench.create(agent=agent)).exit(**ending)
    await bench.poll()
    assert (ENDED_BY_USER in bench.row.ended) == is_ended_by_user


@pytest.mark.parametrize(
    ("command", "ending", "crashed"),
    [
        (("sh",), {"exit": 1}, True),
        ((), {"exit": 1}, False),
        ((), {"exit": None, "signal": 9}, True),
        (("sh",), {"exit": 130}, False),
        (("sh",), {"exit": 1, "reason": "stopped"}, False),
    ],
)
async def test_recorded_exit_is_reported_once_and_only_a_failure_is_a_crash(bench, command, ending, crashed):
    (await bench.create(command=command)).exit(**ending)
    await bench.poll()
    assert (bench.row.phase, bench.row.crashed) == (Phase.ENDED, crashed)
    await bench.restart_engine()
    assert sum("has ended" in line for line in bench.log) == 1


@pytest.mark.parametrize(("locked", "phase"), [(True, Phase.UNREACHABLE), (False, Phase.TERMINAL)])
async def test_only_a_locked_row_may_still_run_after_a_failed_restart(bench, locked, phase):
    (await bench.create()).exit()
    await bench.poll()
    bench.failure = CapsuleStartFailure("no room", row_locked=locked)
    assert "no room" in (await bench.rows.restarts.restart_agent("shop")).message
    assert (bench.row.phase, bench.row.activation_error) == (phase, "no room")


async def test_exit_seen_after_a_silence_is_not_taken_for_a_crash(bench):
    capsule = await bench.create()
    capsule.hang()
    await bench.poll(2)
    capsule.exit()
    assert (await bench.poll(), bench.row.phase) == (None, Phase.ENDED)


async def test_row_says_why_if_a_restart_lacks_its_program_or_files(bench):
    (await bench.create(command=(f"{bench.folder}/bin/codex",))).exit()
    await bench.poll()
    bench.disk.broken["open"] = "comm-poll.sh"
    assert "Input/output error" in (await bench.rows.restarts.restart_agent("shop")).message
    (bench.folder / "bin/codex").unlink()
    assert "is no program" in (await bench.rows.restarts.restart_agent("shop")).message


@pytest.mark.parametrize(
    ("event", "reason"),
    [
        (lambda capsule: setattr(capsule, "obeys", False), "does not end"),
        (lambda capsule: capsule.hang(), "does not end"),
        (lose_record, "another implementation"),
        (damage_pointer, "names no run"),
    ],
)
async def test_row_is_not_removed_unless_the_agents_end_is_proven(bench, event, reason):
    event(await bench.create())
    await bench.restart_engine(monitors=False)
    assert reason in (await bench.rows.stop_and_remove_terminal("shop")).message
    assert reason in (await bench.rows.stop_agent("shop", "enough")).message
    assert (bench.row.phase is Phase.ENDED, bench.row_file.exists()) == (False, True)


async def test_stop_does_not_call_an_agent_ended_that_may_have_outlived_its_terminal(bench):
    capsule = await bench.create()
    with subprocess.Popen(["cat"], stdin=subprocess.PIPE, start_new_session=True) as agent:  # noqa: ASYNC220
        capsule.write_record(agent=agent.pid)
        capsule.kill()
        assert "cannot be told" in (await bench.rows.stop_agent("shop", "enough")).message
    assert (await bench.rows.stop_agent("shop", "enough")).phase is Phase.ENDED


async def test_stop_is_refused_if_the_lock_is_unreadable_or_the_run_is_not_ours(bench):
    capsule = await bench.create()
    capsule.hang()
    bench.disk.broken["open"] = "supervisor.lock"
    assert "is not known" in (await bench.rows.stop_agent("shop", "enough")).message
    speak_another_version(capsule)
    await bench.poll()
    assert "another implementation" in (await bench.rows.stop_agent("shop", "enough")).message


async def test_stop_ends_the_run_of_a_row_that_was_not_polled_yet(bench):
    capsule = await bench.create()
    await bench.restart_engine(monitors=False)
    row = await bench.rows.stop_agent("shop", "enough")
    assert (capsule.is_alive, row.run, row.ended) == (False, capsule.request.run, "it exited with 0 (enough)")


async def test_viewer_invents_no_end_if_the_terminal_does_not_answer(bench):
    async def view(row_id=""):
        return repr(await open_terminal_viewer(bench.disk, bench.environ, row_id or bench.row.id, run_inline))

    capsule = await bench.create()
    assert "unknown workspace" in await view(f"../workspaces/{bench.row.id}")
    speak_another_version(capsule)
    assert "speaks another one" in await view()
    capsule.hang()
    assert "silent" in await view()
    capsule.kill()
    assert "left no exit status" in await view()
    damage_record(capsule)
    assert "run.json" in await view()
    bench.disk.broken["open"] = "supervisor.lock"
    assert "could not be looked at" in await view()


@pytest.mark.parametrize("monitored", [True])
async def test_monitor_resumes_an_agent_and_removes_a_side_shell_if_its_terminal_dies(bench):
    bench.rows.capsules.crash_pauses = (0, 3600)
    agent = await bench.create()
    (await bench.create(beside=bench.row.id)).exit()
    agent.kill()
    await settle()
    assert ([row.phase for row in bench.rows.list_rows()], len(bench.started)) == ([Phase.READY], 3)
    bench.started[-1].kill()
    await settle()
    assert (bench.row.phase, len(bench.started)) == (Phase.UNREACHABLE, 3)


@pytest.mark.parametrize("monitored", [True])
async def test_monitor_reports_a_failed_poll_once_and_continues(bench):
    capsule = await bench.create()
    task = bench.managed().monitor_task
    bench.rows._monitor.watch(bench.managed())
    assert bench.managed().monitor_task is task
    for error in (SotError("odd"), SotError("odd"), KeyError("bug")):
        capsule.hang(error)
        await settle()
    assert bench.log == ["agent 'shop': odd", "agent 'shop': KeyError: 'bug'"]
    capsule.exit()
    await settle()
    assert bench.row.phase is Phase.ENDED
    await bench.rows.stop_and_remove_terminal("shop")
    await asyncio.wait([task])
