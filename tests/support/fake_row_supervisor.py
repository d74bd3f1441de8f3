"""An in-memory replacement for `RowManager`, for testing its callers without starting terminals."""

import asyncio
import os
from collections.abc import Callable
from copy import replace
from dataclasses import dataclass, field

from sot_tui.comm import names
from sot_tui.engine.terminals.row import FINAL_PHASES, NewTerminalSpec, Row, TerminalPhase, TerminalRequestRefused
from sot_tui.engine.terminals.terminal_values import TerminalSnapshot
from sot_tui.wake.terminal import TerminalEmulator


@dataclass(frozen=True)
class TypingResult:
    count: int
    enter: str


@dataclass
class FakeRowSupervisor:
    """A fake `RowManager`, whose new terminals are ready immediately."""

    rows: dict[str, Row] = field(default_factory=dict)
    typed: list[tuple[str, bytes, bool]] = field(default_factory=list)
    seen: list[str] = field(default_factory=list)
    """The rows that the user has viewed."""
    has_finished_startup_checks: bool = True
    hold: asyncio.Event | None = None
    """If present, `type` waits for this event between the text and Enter."""
    refusal: TerminalRequestRefused | None = None
    """If present, every change is refused with this value."""
    listeners: list[Callable[[str, Row], None]] = field(default_factory=list)

    def __post_init__(self) -> None:
        self.addresses = self.screens = self.restarts = self

    def add(self, slug: str, **fields: object) -> Row:
        row = Row(f"ws-{slug}-1", slug, slug, f"/src/{slug}", 1, phase=TerminalPhase.READY)
        row = replace(row, **fields)  # type: ignore[arg-type]  # the keys are fields of Row
        self.rows[row.id] = row
        return row

    def list_rows(self) -> tuple[Row, ...]:
        return tuple(sorted(self.rows.values(), key=lambda row: row.slug))

    def find_terminal(self, key: str) -> Row | None:
        return self.rows.get(key) or next((row for row in self.rows.values() if row.slug == key), None)

    def get_mail_address(self, row: Row) -> str:
        return row.agent_handle or row.agent_name

    def find_row_id_by_handle(self, handle: str) -> str:
        holders = (
            row.id for row in self.list_rows() if row.phase not in FINAL_PHASES and self.get_mail_address(row) == handle
        )
        return next(holders, "")

    async def create_terminal(self, spec: NewTerminalSpec) -> Row | TerminalRequestRefused:
        if self.refusal:
            return self.refusal
        if not os.path.isdir(spec.root):
            return TerminalRequestRefused("no_such_path", f"project_root does not exist: {spec.root}")
        slug = names.slugify(spec.label)
        agent = spec.agent or ("claude" if spec.autostart_claude else "none")
        row = self.add(slug, label=spec.label, root=spec.root, agent=agent, agent_name=spec.agent_name, task=spec.task)
        self.notify_listeners("created", row)
        return row

    async def stop_and_remove_terminal(self, key: str) -> object | TerminalRequestRefused:
        if self.refusal:
            return self.refusal
        row = self.rows.pop(key)
        self.notify_listeners("destroyed", row)
        return row

    async def assign_mail_address(self, row_id: str, handle: str) -> TerminalRequestRefused | None:
        if self.refusal:
            return self.refusal
        if not names.is_file_safe_handle(handle):
            return TerminalRequestRefused("bad_handle", f'invalid handle: "{handle}"')
        if row_id not in self.rows:
            return TerminalRequestRefused("unknown_workspace", f'unknown workspace: "{row_id}"')
        for other in self.list_rows():
            if other.agent_handle == handle:
                self.rows[other.id] = replace(other, agent_handle="")
        self.rows[row_id] = replace(self.rows[row_id], agent_handle=handle)
        self.notify_listeners("agent_joined", self.rows[row_id])
        return None

    async def mark_turn_seen(self, key: str) -> str:
        self.seen.append(key)
        return key

    async def restart_agent(self, key: str) -> Row | TerminalRequestRefused:
        if self.refusal:
            return self.refusal
        self.rows[key] = replace(self.rows[key], phase=TerminalPhase.READY)
        return self.rows[key]

    async def type_input(self, key: str, data: bytes, *, enter: bool) -> TypingResult | TerminalRequestRefused:
        row = self.find_terminal(key)
        assert row is not None
        if row.phase is not TerminalPhase.READY:
            phase = row.phase.value
            return TerminalRequestRefused(
                "capsule_not_ready", f"capsule row not ready (phase: {phase})", (("phase", phase),)
            )
        self.typed.append((row.id, data, False))
        if self.hold is not None:
            await self.hold.wait()
        if enter:
            self.typed.append((row.id, b"\r", True))
        return TypingResult(len(data), "sent" if enter else "not_sent")

    async def read_screen(self, key: str) -> TerminalSnapshot | TerminalRequestRefused:
        row = self.find_terminal(key)
        if row is None:
            return TerminalRequestRefused("unknown_workspace", f"unknown workspace: {key}")
        terminal = TerminalEmulator(6, 2)
        terminal.feed("❯ hi\r\n日\x1b[2;3H".encode(), 0)
        return TerminalSnapshot(terminal.snapshot(0), "ready", 0, synchronizing=False)

    def subscribe_to_changes(self, changed: Callable[[str, Row], None]) -> Callable[[], None]:
        self.listeners.append(changed)
        return lambda: self.listeners.remove(changed)

    def notify_listeners(self, action: str, row: Row) -> None:
        for changed in tuple(self.listeners):
            changed(action, row)
