"""Hooks on a disk that fails or dies at any step: the turn goes on, no mail is lost, the registry stays whole."""

import errno
import json
from collections.abc import Callable
from itertools import count
from pathlib import Path
from typing import Any

import pytest

from sot_tui.comm import registry_lock, scratch
from sot_tui.comm.home import CommHome
from sot_tui.hooks import hook_events, turn_end
from tests.protocol.faults.disks import CountingDisk, CrashingDisk, FailingDisk, crashes, record_steps
from tests.support.joined_session import KEY, MAIL, JoinedSession, MachineWithId

type Act = Callable[[CommHome], object]

pytestmark = pytest.mark.disk


@pytest.fixture
def session(comm_home: Path) -> JoinedSession:
    found = JoinedSession(comm_home.parent)
    found.write_transcript("SITREP: done")
    return found


class _Next(MachineWithId):
    """The same machine a moment later, when the process before is gone."""

    PID = 70_001

    def read_process_start_time(self, pid: int) -> str | None:
        return "78" if pid == self.PID else None


def prepare(session: JoinedSession) -> None:
    """Set the comm home back to a running turn with one line of mail."""
    for path in Path(session.home.state_folder).glob("*"):
        path.unlink()
    for path in Path(session.home.path).glob(".registry.lock*"):
        path.unlink()
    Path(session.home.registry_path + ".tmp").unlink(missing_ok=True)
    session.register(floor="user", note="n", dialog="d")
    session.write_inbox("peer")
    scratch.write_file(session.home, "askq-t.marker")


def acts(session: JoinedSession) -> dict[str, Act]:
    here = session.who_am_i()
    turn = turn_end.TurnEndEvent(KEY, held_before=False, transcript=str(session.transcript), last_message="")

    def stop(home: CommHome) -> object:
        outcome = turn_end.decide_whether_turn_may_end(home, here, turn)
        if isinstance(outcome, turn_end.ContinueTurnDecision):
            turn_end.record_that_turn_was_extended(home, outcome)
        return outcome

    asked = session.event(tool_use_id="t", tool_input={"questions": [{"question": "q?"}]})
    return {
        "stop": stop,
        "prompt": lambda home: hook_events.record_turn_start(home, here, "go", KEY),
        "ask": lambda home: hook_events.record_question(home, here, asked),
        "answer": lambda home: hook_events.record_question_answered(home, here, asked),
        "dialog": lambda home: hook_events.record_permission_dialog(home, here, asked, ""),
        "beat": lambda home: hook_events.record_heartbeat(home, here, KEY, resumes=True),
    }


NAMES = ["stop", "prompt", "ask", "answer", "dialog", "beat"]


def on(session: JoinedSession, disk: CountingDisk, act: Act) -> object:
    return act(session.home.replace(disk=disk))


def check_whole(session: JoinedSession) -> dict[str, Any]:
    """Check that the registry holds what it held, in one of its states, and the inbox its line."""
    agents = session.agents()
    assert set(agents) == {"h", "peer"}
    assert agents["peer"] == session.entry()
    assert len(Path(session.home.inbox_path("h")).read_text().splitlines()) == 1
    found: dict[str, Any] = agents["h"]
    return found


@pytest.mark.parametrize("error", [errno.ENOSPC, errno.EIO])
@pytest.mark.parametrize("name", NAMES)
@pytest.mark.slow
def test_turn_continues_if_any_disk_step_of_a_hook_fails(
    session: JoinedSession, name: str, error: int, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setenv("SOT_LOCK_WAIT_SECS", "0")
    monkeypatch.setattr(registry_lock.RegistryLockTimeout.TOUCH, "_value_", 0.0)
    prepare(session)
    act = acts(session)[name]
    for at in range(1, len(record_steps(lambda disk: on(session, disk, act))) + 1):
        prepare(session)
        disk = FailingDisk(at, error)
        outcome = on(session, disk, act)
        disk.close_descriptors()
        check_whole(session)
        if isinstance(outcome, turn_end.ContinueTurnDecision):
            assert "run comm-poll.sh" in outcome.reason  # the mail, or that the count failed
        elif name == "stop":
            pytest.fail(f"the turn ended with unread mail: {disk.steps[at - 1]}: {outcome}")


@pytest.mark.parametrize("name", NAMES)
@pytest.mark.slow
def test_next_hook_does_the_work_if_one_dies_at_any_step(session: JoinedSession, name: str) -> None:
    """Killed at any instant: what was told is told again at most, what was not told holds the next turn end."""
    prepare(session)
    act = acts(session)[name]
    for at in count(1):
        prepare(session)
        disk = CrashingDisk(at)
        if not crashes(lambda disk=disk: on(session, disk, act)):  # type: ignore[misc]
            assert at > 5, "a hook has more steps than that"
            break
        check_whole(session)
        later = session.home.replace(procs=_Next(), disk=CountingDisk(), clock=_Patient())
        outcome = act(later)
        entry = check_whole(session)
        if name == "stop":
            told = (session.read_scratch_file(f"mail-{KEY}.tick") or "") == "1"
            assert told
            assert isinstance(outcome, turn_end.ContinueTurnDecision) or "floor" not in entry
        elif name == "prompt":
            assert entry["floor"] == "user"
            assert "dialog" not in entry
        elif name == "ask":
            assert entry["question"] == "q?"
        elif name == "answer":
            assert (entry["floor"], session.read_scratch_file("askq-t.marker")) == ("user", None)
        elif name == "dialog":
            assert entry["dialog"].startswith("a permission")


class _Patient:
    """A clock that waits out a settle at once."""

    def __init__(self) -> None:
        self.at = 0.0

    def now(self) -> float:
        return 1_767_323_045.0

    def monotonic(self) -> float:
        return self.at

    def sleep(self, seconds: float) -> None:
        self.at += seconds


def test_stop_hook_announces_again_if_it_dies_between_announcing_and_recording(
    session: JoinedSession,
) -> None:
    prepare(session)
    turn = turn_end.TurnEndEvent(KEY, held_before=False, transcript=str(session.transcript), last_message="")
    assert isinstance(session.check(turn), turn_end.ContinueTurnDecision)  # told, and never remembered
    assert session.assert_turn_continues(held_before=True) == MAIL
    feedback = session.read_scratch_file(f"stop-feedback-{KEY}.jsonl") or ""
    assert [json.loads(line) for line in feedback.splitlines()] == [MAIL, MAIL]
