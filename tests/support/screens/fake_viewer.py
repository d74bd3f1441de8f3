"""A fake terminal viewer, which feeds given bytes to the real emulator and needs no process."""

import json
from collections.abc import Callable, Iterable

from sot_tui.engine.client import KeyPress, MouseInput, ScrollbackPage, TerminalSnapshot
from sot_tui.engine.terminals.capsule.capsule_client import CapsuleStatus
from sot_tui.wake.terminal import TerminalEmulator
from tests.terminals.unit.wake.test_terminal_recordings import FOLDER


class FakeViewer:
    """Shows fixed terminal output and records the input that is sent to it."""

    has_ended = False
    has_focus = False
    is_used_elsewhere = True
    """So watching does not resize it, and a test's picture does not depend on when it is taken."""
    close_reason = ""

    def __init__(
        self, data: bytes, size: tuple[int, int] = (80, 24), *, lag: int = 0, sized_by: str = "", steady: bool = False
    ) -> None:
        self.terminal = TerminalEmulator(*size)
        self.terminal.feed(data, 0.0)
        self.size = size
        self.lag = lag
        self.sized_by = sized_by
        self._steady = steady
        """Whether to ignore resizes, like an agent that has not redrawn yet."""
        self.typed: list[object] = []
        self.asked_by_watcher: list[tuple[int, int, float | None]] = []
        self.resizes: list[tuple[int, int]] = []
        """The sizes that the program was told of."""
        self._changed: list[Callable[[], None]] = []
        self.copy: Callable[[str], None] = lambda _: None

    async def fetch_terminal_status(self) -> CapsuleStatus:
        fields: dict[str, object] = dict.fromkeys(CapsuleStatus.__struct_fields__, "")
        return CapsuleStatus(**{**fields, "sized_by": self.sized_by})  # type: ignore[arg-type]  # no other field is read

    async def fetch_screen_snapshot(self) -> TerminalSnapshot:
        return TerminalSnapshot(self.terminal.snapshot(0.0), "ready", self.lag, False)

    async def read_scrollback(self, start: int, count: int) -> ScrollbackPage:
        total = self.terminal.total_rows_scrolled_off
        first = total - self.terminal.history_length
        begin = max(0, start - first)
        end = min(begin + count, self.terminal.history_length)
        rows = self.terminal.get_history_rows(begin, end)
        wrapped = self.terminal.list_history_row_wrap_widths(begin, end)
        return ScrollbackPage(first, total, max(start, first), tuple(rows), tuple(wrapped))

    def on_changed(self, changed: Callable[[], None]) -> None:
        self._changed.append(changed)

    def on_copied(self, copied: Callable[[str], None]) -> None:
        self.copy = copied

    def report_focus(self, *, has_focus: bool) -> None:
        self.has_focus = has_focus

    def on_closed(self, closed: Callable[[], None]) -> None:
        """Do nothing, because this viewer is never disconnected."""

    async def send_keys(self, pressed: Iterable[KeyPress]) -> str:
        self.typed += pressed
        return ""

    async def send_mouse_event(self, mouse: MouseInput) -> str:
        self.typed.append(mouse)
        return ""

    async def paste(self, text: str) -> str:
        self.typed.append(text)
        return ""

    async def resize(self, columns: int, lines: int, who: str = "") -> str:
        if not self._steady:
            self.sized_by = who
            screen = self.terminal.snapshot(0.0)
            if (columns, lines) != (screen.columns, screen.lines):
                self.resizes.append((columns, lines))
            self.terminal.resize(columns, lines)
            self.change()
        return ""

    async def resize_if_last_used(self, columns: int, lines: int, who: str, idle_secs: float | None) -> None:
        self.asked_by_watcher.append((columns, lines, idle_secs))
        if not self.is_used_elsewhere:
            await self.resize(columns, lines, who)

    async def close(self) -> None:
        """Do nothing, because there is no connection."""

    def change(self) -> None:
        for changed in self._changed:
            changed()


def read_recording(name: str) -> bytes:
    """Return all the output in a recorded agent session."""
    with (FOLDER / f"{name}.cast").open(encoding="utf-8") as file:
        _, *events = map(json.loads, file)
    return b"".join(text.encode() for _, kind, text in events if kind == "o")
