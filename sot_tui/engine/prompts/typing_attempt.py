"""Types a prompt into an agent's terminal: paste it, check the input box, press Enter, and confirm the submission.

Text goes only into an input box that is known to be empty, and only as a bracketed paste. An attempt has the turn of
the terminal's typist throughout. Text that could not be sent stays in the box, and is not pasted a second time.
"""

import asyncio
from collections.abc import Callable

from sot_tui.agents.input_boxes import BARRED, BORDERED, InputBoxStyle
from sot_tui.agents.report import BLOCKED, WORKING
from sot_tui.base.race_points import notify_test_of_race_point
from sot_tui.base.records import Record
from sot_tui.engine.prompts.route import DeliveryResult, DeliveryStatus
from sot_tui.engine.prompts.typing_obstacles import (
    NOT_RUNNING,
    find_reason_not_to_type,
    get_state_reported_by_agent,
    holds_leftover,
)
from sot_tui.engine.terminals.capsule import keys
from sot_tui.engine.terminals.capsule.capsule_client import CapsuleUnreachable
from sot_tui.engine.terminals.capsule.capsule_protocol import QUEUE_LIMIT
from sot_tui.engine.terminals.capsule.write_results import WriteRefused, WriteUnanswered, Written
from sot_tui.engine.terminals.row import TerminalRequestRefused
from sot_tui.engine.terminals.terminal_values import TerminalInputModes, TerminalSnapshot
from sot_tui.wake import dialog, input_box, leftovers, pastes
from sot_tui.wake.policy import STILL_SECS
lazy from sot_tui.agents.prompts.attachments import ExpandedPrompt
lazy from sot_tui.engine.terminals.row_manager import RowManager
lazy from sot_tui.wake.terminal import ScreenSnapshot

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
REDRAW_SECS = 5.0
"""How long an agent may take to draw its input box again after it has erased it."""
MAX_ENTERS = 3
"""How often Enter is pressed if the agent takes it for a line break in the paste."""

CHANGING = "its screen is still changing"
_LEFT_IN_BOX = "the prompt was pasted but not sent: check its input box"

_ENTER = b"\r"
_NO_KEYS = b""
"""An empty write, which only has the capsule confirm that the screen is unchanged."""


class _PasteWrite(Record):
    """One write to the terminal: one or more bracketed pastes, and the last piece of the prompt that they hold."""

    data: bytes
    last_piece: pastes.PastedPiece


class TypingAborted(Exception):
    """Aborts an attempt to type a prompt, and carries the resulting delivery status."""

    def __init__(self, status: DeliveryStatus, reason: str) -> None:
        super().__init__(reason)
        self.delivery = DeliveryResult(status, reason)


class TypingAttempt:
    """One attempt to type a prompt into a terminal. Each step raises `TypingAborted` if it cannot continue."""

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
        if isinstance(snapshot, TerminalSnapshot) and holds_leftover(self._typist, snapshot, self._agent, self._text):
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
            raise TypingAborted(DeliveryStatus.FAILED, _LEFT_IN_BOX)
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
            raise TypingAborted(DeliveryStatus.NOT_NOW, NOT_RUNNING)
        async for snapshot in self._typist.watch_screen(longest, longest):
            if stopping and stopping.is_set():
                raise TypingAborted(DeliveryStatus.NOT_NOW, "the background service is stopping")
            if reason := find_reason_not_to_type(snapshot, self._agent) or self._typist.explain_wait(snapshot):
                raise TypingAborted(DeliveryStatus.NOT_NOW, reason)
            has_started = self._typist.has_agent_settled or bool(snapshot.signs.report.state)
            settle_secs = SETTLE_SECS if has_started else START_SECS
            if now() - began < settle_secs:
                continue
            self._typist.has_agent_settled = True
            self._before = snapshot.screen
            self._inputs = snapshot.inputs
            match await self._typist.begin_text(data, snapshot):
                case Written():
                    return
                case WriteRefused():
                    continue
                case WriteUnanswered():
                    raise TypingAborted(DeliveryStatus.FAILED, "its terminal did not answer: check its input box")
        raise TypingAborted(DeliveryStatus.NOT_NOW, CHANGING)

    async def _send_paste_in_parts(self, text: str) -> None:
        """Send a paste that is too long for one write.

        A key of the user's cuts it short. The capsule always sends the end-of-paste marker.
        """
        client = self._rows.get_capsule_client(self._row_id)
        try:
            if client is None or await client.paste(text, by_user=False):
                raise TypingAborted(DeliveryStatus.FAILED, "it did not read the whole prompt: check its input box")
        except CapsuleUnreachable as error:
            raise TypingAborted(DeliveryStatus.FAILED, "its terminal did not answer: check its input box") from error

    async def _submit_slash_command(self, names: set[str]) -> None:
        """Submit the typed slash command by pressing Enter.

        Raises TypingAborted if the agent's completion menu highlights a command that is not in `names`, because Enter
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
            raise TypingAborted(DeliveryStatus.FAILED, f"its menu offers {choice} instead; {_LEFT_IN_BOX}")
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
                    raise TypingAborted(DeliveryStatus.FAILED, f"the command needs an argument; {_LEFT_IN_BOX}")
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
                raise TypingAborted(DeliveryStatus.UNKNOWN, "you typed in its terminal while the prompt was pasted")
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
            match await self._typist.write(data, snapshot):
                case Written():
                    return snapshot
                case WriteRefused():
                    continue
                case WriteUnanswered():  # if it was Enter, the prompt may have been submitted
                    status = DeliveryStatus.UNKNOWN if data == _ENTER else DeliveryStatus.FAILED
                    raise TypingAborted(status, "its terminal did not answer")
        raise TypingAborted(DeliveryStatus.FAILED, _LEFT_IN_BOX)

    def _was_enter_taken_for_line_break(self, snapshot: TerminalSnapshot) -> bool:
        is_untouched = snapshot.inputs == self._inputs
        return is_untouched and leftovers.holds_text_and_line_break(snapshot.screen, self._style, self._text)

    def _has_dialog_replaced_box(self, snapshot: TerminalSnapshot) -> bool:
        box = input_box.find_input_box(snapshot.screen, self._style)
        return box is None and dialog.detect_dialog(snapshot.screen) is not None

    def _shows_turn(self, snapshot: TerminalSnapshot) -> bool:
        return get_state_reported_by_agent(snapshot, self._agent) in {WORKING, BLOCKED}

    async def _require_turn(self) -> None:
        async for snapshot in self._typist.watch_screen(STILL_SECS, STILL_SECS):
            if self._shows_turn(snapshot):
                return
        raise TypingAborted(DeliveryStatus.UNKNOWN, "you typed in its terminal as the prompt was sent")

    def _may_be_redrawing(self, snapshot: TerminalSnapshot) -> bool:
        """Return whether the input box is missing, and nothing explains that."""
        if input_box.find_input_box(snapshot.screen, self._style) or self._has_dialog_replaced_box(snapshot):
            return False
        has_exited = snapshot.phase != "ready" or snapshot.signs.at_prompt
        if has_exited or self._text.startswith("/"):  # a command may open a screen of its own
            return False
        if get_state_reported_by_agent(snapshot, self._agent):
            return not self._shows_turn(snapshot)
        return self._style.shape in {BORDERED, BARRED}  # a plain line of input is away for the whole turn

    async def _does_text_come_back(self) -> bool:
        """Wait for a missing input box, and return whether it still holds the prompt.

        Gemini CLI erases its box in a frame of its own to print above it, as it does at the end of its start.
        """
        async for snapshot in self._typist.watch_screen(REDRAW_SECS, REDRAW_SECS):
            if not self._may_be_redrawing(snapshot):
                return not input_box.is_text_gone_from_input_box(snapshot.screen, self._style, self._text)
        return False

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
                elif self._may_be_redrawing(snapshot) and await self._does_text_come_back():
                    looked_right_at = now()
                    continue
                return
            if not self._was_enter_taken_for_line_break(snapshot):
                looked_right_at = now()
            elif now() - looked_right_at >= STILL_SECS and enters < MAX_ENTERS:
                match await self._typist.write(_ENTER, snapshot):
                    case Written() | WriteUnanswered():
                        enters += 1
                        looked_right_at = now()
                    case WriteRefused():
                        continue
        last_read = await self._rows.screens.read_screen(self._row_id)
        if isinstance(last_read, TerminalRequestRefused):
            if not self._text.startswith("/"):  # /exit closes the terminal, which is expected
                raise TypingAborted(DeliveryStatus.UNKNOWN, "its terminal closed as the prompt was sent")
            return
        raise TypingAborted(
            DeliveryStatus.UNKNOWN, "it is still in its input box; if you send it there, remove it here"
        )


def _can_join_writes(first: _PasteWrite, second: _PasteWrite) -> bool:
    has_image = first.last_piece.is_image or second.last_piece.is_image
    return not has_image and len(first.data) + len(second.data) <= QUEUE_LIMIT // 2


def _encode_bracketed_paste(text: str) -> bytes:
    return keys.encode_paste(text, TerminalInputModes(bracketed_paste=True))
