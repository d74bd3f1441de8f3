"""The states of our own terminals: dialogs, cut-off turns and unseen results, also across a restart."""

import asyncio
from dataclasses import replace
from types import SimpleNamespace

import pytest

from sot_tui.agents import conversations
from sot_tui.agents.report import REPORT, SETTING_UP, BackgroundTask, StatusReport
from sot_tui.agents.sessions.session import Session
from sot_tui.agents.terminal_status import TerminalStatus
from sot_tui.agents.transcripts.reading.entries import PROMPT
from sot_tui.base import paths
from sot_tui.base.errors import UnreadableError
from sot_tui.engine.client import CreateRow
from sot_tui.engine.commands import EngineUnavailable
from sot_tui.engine.rows import row_manager
from sot_tui.engine.rows.row import Row, TerminalPhase, TerminalRequestRefused
from sot_tui.engine.rows.terminal_values import TerminalSnapshot
from sot_tui.engine.terminals import conversation_excerpts, hand_over_journal, services, starting
from sot_tui.engine.terminals.row_evidence import TerminalStateTracker
from sot_tui.engine.terminals.unfinished_turns import UnfinishedTurnStore
from sot_tui.fleet import scan
from sot_tui.fleet.roster import get_roster
from sot_tui.fleet.turns import Turn
from sot_tui.fleet.values import EngineRole
from sot_tui.session import start_defaults
from sot_tui.wake import dialog
from tests.support.state_scene import (
    NOW,
    InlineExecutor,
    StateScene,
    in_fake_time,
    make_fleet,
    make_row,
    read_log,
    running,
    stamp,
)

ROW = Row("r", "r", "r", "/work/r", 0, "claude", phase=TerminalPhase.READY, run="1")
RUN_IT, ANOTHER = (dialog.OpenDialog(dialog.DialogKind.PERMISSION, line) for line in ("Run it?", "Another?"))

pytestmark = pytest.mark.guard


@pytest.fixture
def scene(tmp_path, monkeypatch):
    return StateScene(tmp_path, monkeypatch)


def report(state, says="", since=0, **fields):
    return StatusReport(state, says, REPORT, NOW + since, **fields)


class Terminal:
    """Stands in for the manager of one terminal, and for that terminal's capsule. Its screen is a dialog or None."""

    def __init__(self, monkeypatch, row=ROW, *, sends_signals=True):
        monkeypatch.setattr(dialog, "detect_dialog", lambda screen: screen)
        self.rows, self.has_finished_startup_checks, self._sends_signals = [row], True, sends_signals
        self.capsules = self.addresses = self
        self.closed, self.snapshot = asyncio.Event(), TerminalSnapshot(None, "ready", 0, synchronizing=False)
        self.list_rows, self.find_terminal = lambda: self.rows, lambda _: self.rows[0]
        self.get_mail_address = self.on_closed = lambda _: ""

    def on_changed(self, callback):
        self._changed = callback

    async def subscribe_to_status(self, callback):
        self.send_signs = callback
        return self._sends_signals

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
        self.snapshot = TerminalSnapshot(screen, "ready", 0, synchronizing=False)._replace(**fields)
        self._changed()
        await asyncio.sleep(secs)


async def track(scene, monkeypatch, row=ROW, **options):
    """Return a connected terminal. Its `shown` is the state that was last published."""
    terminal = Terminal(monkeypatch, row, **options)

    def publish():
        terminal.shown = next(iter(tracker.get_terminal_states()), None)

    tracker = TerminalStateTracker(scene.home, scene.environ, terminal, InlineExecutor().run, publish)
    terminal.publish = publish
    await terminal.connect()
    publish()
    return terminal


# -- dialogs ----------------------------------------------------------------------------------------------------------


@pytest.mark.parametrize(("agent", "state"), [("claude", "working"), ("codex", "done"), ("copilot", "blocked")])
@in_fake_time
async def test_dialog_when_only_the_screen_has_it_then_it_is_shown_until_it_closes(scene, monkeypatch, agent, state):
    terminal = await track(scene, monkeypatch, replace(ROW, agent=agent))
    await terminal.tell(state)
    await terminal.draw(RUN_IT)
    assert terminal.shown.screen.says == "Run it?"
    await terminal.tell(state if state == "blocked" else "working")
    await terminal.draw(None)
    assert not terminal.shown.screen.is_blocked


@pytest.mark.parametrize(("secs", "fields"), [(0.1, {}), (10, {"lag": 5}), (10, {"synchronizing": True})])
@in_fake_time
async def test_dialog_when_read_once_or_half_drawn_then_it_does_not_count(scene, monkeypatch, secs, fields):
    terminal = await track(scene, monkeypatch)
    await terminal.draw(RUN_IT, secs, **fields)
    assert not terminal.shown.screen.is_blocked


@in_fake_time
async def test_dialog_when_the_agent_reports_another_then_the_old_text_is_dropped(scene, monkeypatch):
    terminal = await track(scene, monkeypatch)
    await terminal.tell("blocked", "first")
    await terminal.draw(RUN_IT)
    await terminal.draw(ANOTHER, 0.01, lag=5)
    await terminal.tell("blocked", "second")
    assert terminal.shown.screen.says == ""


@in_fake_time
async def test_report_when_left_in_an_old_capsules_shell_then_it_does_not_count(scene, monkeypatch):
    terminal = await track(scene, monkeypatch, replace(ROW, agent="none"), sends_signals=False)
    await terminal.draw(None, signs=TerminalStatus(report("blocked")))
    assert terminal.shown.report.state == ""


# -- turns across runs ------------------------------------------------------------------------------------------------


@in_fake_time
async def test_turn_when_its_agent_is_killed_or_restarted_then_it_counts_as_cut_off(scene, monkeypatch):
    terminal = await track(scene, monkeypatch)
    await terminal.tell("working")
    assert not terminal.shown.interrupted
    terminal.rows, terminal.has_finished_startup_checks = [], False
    kept = [replace(ROW, phase=TerminalPhase.ENDED)]
    for terminal.rows in ([], kept):
        terminal.publish()
    assert terminal.shown.interrupted
    await terminal.connect(run="2", phase=TerminalPhase.READY)
    await terminal.tell("idle")
    assert terminal.shown.interrupted


@in_fake_time
async def test_report_when_from_the_run_before_then_it_does_not_hide_the_cut(scene, monkeypatch):
    terminal = await track(scene, monkeypatch)
    await terminal.tell("working")
    terminal.rows = [replace(ROW, run="2")]
    terminal.publish()
    assert terminal.shown.interrupted
    terminal.rows = [replace(ROW, phase=TerminalPhase.UNREACHABLE)]
    terminal.publish()
    assert terminal.shown.report.state == ""


@in_fake_time
async def test_result_when_unseen_before_a_restart_then_it_is_still_unseen(scene, monkeypatch):
    terminal = await track(scene, monkeypatch)
    await terminal.tell("working")
    await terminal.tell("done")
    await terminal.connect(run="2")
    await terminal.tell("idle")
    assert (terminal.shown.report.state, terminal.shown.interrupted) == ("done", 0)
    for state in ("working", "idle"):
        await terminal.tell(state)
    assert terminal.shown.report.state == "idle", "the next turn has replaced it"


@in_fake_time
async def test_shell_when_at_its_prompt_then_it_runs_no_program(scene, monkeypatch):
    terminal = await track(scene, monkeypatch, replace(ROW, agent="none"))
    terminal.send_signs(TerminalStatus(program="bash", at_prompt=True))
    assert terminal.shown.running == ""


@in_fake_time
async def test_result_when_its_agent_is_put_to_rest_then_it_is_still_unseen(scene, monkeypatch):
    terminal = await track(scene, monkeypatch)
    await terminal.tell("done")
    terminal.rows = [replace(ROW, phase=TerminalPhase.ENDED, last_session=Session("claude", "s"))]
    terminal.publish()
    assert terminal.shown.report.state == "done"


@in_fake_time
async def test_dialog_when_another_subagent_asks_then_the_old_text_is_dropped(scene, monkeypatch):
    def ask(name):
        terminal.send_signs(TerminalStatus(report("working", parts=(BackgroundTask(name, "blocked", "", NOW),))))

    terminal = await track(scene, monkeypatch)
    ask("first")
    await terminal.draw(RUN_IT)
    ask("second")
    assert terminal.shown.screen.says == ""


def open_turns(scene):
    return UnfinishedTurnStore(scene.home, scene.environ, InlineExecutor().run)


@in_fake_time
async def test_running_turn_when_dismissed_or_ended_by_a_kill_then_it_is_still_saved(scene):
    turns, later = open_turns(scene), open_turns(scene)
    turns.record_turn_start_or_end(ROW, report("working"))
    turns.forget_interrupted_turn(ROW)
    turns.record_turn_start_or_end(replace(ROW, phase=TerminalPhase.ENDING), report("idle"))
    await turns.close()
    await later.load()
    assert later.get_interrupted_turn_start(replace(ROW, run="2")) == NOW


@pytest.mark.parametrize(("since", "is_stopped"), [(-1, True), (1, False)])
@in_fake_time
async def test_stopped_turn_when_no_new_set_up_has_begun_then_it_stays_stopped(scene, since, is_stopped):
    turns = open_turns(scene)
    turns.mark_stopped("r", "out of time")
    turns.record_turn_start_or_end(ROW, report("idle", since=since, kind=SETTING_UP))
    assert bool(turns.get_interrupted_turn_start(ROW)) == is_stopped
    turns.forget_interrupted_turn(ROW)
    assert not turns.get_interrupted_turn_start(ROW)
    await turns.close()


# -- the services -----------------------------------------------------------------------------------------------------


class StartingManager(Terminal):
    """Has one stopped terminal, and finds it running after a second."""

    def subscribe_to_changes(self, callback):
        self._publish = callback

    async def load_saved_terminals(self):
        self.has_finished_startup_checks = False
        self._publish()

    async def start_monitoring(self):
        await asyncio.sleep(1)
        self.rows, self.has_finished_startup_checks = [replace(ROW, run="2")], True

    async def read_running_agent_addresses(self):
        return ()

    async def close(self):
        pass


@in_fake_time
async def test_terminals_when_taken_over_then_nothing_is_invented_repeated_or_forgotten(scene, monkeypatch):
    earlier = open_turns(scene)
    earlier.record_turn_start_or_end(ROW, report("working"))
    await earlier.close()
    manager = StartingManager(monkeypatch, replace(ROW, phase=TerminalPhase.STOPPED))
    monkeypatch.setattr(row_manager, "RowManager", lambda *_, **__: manager)
    core = scene.make_core(make_fleet(make_row("working")))
    core.home_ready.set()
    terminals = core.get(services.TerminalServices)
    async with running(terminals.supervise):
        await terminals.loaded.wait()
        assert core.fleet.rows["r"].phase == "ready"
        await terminals.checked.wait()
        assert core.fleet.rows["r"].interrupted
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


@in_fake_time
async def test_change_when_an_earlier_engine_saw_it_then_it_is_not_reported_again(scene, monkeypatch):
    monkeypatch.setattr(row_manager, "RowManager", lambda *_, **__: StartingManager(monkeypatch))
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


@in_fake_time
async def test_terminals_when_the_machine_has_no_name_then_none_is_run(scene):
    with pytest.raises(UnreadableError, match="no host name"):
        await scene.make_core(make_fleet(host="")).get(services.TerminalServices).supervise(lambda: None)


@pytest.mark.parametrize(("answer", "role"), [(None, EngineRole.VIEWER), ((), EngineRole.HOST)])
@in_fake_time
async def test_daemons_list_when_missing_or_overtaken_then_the_terminals_stay(scene, monkeypatch, answer, role):
    core = scene.make_core(make_fleet(make_row(), stance=EngineRole.VIEWER))
    monkeypatch.setattr(scan, "fetch_terminals_from_daemon", lambda *_: core.update_fleet(stance=role) or answer)
    async with running(core.get(services.TerminalServices).poll_daemon_terminals):
        await asyncio.sleep(1)
    assert list(core.fleet.rows) == ["r"]


@pytest.mark.parametrize(
    ("elsewhere", "names", "stored"), [(True, ["a", "b"], "b"), (True, ["a"], "old"), (False, ["a", "b"], "old")]
)
@in_fake_time
async def test_containers_conversation_when_only_guessed_then_it_is_not_stored(scene, elsewhere, names, stored):
    core, folder = scene.make_core(make_fleet(make_row())), paths.row_folder(scene.environ, "r")
    conversations.store_conversation_id(scene.home, folder, "claude", "old")
    async with running(services.record_conversation_switches, core):
        for name in names:
            core.update_fleet(sessions={"row:r": Session("claude", name, elsewhere=elsewhere, row="r")})
            await asyncio.sleep(1)
    assert conversations.read_conversation_id(scene.home, folder, "claude") == stored


@in_fake_time
async def test_hand_over_when_saved_then_a_new_engine_holds_back_all_but_its_first_prompt(scene):
    launch, core = hand_over_journal.AgentLaunch("claude"), scene.make_core(make_fleet())
    saved = hand_over_journal.HandOver(
        "r", launch, launch, "first", "", "", "", resumes_first=True, step=hand_over_journal.PROMPTING
    )
    await hand_over_journal.HandOverJournal(core).save("r", saved)
    assert core.fleet.hand_overs == {"r": "claude"}
    journal = hand_over_journal.HandOverJournal(core)
    await journal.load()
    assert [journal.holds_back("r", prompt) for prompt in ("first", "other")] == [False, True]


@in_fake_time
async def test_hand_overs_when_their_file_is_damaged_then_it_does_not_count_as_empty(scene):
    scene.write(f"{paths.tui_state_folder(scene.environ)}/hand-overs.json", "{")
    with pytest.raises(UnreadableError):
        await hand_over_journal.HandOverJournal(scene.make_core(make_fleet())).load()


def test_prompts_when_read_from_a_log_then_unknown_is_not_none_and_old_is_not_new(scene):
    pointer = f"Read {conversation_excerpts.hand_over_folder(scene.environ, 'r')}/task.txt"
    core, log = scene.make_core(make_fleet()), scene.user_home / "log"
    agent = get_roster(make_fleet(make_row(), sessions={"row:r": Session("claude", "s", transcript=str(log))})).find(
        "row:r"
    )
    assert conversation_excerpts.read_prompts_since(core, agent._replace(session=None), NOW) is None
    assert conversation_excerpts.read_agent_conversation(core, agent, {PROMPT}, 999).first_prompt == ""
    scene.write(
        log,
        *(
            {"type": "user", "timestamp": stamp(at), "message": {"content": text}}
            for at, text in ((-9, pointer), (0, "new"))
        ),
    )
    scene.write(pointer.removeprefix("Read "), "The task")
    assert conversation_excerpts.read_prompts_since(core, agent, NOW) == ["new"]
    assert conversation_excerpts.read_agent_conversation(core, agent, {PROMPT}, 999).first_prompt == "The task\n"


# -- starting ---------------------------------------------------------------------------------------------------------


async def start(scene, result, *, root=None, planned_env=None):
    """Start a shell with a manager that gives `result`. Return the outcome, the number of attempts and the log."""
    attempts = []

    async def create_terminal(spec, _environ):
        attempts.append(spec)
        return result

    core, rows = scene.make_core(make_fleet()), SimpleNamespace(list_rows=list, create_terminal=create_terminal)
    outcome = await starting.start_terminal(
        core, rows, CreateRow("", root or str(scene.user_home), "none"), planned_env
    )
    return outcome, len(attempts), read_log(core)


@pytest.mark.parametrize(("root", "attempts"), [("/missing", 0), (None, 1)])
@in_fake_time
async def test_start_when_refused_then_it_fails_and_is_not_tried_again(scene, root, attempts):
    outcome, made, _ = await start(scene, TerminalRequestRefused("too_many", "no"), root=root)
    assert (outcome.good, made) == (False, attempts)


@pytest.mark.parametrize("planned_env", [None, {"A": "1"}])
@in_fake_time
async def test_defaults_when_they_cannot_be_saved_then_the_start_counts(scene, monkeypatch, planned_env):
    def fail(*_, **__):
        raise UnreadableError("defaults not saved")

    monkeypatch.setattr(start_defaults, "save_start_defaults", fail)
    outcome, _, log = await start(scene, ROW, planned_env=planned_env)
    assert outcome.good
    assert ("defaults not saved" in log) == (not planned_env)
