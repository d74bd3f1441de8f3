"""Takes a message out of the dashboard: to the clipboard, or to the user's editor."""

lazy from textual.app import App

from sot_tui.base.text import sanitize_lines
from sot_tui.engine.client import (
    CommandOutcome,
    CreateTempFileForEditor,
    InboxMessage,
    MessageBody,
    ReadAndDeleteEditorFile,
    ReadMessage,
)
from sot_tui.screens.mail import editor
lazy from sot_tui.screens.window_state import MachineState

MAX_COPY_BYTES = 70_000
"""Maximum bytes to copy. In base64 this fits one OSC 52 clipboard sequence (xterm allows 100 kB)."""
_SPACES_PER_TAB = 4


async def copy_message(app: App[None], machine: MachineState, message: InboxMessage) -> None:
    if message.is_complete:
        body = MessageBody(message.text, message.chars)
    else:
        body = await machine.client.run_command(ReadMessage(message))
    if body.error:
        machine.show_error(body.error)
        return
    # Replace control characters, so that the text is safe to paste into a shell. The limit is high enough that no
    # line is cut, even one that consists of tabs.
    line_limit = _SPACES_PER_TAB * len(body.text) + 1
    text = sanitize_lines(body.text, line_limit)
    # The cut may split a character, whose remaining bytes are then dropped.
    copied = text.encode("utf-8", "replace")[:MAX_COPY_BYTES].decode("utf-8", "ignore")
    is_truncated = len(copied) < len(text) or len(body.text) < body.chars
    if is_truncated:
        description = f"the first {len(copied):,} of {body.chars:,} characters"
    else:
        description = f"{len(copied):,} characters"

    def report(outcome: CommandOutcome) -> None:
        is_whole = outcome.succeeded and not is_truncated
        machine.dashboard.local.show_command_result(CommandOutcome(is_whole, outcome.message))

    machine.dashboard.copier.copy(app, copied, report, description)


async def open_in_editor(app: App[None], machine: MachineState, message: InboxMessage) -> None:
    editor_file = await machine.client.run_command(CreateTempFileForEditor(message=message))
    if editor_file.error:
        machine.show_error(editor_file.error)
        return
    try:
        error = await editor.edit_file(app, machine.dashboard.editor, editor_file.path)
    finally:
        await machine.client.run_command(ReadAndDeleteEditorFile(editor_file))
    machine.show_error(error)
