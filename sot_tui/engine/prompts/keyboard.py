"""Types a prompt into an agent's terminal: paste it, check the input box, press Enter, and confirm the submission.

Text goes only into an input box that is known to be empty, and only as a bracketed paste. An attempt has the turn of
the terminal's typist throughout. Text that could not be sent stays in the box, and is not pasted a second time.
"""

from __future__ import annotations

import asyncio
from dataclasses import dataclass, replace
from typing import TYPE_CHECKING, NamedTuple

from sot_tui.agents import input_boxes, terminal_status
from sot_tui.agents.prompts.attachments import ExpandedPrompt
from sot_tui.agents.prompts.syntax import escape_quoted_paths
from sot_tui.agents.report import BLOCKED, WORKING, StatusReport
from sot_tui.agents.sessions.session import INTERRUPTED
from sot_tui.base.race_points import notify_test_of_race_point
from sot_tui.engine.prompts import route
from sot_tui.engine.prompts.route import DeliveryResult, DeliveryStatus, PromptReadiness, PromptRoute
from sot_tui.engine.terminals.capsule import keys
from sot_tui.engine.terminals.capsule.capsule_client import CapsuleUnreachable
from sot_tui.engine.terminals.capsule.capsule_protocol import QUEUE_LIMIT
from sot_tui.engine.terminals.capsule.emulation import extract_input_modes
from sot_tui.engine.terminals.row import TerminalRequestRefused
from sot_tui.engine.terminals.terminal_values import TerminalInputModes, TerminalSnapshot
from sot_tui.wake import dialog, input_box, leftovers, pastes
from sot_tui.wake.policy import STILL_SECS, USER_TYPING_SECS

if TYPE_CHECKING:
    from collections.abc import Callable

    from sot_tui.agents.definition import AgentDefinition
    from sot_tui.agents.input_boxes import InputBoxStyle
    from sot_tui.engine.terminals.row_manager import RowManager
    from sot_tui.engine.terminals.typist import Typist
    from sot_tui.fleet.queue_file import StoredPrompt
    from sot_tui.wake.terminal import ScreenSnapshot

BY_KEYS = "keys"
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
MAX_ENTERS = 3
"""How often Enter is pressed if the agent takes it for a line break in the paste."""

UNKNOWN_BOX = "the agent's file has no [input], so type the prompt in its terminal"
NOT_RUNNING = "it is not running"
USER_TYPES = "you are typing in its terminal"
CHANGING = "its screen is still changing"
_LEFT_IN_BOX = "the prompt was pasted but not sent: check its input box"

_ENTER = b"\r"
_NO_KEYS = b""
"""An empty write, which only has the capsule confirm that the screen is unchanged."""
_ROUTE_STOPS = {"esc": route.ESC, "error": route.ERROR}
"""The route's name for each reason that `input_box.detect_why_turn_stopped` can give."""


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
    stopping: asyncio.Event | None = None
    """Set when the engine is about to stop."""
    prompt: StoredPrompt | None = None
    """The next prompt. What an earlier attempt left of it in the input box is no draft."""
    route_id: str = BY_KEYS

    async def check_readiness(self) -> PromptReadiness:
        """Return whether the agent can accept a prompt, judging by its reported state and its screen."""
        if self.report.state == WORKING:
            return PromptReadiness(busy=True)
        obstacle = await explain_why_prompt_must_wait(self.rows, self.row, self.agent, self.prompt)
        if self.plugin:
            return replace(await self.plugin.check_readiness(), obstacle=obstacle, needs_typing=False)
        snapshot = await self.rows.screens.read_screen(self.row)
        unknown_screen = None
        stop = ""
        if not isinstance(snapshot, TerminalRequestRefused):
            if obstacle == input_box.NO_BOX:
                unknown_screen = input_box.quote_screen(snapshot.screen)
            stop = input_box.detect_why_turn_stopped(snapshot.screen, self.agent)
        if not stop and self.report.kind == INTERRUPTED:
            stop = "esc"
        return PromptReadiness(
            obstacle=obstacle,
            stop=_ROUTE_STOPS.get(stop, ""),
            needs_user=obstacle in input_boxes.OTHER_SCREENS,
            unknown_screen=unknown_screen,
        )

    async def deliver(self, prompt: StoredPrompt) -> DeliveryResult:
        """Paste the text into the empty input box, and press Enter."""
        return await type_prompt(self.rows, self.row, self.agent, _choose_text(prompt), self.stopping)

    async def deliver_with_images(self, _prompt_id: str, prompt: ExpandedPrompt) -> DeliveryResult:
        return await type_prompt(self.rows, self.row, self.agent, prompt, self.stopping)


class _PasteWrite(NamedTuple):
    """One write to the terminal: one or more bracketed pastes, and the last piece of the prompt that they hold."""

    data: bytes
    last_piece: pastes.PastedPiece


class _TypingAborted(Exception):
    """Aborts an attempt to type a prompt, and carries the resulting delivery status."""

    def __init__(self, status: DeliveryStatus, reason: str) -> None:
        super().__init__(reason)
        self.delivery = DeliveryResult(status, reason)


async def explain_why_prompt_must_wait(
    rows: RowManager, row_id: str, agent: str, prompt: StoredPrompt | None = None
) -> str:
    """Return why a prompt cannot be typed now, or "" if the agent's input box is empty and accepts keys.

    The result is also "" if the agent's kind of input box is unknown, as waiting would not help. `type_prompt` then
    fails.
    """
    snapshot = await rows.screens.read_screen(row_id)
    if isinstance(snapshot, TerminalRequestRefused):
        return NOT_RUNNING
    text = pastes.sanitize_prompt(_choose_text(prompt)) if prompt else ""
    typist = rows.screens.get_typist(row_id)
    definition = rows.get_definition(agent)
    if _holds_leftover(typist, snapshot, definition, text):
        return snapshot.intake.obstacle
    obstacle = _find_reason_not_to_type(snapshot, definition) or typist.explain_wait(snapshot)
    return "" if obstacle == UNKNOWN_BOX else obstacle


def _holds_leftover(typist: Typist, snapshot: TerminalSnapshot, agent: AgentDefinition, text: str) -> bool:
    """Return whether what looks like a draft is only the typist's own `text`."""
    if not typist.has_left_text(text, snapshot) or _find_reason_not_to_type(snapshot, agent) != input_box.DRAFT:
        return False
    style = input_boxes.get_input_box_style(agent, snapshot.signs.program)
    return style is not None and input_box.input_box_contains_only(snapshot.screen, style, text)


async def type_prompt(
    rows: RowManager, row_id: str, agent: str, text: str | ExpandedPrompt, stopping: asyncio.Event | None = None
) -> DeliveryResult:
    """Type and submit a prompt in an agent's terminal. `agent` is its key in the catalog of supported agents.

    If `stopping` is set before the first paste, nothing is typed. The engine is about to exit then, and the next one
    would have to find out how far the typing got.
    """
    try:
        style = await _detect_input_box_style(rows, row_id, agent)
        prompt = ExpandedPrompt((text,)) if isinstance(text, str) else text
        async with rows.screens.get_typist(row_id).turn:
            await _TypingAttempt(rows, row_id, agent, style, prompt).run(stopping)
    except pastes.UntypablePrompt as error:
        return DeliveryResult(DeliveryStatus.FAILED, str(error))
    except _TypingAborted as stopped:
        return stopped.delivery
    return DeliveryResult(DeliveryStatus.DELIVERED)


def _choose_text(prompt: StoredPrompt) -> str:
    """Return the text to type for a prompt.

    A typed `@path` gives the model that file without a permission request. So unless the prompt may attach files, the
    paths in its quoted lines are escaped.
    """
    return prompt.text if prompt.attach else escape_quoted_paths(prompt.text)


def is_logged_as(prompt: StoredPrompt, logged: str) -> bool:
    """Return whether a prompt from an agent's log is what we typed for `prompt`, apart from white space."""
    return pastes.sanitize_prompt(_choose_text(prompt)).split() == logged.split()


async def finish_typing(
    rows: RowManager, row_id: str, agent: str, prompt: StoredPrompt, age: float
) -> DeliveryResult | None:
    """Complete an attempt to type a prompt that was cut off `age` seconds ago, and that began no turn.

    If the input box is empty, the result is `NOT_NOW`, so the prompt is typed again. If it holds the prompt, Enter is
    pressed. Return None if the input box proves nothing (docs/internals/prompts.md).
    """
    snapshot = await rows.screens.read_screen(row_id)
    text = _choose_text(prompt)
    if isinstance(snapshot, TerminalRequestRefused):
        return None
    if snapshot.lag or snapshot.queued or snapshot.intake.obstacle:  # the screen is not up to date
        return None
    style = input_boxes.get_input_box_style(rows.get_definition(agent), snapshot.signs.program)
    has_user_typed = snapshot.person_s is not None and snapshot.person_s < age + USER_TYPING_SECS
    if style is None or has_user_typed:
        return None
    if text.startswith("/"):  # a slash command can run without a turn, so it may have run already
        return None
    obstacle = _find_reason_not_to_type(snapshot, rows.get_definition(agent))
    if not obstacle:
        return DeliveryResult(DeliveryStatus.NOT_NOW)
    has_text_in_box = obstacle == input_box.DRAFT
    if not has_text_in_box or prompt.attach:
        return None
    try:
        async with rows.screens.get_typist(row_id).turn:
            await _TypingAttempt(rows, row_id, agent, style, ExpandedPrompt((text,))).submit_earlier_paste(snapshot)
    except (pastes.UntypablePrompt, _TypingAborted):
        return None
    return DeliveryResult(DeliveryStatus.DELIVERED)


async def _detect_input_box_style(rows: RowManager, row_id: str, agent: str) -> InputBoxStyle:
    """Return which kind of input box the agent draws.

    If the terminal runs a user's script, wait briefly, because the script may be about to start a known agent.
    """
    if style := input_boxes.get_input_box_style(rows.get_definition(agent)):
        return style
    async for snapshot in rows.screens.get_typist(row_id).watch_screen(START_SECS, START_SECS):
        if style := input_boxes.get_input_box_style(rows.get_definition(agent), snapshot.signs.program):
            return style
    raise _TypingAborted(DeliveryStatus.FAILED, UNKNOWN_BOX)


def is_at_empty_input_box(snapshot: TerminalSnapshot, agent: AgentDefinition) -> bool:
    """Return whether the screen proves that an agent is idle, with no draft and nobody typing."""
    return not (_find_reason_not_to_type(snapshot, agent) or snapshot.queued or snapshot.intake.obstacle)


def _find_reason_not_to_type(snapshot: TerminalSnapshot, agent: AgentDefinition) -> str:
    """Return why a prompt must not be typed on this screen, such as an open dialog, or "" if it may be."""
    style = input_boxes.get_input_box_style(agent, snapshot.signs.program)
    state = _get_state_reported_by_agent(snapshot, agent)
    if snapshot.phase == "starting":
        return input_box.STARTING
    if snapshot.phase != "ready" or snapshot.signs.at_prompt:  # `at_prompt` is a shell's prompt: the agent has exited
        return NOT_RUNNING
    if state == BLOCKED:
        return input_box.DIALOG
    if state == WORKING:
        return input_box.WORKING
    if style is None:
        return UNKNOWN_BOX
    if reason := input_box.why_not_ready_for_prompt(snapshot.screen, style):
        return reason
    if not extract_input_modes(snapshot.screen).bracketed_paste:
        return input_box.STARTING
    return USER_TYPES if is_user_typing(snapshot) else ""


def _get_state_reported_by_agent(snapshot: TerminalSnapshot, agent: AgentDefinition) -> str:
    return terminal_status.terminal_status_to_status_report(snapshot.signs, agent).state


def is_user_typing(snapshot: TerminalSnapshot) -> bool:
    return snapshot.person_s is not None and snapshot.person_s < USER_TYPING_SECS


class _TypingAttempt:
    """One attempt to type a prompt into a terminal. Each step raises `_TypingAborted` if it cannot continue."""

    def __init__(self, rows: RowManager, row_id: str, agent: str, style: InputBoxStyle, prompt: ExpandedPrompt) -> None:
        self._rows = rows
        self._row_id = row_id
        self._typist = rows.screens.get_typist(row_id)
        self._agent = rows.get_definition(agent)
        self._style = style
        self._text = pastes.sanitize_prompt("".join(prompt.texts))
        self._pieces = pastes.plan_pastes(prompt, style)
        self._image_count = len(prompt.images)
        self._last_image = ""
        """The label under which the input box shows the image that was pasted last."""
        self._before: ScreenSnapshot
        """The screen just before the first paste."""
        self._inputs = 0
        """The user's input count at that time. Any further user input aborts the attempt."""

    async def run(self, stopping: asyncio.Event | None) -> None:
        """Paste and submit the prompt, and return once the agent has accepted it."""
        notify_test_of_race_point("typing.begun")
        snapshot = await self._rows.screens.read_screen(self._row_id)
        if isinstance(snapshot, TerminalSnapshot) and _holds_leftover(self._typist, snapshot, self._agent, self._text):
            self._inputs = snapshot.inputs
        else:
            await self._paste_prompt(stopping)
        notify_test_of_race_point("typing.pasted")
        # A command such as `/clear` may restart the agent's screen, so the next prompt waits `START_SECS` again.
        if self._text.startswith("/"):
            self._typist.has_agent_settled = False
        if names := pastes.list_slash_command_name_and_alias(self._text, self._style):
            await self._submit_slash_command(names)
        else:
            if not self._image_count:  # the same text may come with other images
                self._typist.remember_text(self._text, self._inputs)
            await self._write_when_screen_matches(_ENTER, self._input_box_has_prompt)
        notify_test_of_race_point("typing.entered")
        await self._wait_until_submitted()
        self._typist.forget_text()

    async def submit_earlier_paste(self, snapshot: TerminalSnapshot) -> None:
        """Submit a prompt that an earlier attempt pasted and left in the input box.

        This is safe only if the prompt took a single write. Otherwise the box's placeholder could stand for a part of
        it.
        """
        first, *others = self._group_pastes_into_writes()
        took_one_write = not others and len(first.data) <= QUEUE_LIMIT
        opens_menu = bool(pastes.list_slash_command_name_and_alias(self._text, self._style))
        can_be_submitted = took_one_write and not opens_menu
        if not can_be_submitted or not self._input_box_has_prompt(snapshot):
            raise _TypingAborted(DeliveryStatus.FAILED, _LEFT_IN_BOX)
        self._inputs = snapshot.inputs
        await self._write_when_screen_matches(_ENTER, self._input_box_has_prompt)
        await self._wait_until_submitted()

    async def _paste_prompt(self, stopping: asyncio.Event | None) -> None:
        """Paste all of the prompt's text and images into the input box."""
        for index, write in enumerate(self._group_pastes_into_writes()):
            # A paste that is too long for one write is streamed. The empty write before it still checks the screen.
            is_too_long = len(write.data) > QUEUE_LIMIT
            data = _NO_KEYS if is_too_long else write.data
            if index == 0:
                await self._paste_into_empty_box(data, stopping)
            else:
                await self._write_when_screen_matches(data, lambda _: True)
            if is_too_long:
                await self._send_paste_in_parts(write.last_piece.text)
            if write.last_piece.is_image:
                await self._wait_for_image()

    def _group_pastes_into_writes(self) -> list[_PasteWrite]:
        """Pack the bracketed pastes into writes that fit the terminal's input buffer.

        A paste is never split, even if it is too long for a write. An image is a write of its own.
        """
        writes: list[_PasteWrite] = []
        for piece in self._pieces:
            write = _PasteWrite(_encode_bracketed_paste(piece.text), piece)
            if writes and _can_join_writes(writes[-1], write):
                writes[-1] = _PasteWrite(writes[-1].data + write.data, piece)
            else:
                writes.append(write)
        return writes

    async def _wait_for_image(self) -> None:
        """Wait until the input box shows a pasted image. Text that is pasted any sooner would end up in front of it."""

        def read_label(snapshot: TerminalSnapshot) -> str:
            return input_box.read_image_before_cursor(snapshot.screen, self._style)

        def shows_new_image(snapshot: TerminalSnapshot) -> bool:
            return read_label(snapshot) not in {"", self._last_image}

        shown = await self._write_when_screen_matches(_NO_KEYS, shows_new_image)
        self._last_image = read_label(shown)

    async def _paste_into_empty_box(self, data: bytes, stopping: asyncio.Event | None) -> None:
        """Make the first write, once the input box has stayed empty and ready for long enough.

        Until this write, nothing has been typed, so an obstacle aborts with `NOT_NOW` and the prompt is tried again.
        """
        now = asyncio.get_running_loop().time
        began = now()
        client = self._rows.get_capsule_client(self._row_id)
        longest = START_SECS + READY_SECS
        if client is None:
            raise _TypingAborted(DeliveryStatus.NOT_NOW, NOT_RUNNING)
        async for snapshot in self._typist.watch_screen(longest, longest):
            if stopping and stopping.is_set():
                raise _TypingAborted(DeliveryStatus.NOT_NOW, "the background service is stopping")
            if reason := _find_reason_not_to_type(snapshot, self._agent) or self._typist.explain_wait(snapshot):
                raise _TypingAborted(DeliveryStatus.NOT_NOW, reason)
            has_started = self._typist.has_agent_settled or bool(snapshot.signs.report.state)
            settle_secs = SETTLE_SECS if has_started else START_SECS
            if now() - began < settle_secs:
                continue
            self._typist.has_agent_settled = True
            self._before = snapshot.screen
            self._inputs = snapshot.inputs
            refused = await self._typist.begin_text(data, snapshot)
            if refused is None:
                raise _TypingAborted(DeliveryStatus.FAILED, "its terminal did not answer: check its input box")
            if not refused:
                return
        raise _TypingAborted(DeliveryStatus.NOT_NOW, CHANGING)

    async def _send_paste_in_parts(self, text: str) -> None:
        """Send a paste that is too long for one write.

        A key of the user's cuts it short. The capsule always sends the end-of-paste marker.
        """
        client = self._rows.get_capsule_client(self._row_id)
        try:
            if client is None or await client.paste(text, by_user=False):
                raise _TypingAborted(DeliveryStatus.FAILED, "it did not read the whole prompt: check its input box")
            snapshot = await client.fetch_screen_snapshot()
            self._inputs = snapshot.inputs  # an older capsule counts a streamed paste as user input
        except CapsuleUnreachable as error:
            raise _TypingAborted(DeliveryStatus.FAILED, "its terminal did not answer: check its input box") from error

    async def _submit_slash_command(self, names: set[str]) -> None:
        """Submit the typed slash command by pressing Enter.

        Raises _TypingAborted if the agent's completion menu highlights a command that is not in `names`, because Enter
        would run that one instead.
        """
        await self._write_when_screen_matches(_NO_KEYS, self._input_box_has_prompt)
        choice = await self._wait_for_menu_choice(names)
        is_expected = choice in names
        if not choice:
            # No menu has opened yet. A space ends the command's name, and after it no entry may be highlighted.
            await self._write_when_screen_matches(_encode_bracketed_paste(" "), self._input_box_has_prompt)
            choice = await self._wait_for_menu_choice(set())
            is_expected = not choice
        if not is_expected:
            raise _TypingAborted(DeliveryStatus.FAILED, f"its menu offers {choice} instead; {_LEFT_IN_BOX}")
        before_enter = await self._press_enter_on_menu_entry(choice)
        if choice:
            await self._submit_if_only_completed(before_enter)

    async def _submit_if_only_completed(self, before_enter: TerminalSnapshot) -> None:
        """Press Enter again if the first one did not run the command.

        For a command that takes arguments, Enter in the menu only completes the name and adds a space.
        """
        async for snapshot in self._typist.watch_screen(STALLED_SECS):
            if not self._input_box_has_prompt(snapshot):
                return
            was_space_added = snapshot.screen.cursor_x > before_enter.screen.cursor_x
            if was_space_added:
                offered_argument = await self._wait_for_menu_choice(set())
                if offered_argument:
                    raise _TypingAborted(DeliveryStatus.FAILED, f"the command needs an argument; {_LEFT_IN_BOX}")
                await self._press_enter_on_menu_entry("")
                return

    async def _press_enter_on_menu_entry(self, entry: str) -> TerminalSnapshot:
        """Press Enter once the input box holds the prompt and the menu highlights `entry`, or nothing if that is "".

        Return the screen as it was just before.
        """

        def is_ready(snapshot: TerminalSnapshot) -> bool:
            return self._input_box_has_prompt(snapshot) and self._read_selected_menu_entry(snapshot) == entry

        return await self._write_when_screen_matches(_ENTER, is_ready)

    async def _wait_for_menu_choice(self, names: set[str]) -> str:
        """Wait until the agent's slash command menu highlights one of `names`, and return the highlighted entry.

        On timeout, return whichever entry is highlighted, or "" if none is. With no `names`, it always times out.
        """
        choice = ""
        async for snapshot in self._typist.watch_screen(MENU_SECS, STALLED_SECS):
            choice = self._read_selected_menu_entry(snapshot)
            if choice in names:
                break
        return choice

    def _read_selected_menu_entry(self, snapshot: TerminalSnapshot) -> str:
        return input_box.read_selected_menu_entry(snapshot.screen, self._style, self._before)

    def _input_box_has_prompt(self, snapshot: TerminalSnapshot) -> bool:
        return input_box.input_box_contains_only(snapshot.screen, self._style, self._text, images=self._image_count)

    async def _write_when_screen_matches(
        self, data: bytes, condition: Callable[[TerminalSnapshot], bool]
    ) -> TerminalSnapshot:
        """Send `data` to the terminal once its screen has satisfied `condition` for `SETTLE_SECS`.

        Return the screen snapshot that was checked last before sending.
        """
        now = asyncio.get_running_loop().time
        matching_since = None
        async for snapshot in self._typist.watch_screen(STALLED_SECS):
            if snapshot.inputs != self._inputs:  # the user may even have submitted the prompt
                raise _TypingAborted(DeliveryStatus.UNKNOWN, "you typed in its terminal while the prompt was pasted")
            if snapshot.signs.at_prompt:  # the agent has exited, and Enter would run the text in a shell
                break
            if not condition(snapshot):
                if self._has_dialog_replaced_box(snapshot):
                    break  # its answer needs the typist
                matching_since = None
                continue
            if matching_since is None:
                matching_since = now()
            if now() - matching_since < SETTLE_SECS:
                continue
            refused = await self._typist.write(data, snapshot)
            if refused is None:
                # The write may or may not have arrived. If it was Enter, the prompt may have been submitted.
                status = DeliveryStatus.UNKNOWN if data == _ENTER else DeliveryStatus.FAILED
                raise _TypingAborted(status, "its terminal did not answer")
            if not refused:
                return snapshot
        raise _TypingAborted(DeliveryStatus.FAILED, _LEFT_IN_BOX)

    def _was_enter_taken_for_line_break(self, snapshot: TerminalSnapshot) -> bool:
        is_untouched = snapshot.inputs == self._inputs
        return is_untouched and leftovers.holds_text_and_line_break(snapshot.screen, self._style, self._text)

    def _has_dialog_replaced_box(self, snapshot: TerminalSnapshot) -> bool:
        box = input_box.find_input_box(snapshot.screen, self._style)
        return box is None and dialog.detect_dialog(snapshot.screen) is not None

    def _shows_turn(self, snapshot: TerminalSnapshot) -> bool:
        return _get_state_reported_by_agent(snapshot, self._agent) in {WORKING, BLOCKED}

    async def _require_turn(self) -> None:
        async for snapshot in self._typist.watch_screen(STILL_SECS, STILL_SECS):
            if self._shows_turn(snapshot):
                return
        raise _TypingAborted(DeliveryStatus.UNKNOWN, "you typed in its terminal as the prompt was sent")

    async def _wait_until_submitted(self) -> None:
        """Wait until the agent starts working or the text leaves its input box. Otherwise abort with `UNKNOWN`."""
        now = asyncio.get_running_loop().time
        looked_right_at = now()
        enters = 1
        async for snapshot in self._typist.watch_screen(STALLED_SECS):
            if self._shows_turn(snapshot):
                return
            if input_box.is_text_gone_from_input_box(snapshot.screen, self._style, self._text):
                if snapshot.inputs != self._inputs:  # Enter may have failed, and the user deleted the text
                    await self._require_turn()
                return
            if not self._was_enter_taken_for_line_break(snapshot):
                looked_right_at = now()
            elif now() - looked_right_at >= STILL_SECS and enters < MAX_ENTERS:
                refused = await self._typist.write(_ENTER, snapshot)
                if not refused:
                    enters += 1
                    looked_right_at = now()
        last_read = await self._rows.screens.read_screen(self._row_id)
        if isinstance(last_read, TerminalRequestRefused):
            if not self._text.startswith("/"):  # /exit closes the terminal, which is expected
                raise _TypingAborted(DeliveryStatus.UNKNOWN, "its terminal closed as the prompt was sent")
            return
        raise _TypingAborted(
            DeliveryStatus.UNKNOWN, "it is still in its input box; if you send it there, remove it here"
        )


def _can_join_writes(first: _PasteWrite, second: _PasteWrite) -> bool:
    has_image = first.last_piece.is_image or second.last_piece.is_image
    return not has_image and len(first.data) + len(second.data) <= QUEUE_LIMIT // 2


def _encode_bracketed_paste(text: str) -> bytes:
    return keys.encode_paste(text, TerminalInputModes(bracketed_paste=True))
