"""The states of our own terminals: dialogs, cut-off turns and unseen results, also across a restart."""

import asyncio
from copy import replace

import pytest

from sot_tui.agents import conversations
from sot_tui.agents.report import NO_NETWORK, REPORT, SETTING_UP, BackgroundTask, StatusReport
from sot_tui.agents.sessions.session import Session
from sot_tui.agents.terminal_status import TerminalStatus
from sot_tui.base import paths
from sot_tui.base.errors import UnreadableError
from sot_tui.engine.commands import EngineUnavailable
from sot_tui.engine.terminals import row_evidence, services
from sot_tui.engine.terminals.capsule.run_folder import CLEAN_EXIT
from sot_tui.engine.terminals.row import Row, TerminalPhase
from sot_tui.engine.terminals.row_evidence import TerminalStateTracker
from sot_tui.engine.terminals.terminal_values import TerminalSnapshot
from sot_tui.engine.turns.unfinished import UnfinishedTurnStore
from sot_tui.fleet.reading import scan
from sot_tui.fleet.terminals import ENDED_BY_USER
from sot_tui.fleet.turns.events import Turn
from sot_tui.fleet.values.engine import EngineRole
from sot_tui.wake import dialog
from tests.support.definitions import KnowsBuiltInAgents
from tests.support.simulated_engine import run_inline
from tests.support.state_scene import NOW, make_fleet, make_row, running, scene

__all__ = ["scene"]

pytestmark = pytest.mark.guard


ROW = Row("r", "r", "r", "/work/r", 0, "claude", phase=TerminalPhase.READY, run="1")
RUN_IT, ANOTHER = (dialog.OpenDialog(dialog.DialogKind.PERMISSION, line) for line in ("Run it?", "Another?"))


def report(state, says="", since=0, **fields):
    return StatusReport(state, says, REPORT, NOW + since, **fields)


class Terminal(KnowsBuiltInAgents):
    """Stands in for the manager of one terminal, and for that terminal's capsule. Its screen is a dialog or None."""

    def __init__(self, monkeypatch, row=ROW):
        monkeypatch.setattr(dialog, "detect_dialog", lambda screen: screen)
        monkeypatch.setattr(row_evidence, "read_screen_lines", lambda _: ())
        self.rows = [row]
        self.has_finished_startup_checks = True
        self.hidden_ids = set()
        self.capsules = self.addresses = self
        self.closed = asyncio.Event()
        self.snapshot = TerminalSnapshot(None, "ready", 0, synchronizing=False)
        self.list_rows = lambda: self.rows
        self.find_terminal = lambda _: self.rows[0]
        self.get_mail_address = self.on_closed = lambda _: ""

    def on_changed(self, callback):
        self._changed = callback

    async def subscribe_to_status(self, callback):
        self.send_signs = callback

    async def fetch_screen_snapshot(self):
        return self.snapshot

    async def connect(self, **changes):
        self.rows = [replace(self.rows[0], **changes)]
        self.on_connected("r", self)
        await asyncio.sleep(0.01)

    async def tell(self, state, says=""):
        self.send_signs(TerminalStatus(report(state, says)))
        await asyncio.sleep(0.01)

    async def draw(self, screen, secs=10, **fields):
        self.snapshot = TerminalSnapshot(screen, "ready", 0, synchronizing=False).replace(**fields)
        self._changed()
        await asyncio.sleep(secs)


async def track(scene, monkeypatch, row=ROW, **options):
    """Return a connected terminal. Its `shown` is the state that was last published."""
    terminal = Terminal(monkeypatch, row, **options)

    def publish():
        terminal.shown = next(iter(tracker.get_terminal_states()), None)

    tracker = TerminalStateTracker(scene.home, scene.environ, terminal, run_inline, publish)
    terminal.publish = publish
    await terminal.connect()
    publish()
    return terminal


@pytest.mark.parametrize(("agent", "state"), [("claude", "working"), ("codex", "done"), ("copilot", "blocked")])
async def test_dialog_seen_only_on_the_screen_is_shown_until_it_closes(scene, monkeypatch, agent, state):
    terminal = await track(scene, monkeypatch, replace(ROW, agent=agent))
    await terminal.tell(state)
    await terminal.draw(RUN_IT)
    assert terminal.shown.screen_report.summary == "Run it?"
    await terminal.tell(state if state == "blocked" else "working")
    await terminal.draw(None)
    assert not terminal.shown.screen_report.is_blocked


@pytest.mark.parametrize(("secs", "fields"), [(0.1, {}), (10, {"lag": 5}), (10, {"synchronizing": True})])
async def test_dialog_that_was_read_only_once_or_is_half_drawn_is_ignored(scene, monkeypatch, secs, fields):
    terminal = await track(scene, monkeypatch)
    await terminal.draw(RUN_IT, secs, **fields)
    assert not terminal.shown.screen_report.is_blocked


@pytest.mark.parametrize(("gap_secs", "is_same"), [(10, True), (60, False)])
async def test_outage_keeps_its_start_while_its_notice_is_briefly_gone(scene, monkeypatch, gap_secs, is_same):
    notice = ["• Reconnecting... waiting for network (3s • esc to interrupt)"]
    terminal = await track(scene, monkeypatch, replace(ROW, agent="codex"))
    monkeypatch.setattr(dialog, "detect_dialog", lambda _: None)
    monkeypatch.setattr(row_evidence, "read_screen_lines", lambda screen: screen or ())
    await terminal.tell("working")
    await terminal.draw(notice)
    first = terminal.shown.screen_report
    await terminal.draw(None, gap_secs)
    assert (first.kind, terminal.shown.screen_report.kind) == (NO_NETWORK, "")
    await terminal.draw(notice)
    assert (terminal.shown.screen_report == first) == is_same


async def test_old_dialog_text_is_dropped_when_the_agent_reports_another_dialog(scene, monkeypatch):
    terminal = await track(scene, monkeypatch)
    await terminal.tell("blocked", "first")
    await terminal.draw(RUN_IT)
    await terminal.draw(ANOTHER, 0.01, lag=5)
    await terminal.tell("blocked", "second")
    assert terminal.shown.screen_report.summary == ""


async def test_turn_counts_as_cut_off_if_its_agent_is_killed_or_restarted(scene, monkeypatch):
    terminal = await track(scene, monkeypatch)
    await terminal.tell("working")
    assert not terminal.shown.interrupted_at
    terminal.rows = []
    terminal.has_finished_startup_checks = False
    kept = [replace(ROW, phase=TerminalPhase.ENDED)]
    for terminal.rows in ([], kept):
        terminal.publish()
    assert terminal.shown.interrupted_at
    await terminal.connect(run="2", phase=TerminalPhase.READY)
    await terminal.tell("idle")
    assert terminal.shown.interrupted_at


@pytest.mark.parametrize(
    ("secs", "ending", "is_cut_off"),
    [
        (0.5, CLEAN_EXIT, False),
        (60, CLEAN_EXIT, True),
        (0.5, "it exited with 1", True),
        (60, f"{CLEAN_EXIT} ({ENDED_BY_USER})", False),
    ],
)
async def test_command_that_quits_an_agent_is_no_turn(scene, monkeypatch, secs, ending, is_cut_off):
    terminal = await track(scene, monkeypatch)
    await terminal.tell("working")
    terminal.rows = [replace(ROW, phase=TerminalPhase.ENDED, ended=ending, ended_at=scene.home.clock.now() + secs)]
    terminal.publish()
    assert bool(terminal.shown.interrupted_at) == is_cut_off
    await terminal.connect(run="2", phase=TerminalPhase.READY, ended="", ended_at=0.0)
    await terminal.tell("idle")
    assert bool(terminal.shown.interrupted_at) == is_cut_off


async def test_report_from_the_previous_run_does_not_hide_a_cut_off_turn(scene, monkeypatch):
    terminal = await track(scene, monkeypatch)
    await terminal.tell("working")
    terminal.rows = [replace(ROW, run="2")]
    terminal.publish()
    assert terminal.shown.interrupted_at
    terminal.rows = [replace(ROW, phase=TerminalPhase.UNREACHABLE)]
    terminal.publish()
    assert terminal.shown.report.state == ""


async def test_unseen_result_is_still_unseen_after_a_restart(scene, monkeypatch):
    terminal = await track(scene, monkeypatch)
    await terminal.tell("working")
    await terminal.tell("done")
    await terminal.connect(run="2")
    await terminal.tell("idle")
    assert (terminal.shown.report.state, terminal.shown.interrupted_at) == ("done", None)
    for state in ("working", "idle"):
        await terminal.tell(state)
    assert terminal.shown.report.state == "idle", "the next turn has replaced it"


async def test_shell_at_its_prompt_counts_as_running_no_program(scene, monkeypatch):
    terminal = await track(scene, monkeypatch, replace(ROW, agent="none"))
    terminal.send_signs(TerminalStatus(program="bash", at_prompt=True))
    assert terminal.shown.foreground_program == ""


async def test_result_stays_unseen_when_its_agent_is_put_to_rest(scene, monkeypatch):
    terminal = await track(scene, monkeypatch)
    await terminal.tell("done")
    terminal.rows = [replace(ROW, phase=TerminalPhase.ENDED, last_session=Session("claude", "s"))]
    terminal.publish()
    assert terminal.shown.report.state == "done"


async def test_old_dialog_text_is_dropped_when_another_subagent_asks(scene, monkeypatch):
    def ask(name):
        terminal.send_signs(TerminalStatus(report("working", parts=(BackgroundTask(name, "blocked", "", NOW),))))

    terminal = await track(scene, monkeypatch)
    ask("first")
    await terminal.draw(RUN_IT)
    ask("second")
    assert terminal.shown.screen_report.summary == ""


def open_turns(scene):
    return UnfinishedTurnStore(scene.home, scene.environ, run_inline)


async def test_running_turn_is_still_saved_after_a_dismissal_or_a_kill(scene):
    turns = open_turns(scene)
    later = open_turns(scene)
    turns.record_turn_start_or_end(ROW, report("working"))
    turns.forget_interrupted_turn(ROW)
    turns.record_turn_start_or_end(replace(ROW, phase=TerminalPhase.ENDING), report("idle"))
    await turns.close()
    await later.load()
    assert later.get_interrupted_turn_start(replace(ROW, run="2")) == NOW


@pytest.mark.parametrize(("since", "is_stopped"), [(-1, True), (1, False)])
async def test_stopped_turn_stays_stopped_until_a_new_setup_begins(scene, since, is_stopped):
    turns = open_turns(scene)
    turns.mark_stopped("r", "out of time")
    turns.record_turn_start_or_end(ROW, report("idle", since=since, kind=SETTING_UP))
    assert bool(turns.get_interrupted_turn_start(ROW)) == is_stopped
    turns.forget_interrupted_turn(ROW)
    assert not turns.get_interrupted_turn_start(ROW)
    await turns.close()


class StartingManager(Terminal):
    """Has one stopped terminal, and finds it running after a second."""

    def subscribe_to_changes(self, callback):
        self._publish = callback

    async def load_saved_terminals(self):
        self.has_finished_startup_checks = False
        self.hidden_ids = set()
        self._publish()

    async def start_monitoring(self):
        await asyncio.sleep(1)
        self.rows = [replace(ROW, run="2")]
        self.has_finished_startup_checks = True

    async def read_running_agent_addresses(self):
        return ()

    async def close(self):
        pass


async def test_taking_over_terminals_invents_repeats_and_forgets_nothing(scene, monkeypatch):
    earlier = open_turns(scene)
    earlier.record_turn_start_or_end(ROW, report("working"))
    await earlier.close()
    manager = StartingManager(monkeypatch, replace(ROW, phase=TerminalPhase.STOPPED))
    monkeypatch.setattr(services, "RowManager", lambda *_, **__: manager)
    core = scene.make_core(make_fleet(make_row("working")))
    core.home_ready.set()
    terminals = core.get(services.TerminalServices)
    async with running(terminals.supervise):
        await terminals.loaded.wait()
        assert core.fleet.rows["r"].phase == "ready"
        await terminals.checked.wait()
        assert core.fleet.rows["r"].interrupted_at
        await manager.connect()
        terminals.mark_stopped("r", "out of time")
        assert core.fleet.rows["r"].stop_reason == "out of time"
    assert asyncio.all_tasks() == {asyncio.current_task()}
    await earlier.load()
    assert earlier.get_stop_reason("r") == "out of time"
    with pytest.raises(UnreadableError):
        await terminals.wait_for_rows()
    with pytest.raises(EngineUnavailable):
        terminals.require_rows()


async def test_change_that_an_earlier_engine_saw_is_not_reported_again(scene, monkeypatch):
    monkeypatch.setattr(services, "RowManager", lambda *_, **__: StartingManager(monkeypatch))
    core = scene.make_core(make_fleet())
    core.home_ready.set()
    terminals = core.get(services.TerminalServices)
    with core.turns.listen(Turn.CHANGED) as changes:
        await asyncio.sleep(10)
        async with running(terminals.supervise), running(core.turns.run):
            await terminals.checked.wait()
            core.update_fleet(rows={"r": make_row("done", since=5)})
            await asyncio.sleep(1)
        assert changes.empty()


async def test_no_terminal_is_run_if_the_machine_has_no_name(scene):
    with pytest.raises(UnreadableError, match="no host name"):
        await scene.make_core(make_fleet(host="")).get(services.TerminalServices).supervise(lambda: None)


@pytest.mark.parametrize(("answer", "role"), [(None, EngineRole.VIEWER), ((), EngineRole.HOST)])
async def test_terminals_stay_if_the_list_from_the_daemon_is_missing_or_outdated(scene, monkeypatch, answer, role):
    core = scene.make_core(make_fleet(make_row(), role=EngineRole.VIEWER))
    monkeypatch.setattr(scan, "fetch_terminals_from_daemon", lambda *_: core.update_fleet(role=role) or answer)
    async with running(core.get(services.TerminalServices).poll_daemon_terminals):
        await asyncio.sleep(1)
    assert list(core.fleet.rows) == ["r"]


@pytest.mark.parametrize(
    ("elsewhere", "names", "stored"), [(True, ["a", "b"], "b"), (True, ["a"], "old"), (False, ["a", "b"], "old")]
)
async def test_guessed_conversation_of_a_container_is_not_stored(scene, elsewhere, names, stored):
    core = scene.make_core(make_fleet(make_row()))
    folder = paths.row_folder(scene.environ, "r")
    conversations.store_conversation_id(scene.home, folder, "claude", "old")
    async with running(services.record_conversation_switches, core):
        for name in names:
            core.update_fleet(sessions={"row:r": Session("claude", name, elsewhere=elsewhere, row="r")})
            await asyncio.sleep(1)
    assert conversations.read_conversation_id(scene.home, folder, "claude") == stored
