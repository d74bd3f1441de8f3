"""Seeded sequences of events, played against the phase function and a plain record of what really happened.

The first test gives the function its facts directly, so it can play thousands of sequences. The second builds whole
fleets of three tasks, so it also covers where the facts come from: what a look clears, and waits for one another.
"""

import random
from copy import replace
from dataclasses import dataclass, field

from msgspec.structs import astuple

from sot_tui.agents.report import BLOCKED, DONE, ERROR, IDLE, REPORT, WORKING, StatusReport
from sot_tui.agents.sessions.session import Session
from sot_tui.base.clock import format_timestamp
from sot_tui.fleet.lifecycle.decide import Finding, Recovery, TaskFacts, decide_phase
from sot_tui.fleet.lifecycle.phases import Cause, Phase, Step
from sot_tui.fleet.lifecycle.records import StartedTask
from sot_tui.fleet.lifecycle.status import get_task_status
from sot_tui.fleet.merges import MergeQueueEntry, MergeState
from sot_tui.fleet.roster import get_roster
from sot_tui.fleet.status.attention import get_reason_agent_needs_user
from sot_tui.fleet.values.fleet import Fleet
from sot_tui.fleet.values.mail import InboxSummary
from sot_tui.fleet.values.prompts import PromptQueue, QueuedPrompt
from sot_tui.fleet.values.registry import RegistryEntry
from sot_tui.fleet.values.states import State
from sot_tui.fleet.values.terminals import RowSnapshot
from sot_tui.git.checks.results import CheckState, TurnEnd, WorkCheck, WorkDoubts
from sot_tui.git.decisions.values import Decision

START = 1_800_000_000.0
USERS_STEPS = {Step.START, Step.ANSWER, Step.CONTINUE, Step.SEND_BACK, Step.REVIEW, Step.LAND}
RESULTS = {Phase.TO_REVIEW, Phase.ACCEPTED, Phase.LANDED}


@dataclass
class Task:
    """What is true of one task, as its agent, its files and the user have left it."""

    name: str = "a"
    turn: str = "none"
    """`none`, `running`, `dialog`, `failed`, `killed` or `finished`."""
    turn_at: float = 0.0
    is_seen: bool = False
    asks: bool = False
    declares_wait: bool = False
    has_paused_prompts: bool = False
    wakes_at: float = 0.0
    mail_at: float = 0.0
    files: int = 0
    check: WorkCheck = field(default_factory=WorkCheck)
    decision: Decision | None = None
    merge: MergeState | None = None
    merge_at: float = 0.0

    @property
    def version(self):
        return f"v{self.files}"

    @property
    def is_pending(self):
        return self.turn != "finished" or self.declares_wait or self.has_paused_prompts


def play_event(task, rng, now):
    """Let the agent, the engine or the user do one thing that is possible now."""
    actor = rng.choice((act_as_agent, act_as_agent, act_as_engine, act_as_engine, act_as_user))
    actor(task, rng, now)


def begin_turn(task, now):
    task.turn = "running"
    task.turn_at = now
    task.asks = task.declares_wait = task.is_seen = task.has_paused_prompts = False
    task.wakes_at = task.mail_at = 0.0
    task.check = WorkCheck()
    task.merge = None


def act_as_agent(task, rng, now):
    if task.turn != "running":
        if task.merge is not MergeState.RUNNING and (task.turn == "none" or rng.random() < 0.2):
            begin_turn(task, now)
        return
    task.files += rng.random() < 0.6
    task.turn = rng.choice(("finished",) * 6 + ("running", "dialog", "failed", "killed"))
    task.turn_at = now
    if task.turn == "finished":
        task.asks = rng.random() < 0.2
        task.declares_wait = rng.random() < 0.3
        task.has_paused_prompts = rng.random() < 0.1
        task.wakes_at = now + rng.choice((60, 3600)) if rng.random() < 0.1 else 0.0
        task.mail_at = now if rng.random() < 0.1 else 0.0


def act_as_engine(task, rng, now):
    if task.decision and task.turn not in {"running", "dialog"}:
        task.decision = task.decision.replace(version=task.version, read_at=now)
    if task.merge is MergeState.RUNNING:
        task.merge = rng.choice((MergeState.MERGED, MergeState.FAILED))
        task.merge_at = now
    elif task.check.state is CheckState.CHECKING:
        state = rng.choice((CheckState.PASSED, CheckState.PASSED, CheckState.FAILED, CheckState.NOT_RUN))
        lost = ("test_a.py",) if task.files and rng.random() < 0.1 else ()
        task.check = task.check.replace(
            state=state if task.files else CheckState.NO_CHANGES,
            updated_at=now,
            doubts=WorkDoubts(not task.files, lost),
        )
    elif decide_phase(to_facts(task, now)).step is Step.CHECK or (task.check.is_final and rng.random() < 0.2):
        end = TurnEnd(answer_end="Which one?", has_question=task.asks)
        task.check = WorkCheck(
            CheckState.CHECKING, updated_at=now, turn_stamp=task.turn_at, turn_ended_at=task.turn_at, turn_end=end
        )


def act_as_user(task, rng, now):
    action = rng.choice(("look", "accept", "accept", "reject", "reopen", "merge", "undo"))
    if action == "look":
        task.is_seen = True
    elif action == "accept":
        task.decision = Decision(accepted_version=task.version, decided_at=now, version=task.version, read_at=now)
    elif action == "reject" and task.turn in {"finished", "failed", "killed"} and not task.merge:
        task.decision = Decision(rejected_version=task.version, decided_at=now, version=task.version, read_at=now)
    elif action == "reopen":
        task.decision = None
    elif action == "merge" and decide_phase(to_facts(task, now)).phase is Phase.ACCEPTED:
        task.merge = MergeState.RUNNING
    elif action == "undo" and task.merge is MergeState.MERGED:
        task.merge = MergeState.UNDONE


def to_facts(task, now, *, can_wait_end=True):
    stops = {"dialog": Cause.DIALOG, "failed": Cause.ERROR, "killed": Cause.CUT_OFF}
    landings = {MergeState.RUNNING: Cause.MERGE, MergeState.MERGED: Cause.MERGED, MergeState.FAILED: Cause.DID_NOT_LAND}
    wait = Finding(Cause.WAIT) if task.declares_wait else None
    decision = task.decision or Decision()
    return TaskFacts(
        unstarted=Finding(Cause.NOT_STARTED) if task.turn == "none" else None,
        is_planned=True,
        recovery=Recovery(can_restart=task.turn == "killed" and not task.files),
        activity=Finding(Cause.TURN) if task.turn == "running" else None,
        stop=Finding(stops[task.turn], since=task.turn_at) if task.turn in stops else None,
        wait=Finding(Cause.WAKE_UP) if now < task.wakes_at else wait,
        can_wait_end=can_wait_end or now < task.wakes_at,
        has_finished_turn=task.turn == "finished",
        turn_at=task.turn_at,
        question="Which one?" if task.asks else None,
        has_paused_prompts=task.has_paused_prompts,
        check=task.check,
        version=decision.version if decision.read_at >= task.turn_at else "",
        accepted=decision.accepted_version,
        rejected=decision.rejected_version,
        decided_at=decision.decided_at,
        has_turn_since_decision=task.turn_at > decision.decided_at,
        has_answer_since_decision=task.turn_at > decision.decided_at,
        has_result_since_decision=task.check.result_stamp > decision.decided_at,
        has_merge_since_decision=task.merge_at > decision.decided_at,
        landing=Finding(landings[task.merge], since=task.merge_at) if task.merge in landings else None,
    )


def assert_promises(task, status, now):
    decision = task.decision or Decision()
    is_accepted = decision.accepted_version == task.version
    has_settled_turn = is_accepted and decision.decided_at >= task.turn_at
    if status.step is not Step.CHECK:
        is_users_move = status.phase in {Phase.NEEDS_YOU, Phase.TO_REVIEW, Phase.ACCEPTED}
        assert (status.step in USERS_STEPS) == is_users_move, "the phase and the step agree on whose move it is"
    if status.phase is Phase.ACCEPTED:
        assert is_accepted, "only the accepted version is accepted"
    if status.phase is Phase.REJECTED:
        assert decision.rejected_version == task.version, "only the rejected version is rejected"
    if status.phase in RESULTS or status.step is Step.CHECK:
        assert task.turn == "finished", "finished is shown, not assumed"
        assert now >= task.wakes_at, "a wake-up is waited for"
        assert has_settled_turn or not task.declares_wait, "waiting is not finishing"
    if status.phase in {Phase.TO_REVIEW, Phase.ACCEPTED}:
        assert has_settled_turn or not (task.asks or task.check.doubts.lost_tests), "a question stays"
        assert has_settled_turn or not task.has_paused_prompts, "unsent prompts are not forgotten"
        assert task.check.state is not CheckState.FAILED or (
            is_accepted and decision.decided_at >= task.check.updated_at
        )
    is_clean = not (task.is_pending or task.asks or task.wakes_at or task.mail_at or task.check.doubts.lost_tests)
    if is_clean and task.check.state is CheckState.PASSED and task.merge in {None, MergeState.UNDONE}:
        if is_accepted and decision.read_at >= task.turn_at:
            assert status.phase is Phase.ACCEPTED, "an acceptance lasts, also through an undo and an idle turn"
        elif not decision.rejected_version:
            assert status.phase is Phase.TO_REVIEW, "finished work reaches the user"


def test_thousands_of_lives_of_one_task_break_no_promise():
    reached = set()
    for seed in range(2000):
        rng = random.Random(seed)
        task = Task()
        for now in range(1000, 1600, 20):
            play_event(task, rng, now)
            status = decide_phase(to_facts(task, now))
            try:
                assert_promises(task, status, now)
                stuck = decide_phase(to_facts(task, now + 4000, can_wait_end=False))
                assert stuck.cause not in {Cause.WAIT, Cause.WAKE_UP}, "every wait ends"
                assert not status.is_users_doing, "what happens to a planned task by itself calls the user"
                if status.cause is Cause.PAUSED_PROMPTS:
                    by_hand = decide_phase(to_facts(task, now).replace(is_planned=False))
                    assert by_hand.is_users_doing == (by_hand.cause is Cause.PAUSED_PROMPTS)
            except AssertionError as error:
                error.add_note(f"seed {seed}: {task} is {status}")
                raise
            reached.add(status.phase)
    assert reached == set(Phase)


def to_fleet(tasks):
    """Return the fleet that the terminals, the logs, the registry and the services would report."""
    fields = (
        "registry_entries",
        "rows",
        "sessions",
        "mail",
        "queues",
        "checks",
        "started_tasks",
        "decisions",
        "merges",
    )
    parts = {name: {} for name in fields}
    for task in tasks:
        name = task.name
        key = f"row:{name}"
        is_finished = task.turn == "finished"
        is_unseen = is_finished and not (task.is_seen or task.declares_wait)
        reported = {"running": WORKING, "dialog": BLOCKED, "failed": ERROR}.get(task.turn, DONE if is_unseen else IDLE)
        row = RowSnapshot(
            name, name, name, f"/src/{name}", "claude", "ready", handle=name, is_agent=True, task_first_line=name
        )
        row = row.replace(report=StatusReport(reported, "", REPORT, task.turn_at), started_at=START - 900)
        parts["rows"][name] = row.replace(interrupted_at=task.turn_at if task.turn == "killed" else None)
        parts["registry_entries"][name] = RegistryEntry(
            name,
            "box",
            name,
            root=row.root,
            state=State.DONE if is_unseen else State.IDLE,
            is_done=is_unseen,
            waiting="for the others" if task.declares_wait else None,
            status_at=format_timestamp(task.turn_at + task.is_seen),
            last_seen=format_timestamp(START + 10**6),
        )
        session = Session(
            "claude", name, row.root, row=name, channel="bell", transcript="/log", turn_started=task.turn_at
        )
        if is_finished:
            answer = "Which one?" if task.asks else "Done."
            session = session.replace(finished=task.turn_at, answer=answer, answer_end=answer, wakes_at=task.wakes_at)
        parts["sessions"][key] = session
        parts["mail"][name] = InboxSummary(unread=int(bool(task.mail_at)), oldest=format_timestamp(task.mail_at))
        parts["checks"][key] = task.check.replace(is_merged=task.merge is MergeState.MERGED)
        parts["started_tasks"][key] = StartedTask(f"task:{name}", "tonight")
        if task.has_paused_prompts:
            parts["queues"][key] = PromptQueue((QueuedPrompt("p", "Go on"),), pause_reason="the agent was ended")
        if task.decision:
            parts["decisions"][f"task:{name}"] = task.decision
        if task.merge:
            merge = MergeQueueEntry(name, key, name, name, "main", state=task.merge, since=task.merge_at)
            parts["merges"][name] = merge.replace(has_fix_prompt=True)
    return Fleet(host="box", **parts)


def read_statuses(tasks, now):
    fleet = to_fleet(tasks)
    agents = [get_roster(fleet).find(task.name) for task in tasks]
    statuses = [get_task_status(fleet, agent, now) for agent in agents]
    for agent, status in zip(agents, statuses, strict=True):
        if status.phase is Phase.NEEDS_YOU:
            assert get_reason_agent_needs_user(fleet, agent, now), "a need stays in sight, whether or not it was seen"
    return statuses


def test_nights_of_three_tasks_are_not_changed_by_looking_and_leave_no_wait_open():
    causes = set()
    for seed in range(80):
        rng = random.Random(seed)
        tasks = [Task(name) for name in "abc"]
        now = START
        for task in tasks:
            begin_turn(task, now)
        for _ in range(25):
            now += rng.choice((2, 5, 40))
            play_event(rng.choice(tasks), rng, now)
            try:
                statuses = read_statuses(tasks, now)
                for task, status in zip(tasks, statuses, strict=True):
                    assert_promises(task, status, now)
                seen = read_statuses([replace(task, is_seen=True) for task in tasks], now)
                assert [astuple(status)[:3] for status in seen] == [astuple(status)[:3] for status in statuses], (
                    "looking changes nothing"
                )
                later = {status.cause for status in read_statuses(tasks, now + 7200)}
                assert not later & {Cause.WAKE_UP, Cause.MAIL}, "a timer and mail are waited for only so long"
                assert Cause.WAIT not in later or later & {Cause.TURN, Cause.CHECK}, "a wait needs another that moves"
            except AssertionError as error:
                error.add_note(f"seed {seed}: {tasks}")
                raise
            causes |= {status.cause for status in statuses}
    assert causes >= {Cause.WAIT, Cause.DEAD_END, Cause.WAKE_UP, Cause.MAIL, Cause.QUESTION, Cause.ACCEPTED}
    assert Cause.PAUSED_PROMPTS in causes
