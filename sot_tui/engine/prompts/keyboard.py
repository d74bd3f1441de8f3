"""Types a prompt into an agent's terminal: paste it, check the input box, press Enter, and confirm the submission.

Text goes only into an input box that is known to be empty, and only as a bracketed paste. Every write refers to the
snapshot that it was based on, and the terminal host process refuses it if the screen has changed or the user has
pressed a key since. Nothing is ever deleted from an input box: text that could not be sent stays there for the user.
"""

from __future__ import annotations

import asyncio
from dataclasses import dataclass, replace
from typing import TYPE_CHECKING
from weakref import WeakSet

from sot_tui.agents import catalog, input_boxes, terminal_status
from sot_tui.agents.prompting.attachments import ExpandedPrompt
from sot_tui.agents.prompting.syntax import escape_quoted_paths
from sot_tui.agents.report import BLOCKED, WORKING, StatusReport
from sot_tui.agents.sessions.session import INTERRUPTED
from sot_tui.base.race_points import notify_test_of_race_point
from sot_tui.engine.prompts import route
from sot_tui.engine.prompts.route import DeliveryResult, DeliveryStatus, PromptReadiness, PromptRoute
from sot_tui.engine.rows import keys
from sot_tui.engine.rows.capsule_client import CapsuleClient, CapsuleUnreachable
from sot_tui.engine.rows.capsule_protocol import QUEUE_LIMIT
from sot_tui.engine.rows.emulation import extract_input_modes
from sot_tui.engine.rows.row import TerminalRequestRefused
from sot_tui.engine.rows.terminal_values import TerminalInputModes, TerminalSnapshot
from sot_tui.wake import dialog, input_box, pastes
from sot_tui.wake.policy import USER_TYPING_SECS
from sot_tui.wake.screen_lines import read_screen_lines

if TYPE_CHECKING:
    from collections.abc import AsyncIterator, Callable

    from sot_tui.agents.input_boxes import InputBoxStyle
    from sot_tui.engine.rows.row_manager import RowManager
    from sot_tui.fleet.queue_file import StoredPrompt
    from sot_tui.wake.terminal import ScreenSnapshot

BY_KEYS = "keys"
POLL_SECS = 0.05
SETTLE_SECS = 0.2
"""How long the input box must look right before we type. Some agents treat an earlier Enter as part of the paste."""
START_SECS = 4.0
"""The longer settle time after a start or a slash command, for an agent that has not reported its state.

Agents draw their input box before they are ready, and a question about trusting the folder may still replace it. While
Copilot CLI opens a new conversation for `/clear`, it takes a prompt from its input box and drops it.
"""
READY_SECS = 3.0
"""How long to wait for the screen to stop being redrawn."""
MENU_SECS = 2.0
"""How long a command menu may take to open."""
STALLED_SECS = 10.0
"""How long a screen may stay unchanged before we stop waiting for the agent to react."""
MAX_WAIT_SECS = 90.0
"""The maximum wait if the screen keeps changing."""

UNKNOWN_BOX = "sot-tui does not know this agent's input box, so type the prompt in its terminal"
NOT_RUNNING = "it is not running"
USER_TYPES = "you are typing in its terminal"
CHANGING = "its screen is still changing"
_LEFT_IN_BOX = "the prompt was pasted but not sent: check its input box"

_ASKS_FOR_SECOND_ESC = "esc again to interrupt"
_ENTER, _ESC = b"\r", b"\x1b"
_started: WeakSet[CapsuleClient] = WeakSet()
"""The terminals whose agent has finished starting, and whose last prompt was no slash command."""


@dataclass(frozen=True, slots=True)
class TypingRoute:
    """Delivers prompts by typing them into the agent's terminal."""

    rows: RowManager
    row: str
    agent: str
    report: StatusReport
    """The agent's reported state, from the best available source."""
    plugin: PromptRoute | None = None
    """If present, a more reliable source for the session's state than the screen."""
    route_id: str = BY_KEYS

    async def check_readiness(self) -> PromptReadiness:
        """Return whether the agent can accept a prompt, judging by its reported state and its screen."""
        if self.report.state == WORKING:
            return PromptReadiness(busy=True)
        obstacle = await explain_why_prompt_must_wait(self.rows, self.row, self.agent)
        if self.plugin:
            return replace(await self.plugin.check_readiness(), obstacle=obstacle, needs_typing=False)
        snapshot = await self.rows.screens.read_screen(self.row)
        stop = (
            ""
            if isinstance(snapshot, TerminalRequestRefused)
            else input_box.detect_why_turn_stopped(snapshot.screen, self.agent)
        )
        stop = stop or "esc" * (self.report.kind == INTERRUPTED)
        return PromptReadiness(
            obstacle=obstacle,
            stop={"esc": route.ESC, "error": route.ERROR}.get(stop, ""),
            needs_user=obstacle in input_boxes.OTHER_SCREENS,
        )

    async def deliver(self, prompt: StoredPrompt) -> DeliveryResult:
        """Paste the text into the empty input box, and press Enter."""
        return await type_prompt(self.rows, self.row, self.agent, _choose_text(prompt))

    async def deliver_with_images(self, _prompt_id: str, prompt: ExpandedPrompt) -> DeliveryResult:
        return await type_prompt(self.rows, self.row, self.agent, prompt)


class _TypingAborted(Exception):
    """Aborts an attempt to type a prompt, and carries the resulting delivery status."""

    def __init__(self, status: DeliveryStatus, reason: str) -> None:
        super().__init__(reason)
        self.delivery = DeliveryResult(status, reason)


async def explain_why_prompt_must_wait(rows: RowManager, row_id: str, agent: str) -> str:
    """Return why a prompt cannot be typed now, or "" if the agent's input box is empty and accepts keys.

    The result is also "" if the agent's kind of input box is unknown, as waiting would not help. `type_prompt` then
    fails.
    """
    snapshot = await rows.screens.read_screen(row_id)
    if isinstance(snapshot, TerminalRequestRefused):
        return NOT_RUNNING
    obstacle = _find_reason_not_to_type(snapshot, agent)
    return "" if obstacle == UNKNOWN_BOX else obstacle


async def type_prompt(rows: RowManager, row_id: str, agent: str, text: str | ExpandedPrompt) -> DeliveryResult:
    """Type and submit a prompt in an agent's terminal. `agent` is its key in the catalog of supported agents."""
    try:
        style = await _detect_input_box_style(rows, row_id, agent)
        prompt = ExpandedPrompt((text,)) if isinstance(text, str) else text
        await _TypingAttempt(rows, row_id, agent, style, prompt).run()
    except pastes.UntypablePrompt as error:
        return DeliveryResult(DeliveryStatus.FAILED, str(error))
    except _TypingAborted as stopped:
        return stopped.delivery
    return DeliveryResult(DeliveryStatus.DELIVERED)


def _choose_text(prompt: StoredPrompt) -> str:
    return prompt.text if prompt.attach else escape_quoted_paths(prompt.text)


def is_logged_as(prompt: StoredPrompt, logged: str) -> bool:
    return pastes.sanitize_prompt(_choose_text(prompt)).split() == logged.split()


async def finish_typing(
    rows: RowManager, row_id: str, agent: str, prompt: StoredPrompt, age: float
) -> DeliveryResult | None:
    """Take over an attempt from `age` seconds ago that began no turn. Return None if the input box proves nothing."""
    snapshot, text = await rows.screens.read_screen(row_id), _choose_text(prompt)
    if isinstance(snapshot, TerminalRequestRefused) or snapshot.lag or snapshot.queued:
        return None
    style = input_boxes.get_input_box_style(agent, snapshot.signs.program)
    has_user_typed = snapshot.person_s is not None and snapshot.person_s < age + USER_TYPING_SECS
    if style is None or has_user_typed or text.startswith("/"):  # a slash command can run without a turn
        return None
    obstacle = _find_reason_not_to_type(snapshot, agent)
    if not obstacle:
        return DeliveryResult(DeliveryStatus.NOT_NOW)
    if obstacle != input_box.DRAFT or prompt.attach:
        return None
    try:
        await _TypingAttempt(rows, row_id, agent, style, ExpandedPrompt((text,))).submit_earlier_paste(snapshot)
    except (pastes.UntypablePrompt, _TypingAborted):
        return None
    return DeliveryResult(DeliveryStatus.DELIVERED)


async def close_usage_limit_dialog(rows: RowManager, row_id: str) -> None:
    """Press Esc once if the screen shows the usage limit dialog, and wait until it has closed."""
    pressed = False
    async for snapshot in _poll_screen_snapshots(rows, row_id, STALLED_SECS):
        shown_dialog = dialog.detect_dialog(snapshot.screen)
        if shown_dialog is None or shown_dialog.kind is not dialog.DialogKind.LIMIT:
            return
        if not pressed and not _is_user_typing(snapshot):
            pressed = await rows.screens.type_if_screen_unchanged(row_id, _ESC, snapshot) in {"", None}


async def press_escape(rows: RowManager, row_id: str) -> bool:
    """Press Esc, twice if the agent asks for that, and return whether it was pressed."""
    pressed = False
    async for snapshot in _poll_screen_snapshots(rows, row_id, MENU_SECS / 2, MENU_SECS):
        if pressed and not any(_ASKS_FOR_SECOND_ESC in line for line in read_screen_lines(snapshot.screen)):
            continue
        if not await rows.screens.type_if_screen_unchanged(row_id, _ESC, snapshot):
            if pressed:
                break
            pressed = True
    return pressed


async def _detect_input_box_style(rows: RowManager, row_id: str, agent: str) -> InputBoxStyle:
    """Return which kind of input box the agent draws.

    If the terminal runs a user's script, wait briefly, because the script may be about to start a known agent.
    """
    if style := input_boxes.get_input_box_style(agent):
        return style
    async for snapshot in _poll_screen_snapshots(rows, row_id, START_SECS, START_SECS):
        if style := input_boxes.get_input_box_style(agent, snapshot.signs.program):
            return style
    raise _TypingAborted(DeliveryStatus.FAILED, UNKNOWN_BOX)


def _find_reason_not_to_type(snapshot: TerminalSnapshot, agent: str) -> str:
    """Return why a prompt must not be typed on this screen, such as an open dialog, or "" if it may be."""
    style = input_boxes.get_input_box_style(agent, snapshot.signs.program)
    state = _get_state_reported_by_agent(snapshot, agent)
    checks = (
        (snapshot.phase == "starting", input_box.STARTING),
        (snapshot.phase != "ready" or snapshot.signs.at_prompt, NOT_RUNNING),
        (state == BLOCKED, input_box.DIALOG),
        (state == WORKING, input_box.WORKING),
    )
    if reason := next((reason for applies, reason in checks if applies), ""):
        return reason
    if style is None:
        return UNKNOWN_BOX
    if reason := input_box.why_not_ready_for_prompt(snapshot.screen, style):
        return reason
    if not extract_input_modes(snapshot.screen).bracketed_paste:
        return input_box.STARTING
    return USER_TYPES if _is_user_typing(snapshot) else ""


def _get_state_reported_by_agent(snapshot: TerminalSnapshot, agent: str) -> str:
    return terminal_status.terminal_status_to_status_report(snapshot.signs, catalog.get_agent_definition(agent)).state


def _is_user_typing(snapshot: TerminalSnapshot) -> bool:
    return snapshot.person_s is not None and snapshot.person_s < USER_TYPING_SECS


async def _poll_screen_snapshots(
    rows: RowManager, row_id: str, stalled_secs: float, secs: float = MAX_WAIT_SECS
) -> AsyncIterator[TerminalSnapshot]:
    """Poll an agent's terminal, and yield each screen snapshot that has no pending input or output.

    Stop when the terminal closes, when its screen has not changed for `stalled_secs`, or after `secs` in total.
    """
    now = asyncio.get_running_loop().time
    began = changed = now()
    last = None
    while not isinstance(snapshot := await rows.screens.read_screen(row_id), TerminalRequestRefused):
        if last != (snapshot.screen.revision, snapshot.queued):
            last, changed = (snapshot.screen.revision, snapshot.queued), now()
        if not (snapshot.lag or snapshot.synchronizing or snapshot.queued):
            yield snapshot
        if now() - changed > stalled_secs or now() - began > secs:
            return
        await asyncio.sleep(POLL_SECS)


class _TypingAttempt:
    """One attempt to type a prompt into a terminal. Each step raises `_TypingAborted` if it cannot continue."""

    def __init__(self, rows: RowManager, row_id: str, agent: str, style: InputBoxStyle, prompt: ExpandedPrompt) -> None:
        self._rows, self._row_id, self._agent, self._style = rows, row_id, agent, style
        self._text, self._pieces = pastes.sanitize_prompt("".join(prompt.texts)), pastes.plan_pastes(prompt, style)
        self._last_image = ""
        self._before: ScreenSnapshot
        """The screen just before the first paste."""
        self._inputs = 0
        """The user's input count at that time. Any further user input aborts the attempt."""

    async def run(self) -> None:
        """Paste and submit the prompt, and return once the agent has accepted it."""
        notify_test_of_race_point("typing.begun")
        for index, (data, piece) in enumerate(self._group_pastes_into_writes()):
            at_once = data if len(data) <= QUEUE_LIMIT else b""
            if index:
                await self._write_when_screen_matches(at_once, lambda _: True)
            else:
                await self._paste_into_empty_box(at_once)
            if not at_once:
                await self._send_paste_in_parts(piece.text)
            if piece.is_image:
                await self._wait_for_image()
        notify_test_of_race_point("typing.pasted")
        if self._text.startswith("/") and (client := self._rows.get_capsule_client(self._row_id)):
            _started.discard(client)
        if names := pastes.list_slash_command_name_and_alias(self._text, self._style):
            await self._submit_slash_command(names)
        else:
            await self._write_when_screen_matches(_ENTER, self._input_box_has_prompt)
        notify_test_of_race_point("typing.entered")
        await self._wait_until_submitted()

    async def submit_earlier_paste(self, snapshot: TerminalSnapshot) -> None:
        """Press Enter if the prompt took a single write. Otherwise a placeholder could stand for only a part of it."""
        (data, _), *rest = self._group_pastes_into_writes()
        opens_menu = pastes.list_slash_command_name_and_alias(self._text, self._style)
        if rest or len(data) > QUEUE_LIMIT or opens_menu or not self._input_box_has_prompt(snapshot):
            raise _TypingAborted(DeliveryStatus.FAILED, _LEFT_IN_BOX)
        self._inputs = snapshot.inputs
        await self._write_when_screen_matches(_ENTER, self._input_box_has_prompt)
        await self._wait_until_submitted()

    def _group_pastes_into_writes(self) -> list[tuple[bytes, pastes.PastedPiece]]:
        """Pack the bracketed pastes into chunks that fit the terminal's input buffer, each with its last piece.

        A paste is never split, even if it is too long for a chunk. An image is a chunk of its own.
        """
        writes: list[tuple[bytes, pastes.PastedPiece]] = []
        for piece in self._pieces:
            data = _encode_bracketed_paste(piece.text)
            is_more_text = writes and not (piece.is_image or writes[-1][1].is_image)
            if is_more_text and len(writes[-1][0]) + len(data) <= QUEUE_LIMIT // 2:
                data = writes.pop()[0] + data
            writes.append((data, piece))
        return writes

    async def _wait_for_image(self) -> None:
        """Wait until the agent has read a pasted image. Later text would overtake it."""

        def read_label(snapshot: TerminalSnapshot) -> str:
            return input_box.read_image_before_cursor(snapshot.screen, self._style)

        shown = await self._write_when_screen_matches(b"", lambda now: read_label(now) not in {"", self._last_image})
        self._last_image = read_label(shown)

    async def _paste_into_empty_box(self, data: bytes) -> None:
        now = asyncio.get_running_loop().time
        began, client, longest = now(), self._rows.get_capsule_client(self._row_id), START_SECS + READY_SECS
        if client is None:
            raise _TypingAborted(DeliveryStatus.NOT_NOW, NOT_RUNNING)
        async for snapshot in _poll_screen_snapshots(self._rows, self._row_id, longest, longest):
            if reason := _find_reason_not_to_type(snapshot, self._agent):
                raise _TypingAborted(DeliveryStatus.NOT_NOW, reason)
            if now() - began < (SETTLE_SECS if client in _started or snapshot.signs.report.state else START_SECS):
                continue
            _started.add(client)
            self._before, self._inputs = snapshot.screen, snapshot.inputs
            refused = await self._rows.screens.type_if_screen_unchanged(self._row_id, data, snapshot)
            if refused is None:
                raise _TypingAborted(DeliveryStatus.FAILED, "its terminal did not answer: check its input box")
            if not refused:
                return
        raise _TypingAborted(DeliveryStatus.NOT_NOW, CHANGING)

    async def _send_paste_in_parts(self, text: str) -> None:
        """Send a paste that is too long for one write.

        The terminal host process blocks other input meanwhile, and always sends the end-of-paste marker.
        """
        client = self._rows.get_capsule_client(self._row_id)
        try:
            if client is None or await client.paste(text):
                raise _TypingAborted(DeliveryStatus.FAILED, "it did not read the whole prompt: check its input box")
            self._inputs = (
                await client.fetch_screen_snapshot()
            ).inputs  # the capsule counts a streamed paste as user input
        except CapsuleUnreachable as error:
            raise _TypingAborted(DeliveryStatus.FAILED, "its terminal did not answer: check its input box") from error

    async def _submit_slash_command(self, names: set[str]) -> None:
        """Submit the typed slash command by pressing Enter.

        Raises _TypingAborted if the agent's completion menu highlights a command that is not in `names`, because Enter
        would run that one instead.
        """
        await self._write_when_screen_matches(b"", self._input_box_has_prompt)
        choice = await self._wait_for_menu_choice(names)
        if not choice:
            await self._write_when_screen_matches(_encode_bracketed_paste(" "), self._input_box_has_prompt)
            choice, names = await self._wait_for_menu_choice(set()), set()
        if choice and choice not in names:
            raise _TypingAborted(DeliveryStatus.FAILED, f"its menu offers {choice} instead; {_LEFT_IN_BOX}")
        listed = await self._write_when_screen_matches(
            _ENTER,
            lambda snapshot: (
                self._input_box_has_prompt(snapshot) and self._read_selected_menu_entry(snapshot) == choice
            ),
        )
        if not choice:
            return
        # For a command that takes arguments, Enter only completes the name and adds a space.
        async for snapshot in _poll_screen_snapshots(self._rows, self._row_id, STALLED_SECS):
            if not self._input_box_has_prompt(snapshot):
                return
            if snapshot.screen.cursor_x > listed.screen.cursor_x:
                if await self._wait_for_menu_choice(set()):
                    raise _TypingAborted(DeliveryStatus.FAILED, f"the command needs an argument; {_LEFT_IN_BOX}")
                await self._write_when_screen_matches(
                    _ENTER,
                    lambda snapshot: (
                        self._input_box_has_prompt(snapshot) and not self._read_selected_menu_entry(snapshot)
                    ),
                )
                return

    async def _wait_for_menu_choice(self, names: set[str]) -> str:
        """Wait until the agent's slash command menu highlights one of `names`, and return the highlighted entry.

        On timeout, return whichever entry is highlighted.
        """
        choice = ""
        async for snapshot in _poll_screen_snapshots(self._rows, self._row_id, MENU_SECS, STALLED_SECS):
            if (choice := self._read_selected_menu_entry(snapshot)) in names:
                break
        return choice

    def _read_selected_menu_entry(self, snapshot: TerminalSnapshot) -> str:
        return input_box.read_selected_menu_entry(snapshot.screen, self._style, self._before)

    def _input_box_has_prompt(self, snapshot: TerminalSnapshot) -> bool:
        return input_box.input_box_contains_only(snapshot.screen, self._style, self._text)

    async def _write_when_screen_matches(
        self, data: bytes, condition: Callable[[TerminalSnapshot], bool]
    ) -> TerminalSnapshot:
        """Send `data` to the terminal once its screen has satisfied `condition` for `SETTLE_SECS`.

        Return the screen snapshot that was checked last before sending.
        """
        now = asyncio.get_running_loop().time
        since = None
        async for snapshot in _poll_screen_snapshots(self._rows, self._row_id, STALLED_SECS):
            if snapshot.inputs != self._inputs:  # the user may even have submitted the prompt
                raise _TypingAborted(DeliveryStatus.UNKNOWN, "you typed in its terminal while the prompt was pasted")
            if snapshot.signs.at_prompt:
                break
            since = (since or now()) if condition(snapshot) else None
            if since is None or now() - since < SETTLE_SECS:
                continue
            refused = await self._rows.screens.type_if_screen_unchanged(self._row_id, data, snapshot)
            if refused is None:
                raise _TypingAborted(
                    DeliveryStatus.UNKNOWN if data == _ENTER else DeliveryStatus.FAILED, "its terminal did not answer"
                )
            if not refused:
                return snapshot
        raise _TypingAborted(DeliveryStatus.FAILED, _LEFT_IN_BOX)

    async def _wait_until_submitted(self) -> None:
        async for snapshot in _poll_screen_snapshots(self._rows, self._row_id, STALLED_SECS):
            if _get_state_reported_by_agent(snapshot, self._agent) in {WORKING, BLOCKED}:
                return
            if input_box.is_text_gone_from_input_box(snapshot.screen, self._style, self._text):
                return
        if isinstance(await self._rows.screens.read_screen(self._row_id), TerminalRequestRefused):
            if not self._text.startswith("/"):  # /exit closes the terminal, which is expected
                raise _TypingAborted(DeliveryStatus.UNKNOWN, "its terminal closed as the prompt was sent")
            return
        raise _TypingAborted(
            DeliveryStatus.UNKNOWN, "it is still in its input box; if you send it there, remove it here"
        )


def _encode_bracketed_paste(text: str) -> bytes:
    return keys.encode_paste(text, TerminalInputModes(bracketed_paste=True))
