"""A fake joined session for hook tests, with a handle, mail, a transcript and a session id."""

import json
from pathlib import Path
from typing import Any

from sot_tui.base.clock import format_timestamp
from sot_tui.comm import mounts
from sot_tui.comm.home import CommHome
from sot_tui.hooks import hook_events, turn_end
from sot_tui.hooks.hook_input import HookInput
from tests.support.fake_session import NOW, FakeSession, MachineWithAncestors

KEY = "sess-1"
MAIL = "New sot-comm mail for @h — run comm-poll.sh now, act on it, then end the turn."


class MachineWithId(MachineWithAncestors):
    """A machine with a fixed machine id, so that inbox locks also work on test hosts that lack one."""

    def machine_id(self) -> str:
        return "m1"


class JoinedSession(FakeSession):
    """A session outside any row, joined as @h. The registry also lists @peer."""

    def __init__(self, folder: Path) -> None:
        super().__init__(folder)
        self.home = self.home.replace(procs=MachineWithId())
        self.write_self_file("h\nrepo=alpha\nroot={root}\n")
        self.register()
        self.transcript = folder / "transcript.jsonl"
        for name in ("inbox", "read"):
            Path(self.home.path, name).mkdir(mode=0o700)

    @property
    def own_entry(self) -> dict[str, Any]:
        """Return the current registry entry of @h."""
        entry: dict[str, Any] = self.agents()["h"]
        return entry

    def register(self, **facts: object) -> None:
        """Register @h with these facts and hour-old timestamps."""
        old = format_timestamp(NOW - 3600)
        self.write_registry({"h": self.entry(last_seen=old, status_at=old, **facts), "peer": self.entry()})

    def timestamp_ago(self, seconds: float) -> str:
        """Return the timestamp of that many seconds ago."""
        return format_timestamp(NOW - seconds)

    def enable_inbox_locks(self) -> None:
        """Write the lock manager record that lets this machine take inbox locks."""
        Path(self.home.lock_manager_file_path).write_text(f"{mounts.identify_file_locking_system(self.home)}\nm1\n")

    def write_inbox(self, *senders: str, to: object = "h") -> None:
        """Replace the inbox with one message from each sender."""
        lines = [json.dumps({"from": sender, "to": to, "msg": "m"}) for sender in senders]
        Path(self.home.inbox_path("h")).write_text("".join(line + "\n" for line in lines))

    def write_transcript(self, *texts: str, prompt: str = "go") -> None:
        """Write a transcript with one prompt and these answers."""
        messages = [("user", prompt), *(("assistant", text) for text in texts)]
        lines = [json.dumps({"type": role, "message": {"role": role, "content": text}}) for role, text in messages]
        self.transcript.write_text("".join(line + "\n" for line in lines))

    def read_scratch_file(self, name: str) -> str | None:
        """Return the contents of a scratch file, or None if it does not exist."""
        path = Path(self.home.state_folder, name)
        return path.read_text() if path.exists() else None

    def end(
        self, *, home: CommHome | None = None, **fields: Any
    ) -> turn_end.ContinueTurnDecision | turn_end.AllowTurnEndDecision:
        """Run the end-of-turn check, and record a hold as the hook command does."""
        turn = turn_end.TurnEndEvent(KEY, held_before=False, transcript=str(self.transcript), last_message="")
        outcome = self.check(turn.replace(**fields), home)
        if isinstance(outcome, turn_end.ContinueTurnDecision):
            turn_end.record_that_turn_was_extended(home or self.home, outcome)
        return outcome

    def check(
        self, turn: turn_end.TurnEndEvent, home: CommHome | None = None
    ) -> turn_end.ContinueTurnDecision | turn_end.AllowTurnEndDecision:
        """Run the end-of-turn check without recording its result."""
        return turn_end.decide_whether_turn_may_end(home or self.home, self.who_am_i(), turn)

    def assert_turn_continues(self, **fields: Any) -> str:
        """Assert that the check holds the turn open, and return the reason."""
        outcome = self.end(**fields)
        assert isinstance(outcome, turn_end.ContinueTurnDecision), outcome
        return outcome.reason

    def assert_turn_ends(self, **fields: Any) -> tuple[str, ...]:
        """Assert that the check lets the turn end, and return the lines for stderr."""
        outcome = self.end(**fields)
        assert isinstance(outcome, turn_end.AllowTurnEndDecision), outcome
        return outcome.notes

    def prompt(self, text: str, key: str = KEY) -> str:
        """Run the hook for a submitted prompt."""
        return hook_events.record_turn_start(self.home, self.who_am_i(), text, key)

    def event(self, **fields: object) -> HookInput:
        """Return a hook input with these fields."""
        return HookInput(dict(fields))
