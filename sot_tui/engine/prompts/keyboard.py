"""Types a prompt into an agent in one of our terminals: paste, check the box, Enter, check that it was taken.

Text goes only into an input box that is known to be empty, and only as a bracketed paste. Every write names the screen
that it was decided on, and the capsule refuses it if that screen has changed or the user has pressed a key since.
Nothing is ever deleted from a box: text that could not be sent stays there for the user.
"""

from __future__ import annotations

import asyncio
from typing import TYPE_CHECKING
from weakref import WeakSet

from sot_tui.agents import catalog, input_boxes, terminal_signs
from sot_tui.agents.report import BLOCKED, WORKING
from sot_tui.engine.prompts.delivery import Delivery, Status
from sot_tui.engine.rows import keys
from sot_tui.engine.rows.emulation import modes_of
from sot_tui.engine.rows.lane_client import Lane, LaneGone
from sot_tui.engine.rows.lane_wire import QUEUE_LIMIT
from sot_tui.engine.rows.row import Refused
from sot_tui.engine.rows.terminal_values import Modes
from sot_tui.wake import dialog, input_box, pastes
from sot_tui.wake.policy import PERSON_SECS

if TYPE_CHECKING:
    from collections.abc import AsyncIterator, Callable

    from sot_tui.agents.input_boxes import BoxStyle
    from sot_tui.engine.rows.supervisor import Rows
    from sot_tui.engine.rows.terminal_values import Snapshot
    from sot_tui.wake.terminal import Screen

LOOK_SECS = 0.05
SETTLE_SECS = 0.2
"""How long a box must look right before we act. To some agents, an Enter sooner after a paste is a line break."""
START_SECS = 4.0
"""The same for the first prompt to an agent that has not reported its state. Agents draw their box before they are
ready, and a question about trusting the folder may still replace it."""
READY_SECS = 3.0
"""How long to wait for a moment at which the screen is not being redrawn."""
MENU_SECS = 2.0
"""How long a command menu may take to open."""
STALLED_SECS = 10.0
"""How long a screen may stay unchanged before we stop waiting for the agent to react."""
LONGEST_SECS = 90.0
"""The same for a screen that keeps changing."""

UNKNOWN_BOX = "sot-tui does not know this agent's input box, so type the prompt in its terminal"
NOT_RUNNING = "it is not running"
USER_TYPES = "you are typing in its terminal"
CHANGING = "its screen is still changing"
_LEFT_IN_BOX = "the prompt was pasted but not sent: check its input box"

_ENTER, _ESC = b"\r", b"\x1b"
_started: WeakSet[Lane] = WeakSet()
"""The terminals whose agent is known to have finished starting."""


class _Stopped(Exception):
    """Ends an attempt early."""

    def __init__(self, status: Status, reason: str) -> None:
        super().__init__(reason)
        self.delivery = Delivery(status, reason)


async def why_not_ready(rows: Rows, row_id: str, agent: str) -> str:
    """Look once, and return "" if the agent's input box is empty and takes keys now.

    An agent whose box we do not know is not worth waiting for: it gets "" too, and `type_prompt` then fails.
    """
    seen = await rows.screen(row_id)
    if isinstance(seen, Refused):
        return NOT_RUNNING
    obstacle = _obstacle(seen, agent)
    return "" if obstacle == UNKNOWN_BOX else obstacle


async def type_prompt(rows: Rows, row_id: str, agent: str, text: str) -> Delivery:
    """Submit a text as the user's prompt. `agent` is the key of the agent's table."""
    try:
        style = await _style_of(rows, row_id, agent)
        await _Attempt(rows, row_id, agent, style, pastes.plain_text(text)).run()
    except pastes.Untypable as error:
        return Delivery(Status.FAILED, str(error))
    except _Stopped as stopped:
        return stopped.delivery
    return Delivery(Status.DELIVERED)


async def close_limit_dialog(rows: Rows, row_id: str) -> None:
    """Press Esc once if the screen shows the dialog about a usage limit, and wait until it has closed."""
    pressed = False
    async for seen in _watch(rows, row_id, STALLED_SECS):
        asked = dialog.read(seen.screen)
        if asked is None or asked.kind is not dialog.Kind.LIMIT:
            return
        if not pressed and not _is_user_typing(seen):
            pressed = await rows.type_on(row_id, _ESC, seen) in {"", None}


async def _style_of(rows: Rows, row_id: str, agent: str) -> BoxStyle:
    """Return the style of a row's agent. A script of the user's may need a moment to start an agent that we know."""
    if style := input_boxes.style_of(agent):
        return style
    async for seen in _watch(rows, row_id, START_SECS, START_SECS):
        if style := input_boxes.style_of(agent, seen.signs.program):
            return style
    raise _Stopped(Status.FAILED, UNKNOWN_BOX)


def _obstacle(seen: Snapshot, agent: str) -> str:
    """Return why nothing may be typed on this screen, or ""."""
    style = input_boxes.style_of(agent, seen.signs.program)
    state = _reported_state(seen, agent)
    checks = (
        (seen.phase == "starting", input_box.STARTING),
        (seen.phase != "ready" or seen.signs.at_prompt, NOT_RUNNING),
        (state == BLOCKED, input_box.DIALOG),
        (state == WORKING, input_box.WORKING),
    )
    if reason := next((reason for applies, reason in checks if applies), ""):
        return reason
    if style is None:
        return UNKNOWN_BOX
    if reason := input_box.why_not_empty(seen.screen, style):
        return reason
    if not modes_of(seen.screen).bracketed_paste:
        return input_box.STARTING
    return USER_TYPES if _is_user_typing(seen) else ""


def _reported_state(seen: Snapshot, agent: str) -> str:
    return terminal_signs.meaning(seen.signs, catalog.table_of(agent)).state


def _is_user_typing(seen: Snapshot) -> bool:
    return seen.person_s is not None and seen.person_s < PERSON_SECS


async def _watch(rows: Rows, row_id: str, stalled_secs: float, secs: float = LONGEST_SECS) -> AsyncIterator[Snapshot]:
    """Yield complete screens until the terminal is gone, has not changed for `stalled_secs`, or `secs` are over."""
    now = asyncio.get_running_loop().time
    began = changed = now()
    last = None
    while not isinstance(seen := await rows.screen(row_id), Refused):
        if last != (seen.screen.revision, seen.queued):
            last, changed = (seen.screen.revision, seen.queued), now()
        if not (seen.lag or seen.synchronizing or seen.queued):
            yield seen
        if now() - changed > stalled_secs or now() - began > secs:
            return
        await asyncio.sleep(LOOK_SECS)


class _Attempt:
    """One prompt on its way into one terminal. Each step raises `_Stopped` if it cannot go on."""

    def __init__(self, rows: Rows, row_id: str, agent: str, style: BoxStyle, text: str) -> None:
        self._rows, self._row_id, self._agent, self._style, self._text = rows, row_id, agent, style, text
        self._before: Screen
        """The screen that took the first paste."""
        self._inputs = 0
        """The count of the user's inputs. Any further one ends the attempt."""

    async def run(self) -> None:
        """Return once the agent has taken the prompt."""
        first, *more = self._writes()
        await self._paste_into_empty_box(first)
        for data in more:
            await self._write_when(data, lambda _: True)
        if names := pastes.menu_command(self._text, self._style):
            await self._run_command(names)
        else:
            await self._write_when(_ENTER, self._holds_text)
        await self._wait_until_taken()

    def _writes(self) -> list[bytes]:
        """Return the pastes, joined into writes that a capsule takes. A single longer paste stays whole."""
        writes = [b""]
        for paste in pastes.pastes_for(self._text, self._style):
            data = _bracketed(paste)
            if writes[-1] and len(writes[-1]) + len(data) > QUEUE_LIMIT // 2:
                writes.append(b"")
            writes[-1] += data
        return writes

    async def _paste_into_empty_box(self, data: bytes) -> None:
        is_long = len(data) > QUEUE_LIMIT
        now = asyncio.get_running_loop().time
        began, lane, longest = now(), self._rows.lane(self._row_id), START_SECS + READY_SECS
        if lane is None:
            raise _Stopped(Status.NOT_NOW, NOT_RUNNING)
        async for seen in _watch(self._rows, self._row_id, longest, longest):
            if reason := _obstacle(seen, self._agent):
                raise _Stopped(Status.NOT_NOW, reason)
            if now() - began < (SETTLE_SECS if lane in _started or seen.signs.report.state else START_SECS):
                continue
            _started.add(lane)
            self._before, self._inputs = seen.screen, seen.inputs
            refused = await self._rows.type_on(self._row_id, b"" if is_long else data, seen)
            if refused is None:
                raise _Stopped(Status.FAILED, "its terminal did not answer: check its input box")
            if not refused:
                if is_long:
                    await self._stream_paste(lane)
                return
        raise _Stopped(Status.NOT_NOW, CHANGING)

    async def _stream_paste(self, lane: Lane) -> None:
        """Paste more than one write holds. The capsule keeps other input out meanwhile, and always ends the paste."""
        try:
            if await lane.paste("".join(pastes.pastes_for(self._text, self._style))):
                raise _Stopped(Status.FAILED, "it did not read the whole prompt: check its input box")
            self._inputs = (await lane.snapshot()).inputs  # the capsule counts this kind of paste as the user's
        except LaneGone as gone:
            raise _Stopped(Status.FAILED, "its terminal did not answer: check its input box") from gone

    async def _run_command(self, names: set[str]) -> None:
        """Press Enter on a slash command, unless that would pick another entry of the agent's menu."""
        await self._write_when(b"", self._holds_text)
        choice = await self._menu_choice(names)
        if not choice:
            await self._write_when(_bracketed(" "), self._holds_text)
            choice, names = await self._menu_choice(set()), set()
        if choice and choice not in names:
            raise _Stopped(Status.FAILED, f"its menu offers {choice} instead; {_LEFT_IN_BOX}")
        listed = await self._write_when(_ENTER, lambda seen: self._holds_text(seen) and self._choice(seen) == choice)
        if not choice:
            return
        # For a command that takes arguments, Enter only completes the name and adds a space.
        async for seen in _watch(self._rows, self._row_id, STALLED_SECS):
            if not self._holds_text(seen):
                return
            if seen.screen.cursor_x > listed.screen.cursor_x:
                if await self._menu_choice(set()):
                    raise _Stopped(Status.FAILED, f"the command needs an argument; {_LEFT_IN_BOX}")
                await self._write_when(_ENTER, lambda seen: self._holds_text(seen) and not self._choice(seen))
                return

    async def _menu_choice(self, names: set[str]) -> str:
        """Return the menu's choice once it is one of `names`, or else after the menu has had time to open."""
        choice = ""
        async for seen in _watch(self._rows, self._row_id, MENU_SECS, STALLED_SECS):
            if (choice := self._choice(seen)) in names:
                break
        return choice

    def _choice(self, seen: Snapshot) -> str:
        return input_box.menu_choice(seen.screen, self._style, self._before)

    def _holds_text(self, seen: Snapshot) -> bool:
        return input_box.holds(seen.screen, self._style, self._text)

    async def _write_when(self, data: bytes, is_right: Callable[[Snapshot], bool]) -> Snapshot:
        """Write once the screen has looked right for a moment, and return that screen."""
        now = asyncio.get_running_loop().time
        since = None
        async for seen in _watch(self._rows, self._row_id, STALLED_SECS):
            if seen.inputs != self._inputs:  # the user may have sent it, too
                raise _Stopped(Status.UNKNOWN, "you typed in its terminal while the prompt was pasted")
            if seen.signs.at_prompt:
                break
            since = (since or now()) if is_right(seen) else None
            if since is None or now() - since < SETTLE_SECS:
                continue
            refused = await self._rows.type_on(self._row_id, data, seen)
            if refused is None:
                raise _Stopped(Status.UNKNOWN if data == _ENTER else Status.FAILED, "its terminal did not answer")
            if not refused:
                return seen
        raise _Stopped(Status.FAILED, _LEFT_IN_BOX)

    async def _wait_until_taken(self) -> None:
        async for seen in _watch(self._rows, self._row_id, STALLED_SECS):
            if _reported_state(seen, self._agent) in {WORKING, BLOCKED}:
                return
            if input_box.has_gone(seen.screen, self._style, self._text):
                return
        if isinstance(await self._rows.screen(self._row_id), Refused):
            if not self._text.startswith("/"):  # /exit ends it
                raise _Stopped(Status.UNKNOWN, "its terminal closed as the prompt was sent")
            return
        raise _Stopped(Status.UNKNOWN, "it is still in its input box; if you send it there, remove it here")


def _bracketed(text: str) -> bytes:
    return keys.paste_bytes(text, Modes(bracketed_paste=True))
