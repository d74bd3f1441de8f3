"""Sends an image that the user drops or pastes in the terminal of an agent on another machine.

The agent could open neither this machine's path nor its clipboard. So the image is uploaded as from the prompt box, and
the path of its copy is pasted. A program on that machine can set the user's clipboard, so nothing but an image is ever
sent, and the user is told its name.
"""

import asyncio
import os
import shlex
from time import monotonic

from sot_tui.agents import catalog, input_boxes
from sot_tui.base.errors import RefusedError, SotError
from sot_tui.engine.client import KeyPress, PromptTarget, TerminalViewer
from sot_tui.fleet.terminals import agent_kind_in_terminal
from sot_tui.screens.text_box import attaching
from sot_tui.wake.dialog import detect_dialog
from sot_tui.wake.input_box import read_image_before_cursor
lazy from sot_tui.agents.prompts.syntax import Attachment
lazy from sot_tui.fleet.agent_view import AgentView
lazy from sot_tui.screens.window_state import MachineState

ATTACH_SECS = 3.0
"""How long later input waits for the agent to show a pasted image."""
_POLL_SECS = 0.05


class RemoteImagePaste:
    """A paste or a Ctrl+V for an agent on another machine. If it holds no image, it is sent as it is."""

    def __init__(self, machine: MachineState, agent: AgentView, typed: KeyPress | str) -> None:
        self._machine = machine
        self._typed = typed
        self._destination = attaching.Destination(machine.client, PromptTarget(agent.id))
        self._style = input_boxes.get_input_box_style(catalog.get_agent_definition(agent_kind_in_terminal(agent.row)))

    async def send(self, viewer: TerminalViewer) -> str:
        """Return why the terminal refused the input, or "". Raises SotError if later input must not be sent."""
        try:
            return await self._upload_and_paste(viewer)
        except SotError as error:
            self._machine.show_error(error.message)  # the view reports it too, but a tile may have closed by now
            raise

    async def _upload_and_paste(self, viewer: TerminalViewer) -> str:
        try:
            files = await asyncio.to_thread(self._store_images)
        except RefusedError as refused:
            return await self._fall_back_to_text(viewer, refused)
        images = [file for file in files if not isinstance(file, str)]
        if not images:
            return await self._send_unchanged(viewer)
        names = ", ".join(image.name for image in images)
        self._machine.show_success(f"Sending {names} to {self._machine.name}…")
        had_dialog = await _shows_dialog(viewer)
        try:
            copies = await self._destination.upload_for_pasting(images)
        except RefusedError as refused:
            await _refuse_if_dialog_opened(viewer, had_dialog=had_dialog)
            return await self._fall_back_to_text(viewer, refused)
        await _refuse_if_dialog_opened(viewer, had_dialog=had_dialog)
        for file in files:
            if isinstance(file, str):
                refusal = await _paste_path(viewer, file)
            else:
                refusal = await self._paste_image(viewer, copies[file])
            if refusal:
                return refusal
        self._machine.show_success(f"Sent {names} to {self._machine.name}")
        return ""

    def _store_images(self) -> list[Attachment | str]:
        """Return a copy of each image, and the path of each other file. Blocks, and raises RefusedError."""
        if not isinstance(self._typed, str):
            image = attaching.store_clipboard_image()
            return [image] if image else []
        paths = attaching.parse_dropped_paths(self._typed)
        # A path that does not exist here may well exist there.
        images = {path for path in paths if attaching.has_image_suffix(path) and os.path.isfile(path)}
        if images and self._typed.split() == self._machine.dashboard.copier.copied_by_program.split():
            raise RefusedError("a program has put that path on your clipboard")
        store = attaching.open_local_store()
        return [store.add_file(path) if path in images else path for path in paths]

    async def _send_unchanged(self, viewer: TerminalViewer) -> str:
        if isinstance(self._typed, str):
            return await viewer.paste(self._typed)
        return await viewer.send_keys([self._typed])

    async def _fall_back_to_text(self, viewer: TerminalViewer, refused: RefusedError) -> str:
        self._machine.show_error(f"Image not sent: {refused.message}")
        # Ctrl+V would attach whatever is on the other machine's clipboard.
        return await viewer.paste(self._typed) if isinstance(self._typed, str) else ""

    async def _paste_image(self, viewer: TerminalViewer, path: str) -> str:
        """Paste an image's path, and wait for its label. Text that came sooner would end up in front of it."""
        style = self._style
        if style is None or not style.pasted_image:
            return await _paste_path(viewer, path)

        async def read_label() -> str:
            return read_image_before_cursor((await viewer.fetch_screen_snapshot()).screen, style)

        old_label = await read_label()
        if refusal := await _paste_path(viewer, path):
            return refusal
        deadline = monotonic() + ATTACH_SECS
        while monotonic() < deadline:
            if await read_label() not in {"", old_label}:
                break
            await asyncio.sleep(_POLL_SECS)
        return ""


async def _paste_path(viewer: TerminalViewer, path: str) -> str:
    """Paste a path as a terminal does for one dropped file. Agents attach only a path that comes alone."""
    return await viewer.paste(f"{shlex.quote(path)} ")


async def _shows_dialog(viewer: TerminalViewer) -> bool:
    return bool(detect_dialog((await viewer.fetch_screen_snapshot()).screen))


async def _refuse_if_dialog_opened(viewer: TerminalViewer, *, had_dialog: bool) -> None:
    """Keep the keys that were typed during an upload from answering a request that the user had not seen."""
    if not had_dialog and await _shows_dialog(viewer):
        raise RefusedError("The agent asks something, so the image and the keys after it were not typed")
