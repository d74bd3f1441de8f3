"""One cause holds the rest of a list, is one need, and is continued with one key or by itself."""

import pytest

from sot_tui.agents.report import BLOCKED, DONE, ERROR, WORKING
from sot_tui.agents.sessions.turn_mark import TurnMark
from sot_tui.engine.client import ContinueStoppedAgents, SendPromptResult
from sot_tui.engine.limits.continuing import UsageLimitHandler
from sot_tui.engine.notify.pushing import PushService
from sot_tui.engine.planned import missing_programs
from sot_tui.engine.planned.missing_programs import MissingProgram, MissingPrograms
from sot_tui.engine.prompts import escape_key
from sot_tui.engine.prompts.plugin_route import ClaudePluginConnections
from sot_tui.fleet.lifecycle.holds import ListHolds
from sot_tui.fleet.overview import AgentListSection
from sot_tui.fleet.planned.readiness import takes_a_place
from sot_tui.fleet.planned.task_file import RUNNING, StoredTask, TaskFileContents
from sot_tui.fleet.status.attention import collect_attention_items
from sot_tui.fleet.status.display import build_display_status
from sot_tui.fleet.user_marks import UserMarks
from sot_tui.fleet.values.fleet import Fleet
from sot_tui.fleet.values.requests import PendingAgentRequest
from sot_tui.notify.settings import PushTarget
from sot_tui.screens.list.overview_cache import OverviewCache
from tests.planned.stand_ins import (
    AGENT,
    FINISHED,
    NOW,
    ROW,
    UNCHECKED,
    engine,
    make_agent,
    make_fleet,
    make_task,
    with_numbered_turns,
)
from tests.support.screens.scenes import open_scene, press

__all__ = ["engine"]
pytestmark = pytest.mark.guard

LOGGED_OUT = (ERROR, "Please run /login · API Error: 401")
PERMISSION = (BLOCKED, "make db")
PASSED = (DONE, "")
TARGET = PushTarget("https://ntfy.invalid/topic", "")


def start_tasks(*ends):
    """Return a fleet with one started task for each (state, text), one second apart, and those tasks."""
    fleet = Fleet(host="box")
    tasks = []
    for number, (state, text) in enumerate(ends):
        row = f"t{number}"
        key = f"row:{row}"
        at = FINISHED + number
        finished = at if state == DONE else 0.0
        one = make_fleet(
            state,
            report={"summary": text, "since": at},
            row={"id": row, "root": make_task(row).folder},
            session={"id": row, "row": row, "turn_started": at - 0.5, "finished": finished},
            check={"turn_stamp": at, "turn_ended_at": at} if finished else UNCHECKED | {"turn_ended_at": None},
        )
        fleet = fleet.replace(
            rows={**fleet.rows, row: one.rows[ROW]},
            sessions={**fleet.sessions, key: one.sessions[AGENT]},
            checks={**fleet.checks, key: one.checks[AGENT]},
        )
        if state == BLOCKED:
            request = PendingAgentRequest(row, row, "hook", at, "permission", text, (text,), (), command=text)
            fleet = fleet.replace(requests={**fleet.requests, row: request})
        tasks.append(StoredTask(make_task(row), RUNNING, row=row))
    return fleet.replace(started_tasks=TaskFileContents(tuple(tasks)).started), tasks


@pytest.mark.parametrize(
    ("ends", "task", "reason"),
    [
        ([LOGGED_OUT], {}, "needs a new login"),
        ([PASSED, LOGGED_OUT], {"project": "/src/other"}, "needs a new login"),
        ([LOGGED_OUT, PASSED], {}, ""),
        ([LOGGED_OUT], {"planned_at": NOW}, ""),
        ([LOGGED_OUT], {"agent": "codex"}, ""),
        ([PERMISSION], {"text": "Run make db"}, ""),
        ([PERMISSION, PERMISSION, PASSED], {"text": "Run make db"}, "2 tasks like it wait for a permission"),
        ([PERMISSION] * 3, {}, ""),
        ([(BLOCKED, command) for command in "abcd"], {"planned_at": NOW}, "4 tasks like it wait for a permission"),
        ([*[PERMISSION] * 4, PASSED], {}, ""),
        ([PERMISSION] * 4, {"arguments": ("--permission-mode", "auto")}, ""),
        ([(ERROR, "Credit balance is too low")] * 4, {}, "4 tasks like it have failed the same way"),
        ([(ERROR, "Credit balance is too low")] * 4, {"planned_at": NOW}, ""),
        ([(ERROR, text) for text in "abcd"], {}, ""),
        ([(WORKING, "")] * 4, {}, ""),
    ],
)
def test_task_is_held_only_if_it_would_stop_as_the_others_did(ends, task, reason):
    fleet, started = start_tasks(*ends)
    hold = ListHolds(with_numbered_turns(fleet), started, NOW).find_hold(StoredTask(make_task("next", **task)))
    assert hold.reason.endswith(reason) if reason else hold is None


def test_turn_that_began_before_the_login_expired_does_not_end_the_hold():
    fleet, started = start_tasks(LOGGED_OUT, PASSED)
    began_earlier = fleet.sessions["row:t1"].replace(turn_started=FINISHED - 60)
    fleet = fleet.replace(sessions={**fleet.sessions, "row:t1": began_earlier})
    hold = ListHolds(with_numbered_turns(fleet), started, NOW).find_hold(StoredTask(make_task("next")))
    assert hold.reason.endswith("needs a new login")


def test_expired_login_is_one_need_that_counts_its_agents():
    fleet, _ = start_tasks(LOGGED_OUT, LOGGED_OUT, LOGGED_OUT)
    (need,) = collect_attention_items(fleet, NOW)
    assert build_display_status(fleet, need.agent, NOW).summary.startswith("3 agents need a new login")


def test_agents_behind_an_expired_login_are_listed_with_it_until_it_is_gone():
    cache = OverviewCache("")
    fleet, _ = start_tasks(LOGGED_OUT, LOGGED_OUT, LOGGED_OUT)
    entries = cache.get_or_build_overview(fleet, UserMarks(), NOW).entries
    assert [entry.sort_key.section for entry in entries.values()] == [AgentListSection.NEEDS] * 3
    assert [key for key, entry in entries.items() if entry.why] == ["row:t0"]
    fleet, _ = start_tasks((WORKING, ""), LOGGED_OUT, LOGGED_OUT)
    entries = cache.get_or_build_overview(fleet, UserMarks(), NOW).entries
    assert [key for key, entry in entries.items() if entry.why] == ["row:t1"]


def test_expired_login_is_pushed_once_while_its_agents_go_on_one_by_one(engine):
    def count_pushes(*ends):
        service._queue_new_pushes(start_tasks(*ends)[0])
        return len(service._record.waiting)

    core = engine.core
    service = PushService(core.home, core.environ, TARGET, what="daemon", fleet=Fleet, log_push=print, log_status=print)
    service._load_push_queue_state()
    working = (WORKING, "")
    assert count_pushes(LOGGED_OUT, LOGGED_OUT, working) == 1
    assert count_pushes(working, LOGGED_OUT, working) == 1
    assert count_pushes(working, working, LOGGED_OUT) == 2


def test_failed_task_keeps_its_place_until_its_log_has_said_why():
    unexplained = make_agent(state=ERROR, report={"since": NOW}, check=None)
    explained = make_agent(state=ERROR, report={"since": NOW, "summary": LOGGED_OUT[1]}, check=None)
    assert takes_a_place(Fleet(), unexplained, NOW + 1)
    assert not takes_a_place(Fleet(), explained, NOW + 1)
    assert not takes_a_place(Fleet(), unexplained, NOW + 60)


async def test_continue_reaches_every_agent_that_the_login_stopped(engine, monkeypatch):
    async def send_continue(agent_id, *_, **__):
        continued.append(agent_id)
        return SendPromptResult(succeeded=True)

    async def close_nothing(*_):
        pass

    continued = []
    monkeypatch.setattr(escape_key, "close_usage_limit_dialog", close_nothing)
    engine.prompts.send_continue = send_continue
    engine.prompts.plugins = ClaudePluginConnections(lambda: None)
    engine.core.fleet, _ = start_tasks(LOGGED_OUT, (ERROR, "Prompt is too long"), LOGGED_OUT)
    outcome = await UsageLimitHandler(engine.core).continue_stopped_agents(engine.terminals, ContinueStoppedAgents())
    assert outcome.message == "Told 2 agents to continue"
    assert continued == ["row:t0", "row:t2"]


async def test_key_continues_all_after_a_new_login():
    async with open_scene({"other": "o"}) as one:
        one.engine.show(start_tasks(LOGGED_OUT, LOGGED_OUT)[0].replace(role=one.engine.fleet.role))
        await one.until(lambda: one.lines.line_keys and "other-box" not in one.lines.line_keys)
        await press(one, "C")
        assert one.engine.commands_of_type(ContinueStoppedAgents) == [ContinueStoppedAgents()]


async def test_program_that_stays_missing_becomes_one_need(engine):
    programs = MissingPrograms(engine.core)
    programs.add(MissingProgram("claude", "no-such-program", {"PATH": "/bin"}, engine.clock.monotonic()))
    needs = []
    for _ in range(2):
        await programs.begin_round()
        needs.append([programs.judge(make_task(name)).needs_user for name in "ab"])
        engine.clock.advance(missing_programs.PATIENCE_SECS)
    assert needs == [[False, False], [True, False]]
    assert programs.judge(make_task(agent="codex")) is None


def test_expired_login_holds_a_list_that_was_planned_before_the_clock_was_set_back():
    fleet, started = start_tasks(LOGGED_OUT)
    holds = ListHolds(with_numbered_turns(fleet), started, NOW)
    task = make_task("next", planned_at=NOW)
    assert holds.find_hold(StoredTask(task, planned_after=TurnMark(0)))
    assert not holds.find_hold(StoredTask(task, planned_after=TurnMark(1)))
