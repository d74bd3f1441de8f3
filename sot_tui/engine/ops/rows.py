"""The ops about rows: listed, made, removed, viewed, typed into, read; and which handle is a row's.

The rows decide what is allowed; this module turns their answers into replies (docs/wire.md). Two texts for one row are
typed one after the other, never into each other. What a session does to a row is logged with its author.
"""

from __future__ import annotations

import asyncio
import base64
import binascii
from typing import TYPE_CHECKING
from weakref import WeakValueDictionary

from sot_tui.agents import arguments, catalog
from sot_tui.agents.report import BLOCKED
from sot_tui.base import paths, processes
from sot_tui.base.errors import SotError
from sot_tui.comm import names, registry
from sot_tui.engine.ops.mail import unless_own_name
from sot_tui.engine.ops.request import Asked, BadPayload, Control, Reply, refusal, refused
from sot_tui.engine.ops.window_ops import origin_of, unless_person
from sot_tui.engine.rows.row import Phase, Refused, Row, Wanted
from sot_tui.fleet import prompts
from sot_tui.session import person, start_defaults
from sot_tui.wake import dialog

if TYPE_CHECKING:
    from sot_tui.comm.registry import Registry

ORIGIN_BYTES = 128
"""Bytes of the word by which a typed text is attributed (docs/wire.md)."""
READY_SECS = 5.0
"""Seconds in which a row that was stopped has to be ready to be typed into (docs/wire.md)."""
READY_POLL_SECS = 0.05


async def join(control: Control, asked: Asked) -> Reply:
    """Give a handle to a row; or, for a process outside any row, say whether a row holds it (docs/wire.md)."""
    row, handle = asked.text("workspace_id", ""), asked.text("handle")
    if row:
        if denied := await unless_own_name(control, asked, handle):
            return denied
        loser = control.rows.find(control.rows.holder_of(handle))
        said = await control.rows.declare(row, handle)
        if said is None and loser and loser.id != row:
            _log(control, await _author(control, asked), f"took @{handle} from", loser)
        found = control.rows.find(row) if said is None else None
        if found and await control.in_thread(lambda: processes.row_of(asked.peer.pid)) != found.id:
            _log(control, await _author(control, asked), f"gave @{handle} to", found)
        return refusal(said) if said is not None else Reply({"ok": True})
    if not names.is_file_safe(handle):
        return refused("bad_handle", f'invalid handle: "{handle}"')
    holder = control.rows.holder_of(handle)
    if not holder:
        return Reply({"ok": True})
    return refused("held_by_row", f"@{handle} is held by a row", held_by_row=holder, row=holder)


async def listed(control: Control, _asked: Asked) -> Reply:
    """Return every row but side shells, with what the registry says of its handle (docs/wire.md)."""
    book = await control.in_thread(lambda: registry.read(control.home))
    known = None if isinstance(book, registry.Unread) else book
    return Reply({"workspaces": [_object(control, row, known) for row in control.rows.listed() if not row.beside]})


async def create(control: Control, asked: Asked) -> Reply:
    """Make a row and start its agent (docs/wire.md)."""
    wanted = Wanted(
        label=asked.text("label"),
        root=asked.text("project_root"),
        agent=asked.text("agent", ""),
        autostart_claude=asked.switch("autostart_claude"),
        agent_name=asked.text("agent_name", ""),
        task=asked.text("task", ""),
        account="" if asked.text("account", "") == "default" else asked.text("account", ""),
        runtime=asked.text("runtime", ""),
        folder=asked.text("folder", ""),
        # A request from another machine arrives through sshd, whose environment is nobody's terminal.
        asker=asked.peer.pid if asked.peer.hello.host.lower() == control.host.lower() else 0,
        arguments=_arguments(asked),
        replaces_ended=asked.switch("replace_ended"),
    )
    if denied := await unless_own_name(control, asked, wanted.agent_name):
        return denied
    author = await _author(control, asked)
    from_user = bool(wanted.asker) and not author
    table = catalog.table_of(wanted.agent or catalog.DEFAULT.key)
    if why := arguments.problem(table, wanted.arguments, from_user=from_user):
        return refused("bad_arguments", why)
    row = await control.rows.create(wanted)
    if isinstance(row, Refused):
        return refusal(row)
    _log(control, author, "started", row)
    if from_user:
        choice = (row.root, row.agent, row.arguments if "arguments" in asked.record() else None)
        try:
            await control.in_thread(lambda: start_defaults.remember(control.home, control.environ, *choice))
        except SotError as error:
            control.told(error.sentence, False)
    made = {"workspace_id": row.id, "slug": row.slug, "label": row.label, "project_root": row.root}
    return Reply({**made, "session_name": row.session_name}, control.roster.revision)


def _arguments(asked: Asked) -> tuple[str, ...]:
    words = asked.record().get("arguments", [])
    if not isinstance(words, list) or not all(isinstance(word, str) for word in words):
        raise BadPayload("arguments must be a list of strings")
    return tuple(words)


async def destroy(control: Control, asked: Asked) -> Reply:
    """End a row's run, prove it, and remove the row (docs/wire.md)."""
    key = asked.text("workspace_id")
    row = control.rows.find(key)
    if row is None:
        return _unknown(key)
    author = await _author(control, asked)
    said = await control.rows.destroy(row.id)
    _log(control, author, "tried to remove" if isinstance(said, Refused) else "removed", row)
    if isinstance(said, Refused):
        return refusal(said)
    gone = {"workspace_id": row.id, "slug": row.slug, "label": row.label}
    return Reply({**gone, "tmux_killed": False, "toml_removed": True}, control.roster.revision)


async def activate(control: Control, asked: Asked) -> Reply:
    """Note that a person looks at a row; only a move of the view there clears its `done` (docs/wire.md)."""
    key, read = asked.text("workspace_id", ""), asked.switch("read")
    row = control.rows.find(key) if key else None
    if row is None:
        return Reply({})
    if read:
        await control.rows.viewed(row.id)  # first, so that no later request overtakes it
        _log(control, await _author(control, asked), "marked as viewed", row)
    return Reply({"workspace_id": row.id})


class Typing:
    """The op that types into a row; it keeps two texts for one row apart."""

    def __init__(self) -> None:
        self._turns: WeakValueDictionary[str, asyncio.Lock] = WeakValueDictionary()

    async def __call__(self, control: Control, asked: Asked) -> Reply:
        """Type bytes into a row, and Enter if that is asked for (docs/wire.md)."""
        key, enter = asked.text("workspace_id"), asked.switch("enter")
        row = control.rows.find(key)
        if row is None:
            return _unknown(key)
        try:
            data = base64.b64decode(asked.text("data_b64"), validate=True)
        except (binascii.Error, ValueError):
            return refused("bad_request", "data_b64 is no standard base64")
        if len(asked.text("origin", "").encode()) > ORIGIN_BYTES:
            return refused("bad_origin", f"origin is longer than {ORIGIN_BYTES} bytes")
        if not data and not enter:
            return Reply({"ok": True, "runtime": "capsule", "bytes": 0, "enter": "not_sent"})
        turn = self._turns.setdefault(row.id, asyncio.Lock())
        async with turn:
            author = await _author(control, asked)
            reply = await self._typed(control, asked, row, data, by_session=bool(author))
            _log(control, author, "typed into" if reply.payload.get("ok") else "tried to type into", row)
            return reply

    @staticmethod
    async def _typed(control: Control, asked: Asked, row: Row, data: bytes, *, by_session: bool) -> Reply:
        if await _is_stopped(control, row.id):
            resumed = await control.rows.resume(row.id)
            if isinstance(resumed, Refused):
                return refused("capsule_not_ready", resumed.sentence, phase=row.phase.value)
            await _until_ready(control, row.id)
        seen = control.client.fleet.rows.get(row.id)
        if seen and by_session:  # the fleet learns of a dialog a moment after it is drawn
            shown = await control.rows.screen(row.id)
            if not isinstance(shown, Refused) and dialog.read(shown.screen):
                seen = seen._replace(screen=seen.screen._replace(state=BLOCKED))
        # In an agent's terminal a key answers a dialog or becomes a prompt.
        is_guarded = seen and (seen.report.asks or seen.screen.asks or prompts.agent_in(seen))
        if (is_guarded or row.agent != catalog.SHELL.key) and (denied := await unless_person(control, asked.peer)):
            control.client.log_refusal(f"typing into '{row.slug}'", origin_of(asked.peer), str(denied.payload["error"]))
            return denied
        said = await control.rows.type(row.id, data, enter=asked.switch("enter"))
        if isinstance(said, Refused):
            return refusal(said)
        return Reply({"ok": True, "runtime": "capsule", "bytes": said.count, "enter": said.enter})


async def screen(control: Control, asked: Asked) -> Reply:
    """Return what a row's terminal shows (docs/wire.md)."""
    shown = await control.rows.screen(asked.text("workspace_id"))
    if isinstance(shown, Refused):
        return refusal(shown)
    seen = shown.screen
    lines = ["".join(cell.data for cell in row).rstrip(" ") for row in seen.rows]
    cursor = {"row": seen.cursor_y, "col": seen.cursor_x}
    return Reply({"runtime": "capsule", "cols": seen.columns, "rows": seen.lines, "lines": lines, "cursor": cursor})


def changed(action: str, row: Row) -> dict[str, object]:
    """Return the event of a row's change (docs/wire.md)."""
    return {"action": action, "slug": row.slug, "workspace_id": row.id}


async def _author(control: Control, asked: Asked) -> str:
    """Return the session that asks, by its process and not by its hello; empty for a person."""
    pid = asked.peer.pid
    its, why = await control.in_thread(
        lambda: (processes.row_of(pid), person.why_not(control.home, control.environ, pid))
    )
    if its and (row := control.rows.find(its)):
        return f"process {pid} of row '{row.slug}'"
    return f"process {pid} ({why})" if why else ""


def _log(control: Control, author: str, did: str, row: Row) -> None:
    if author:
        control.told(f"{author} {did} row '{row.slug}'", True)


async def _is_stopped(control: Control, row_id: str) -> bool:
    """Tell whether a row does not run; one that was not looked at yet is waited for, as long as a step may take."""
    deadline = control.home.clock.monotonic() + READY_SECS
    while True:
        row = control.rows.find(row_id)
        if row is None or row.phase is not Phase.STOPPED:
            return False
        if control.rows.began:
            return True
        if control.home.clock.monotonic() >= deadline:
            return False
        await asyncio.sleep(READY_POLL_SECS)


async def _until_ready(control: Control, row_id: str) -> None:
    """Wait until a row is ready, at most as long as a step may take; the next step says how it stands."""
    deadline = control.home.clock.monotonic() + READY_SECS
    while control.home.clock.monotonic() < deadline:
        row = control.rows.find(row_id)
        if row is None or row.phase is not Phase.STARTING:
            return
        await asyncio.sleep(READY_POLL_SECS)


def _unknown(key: str) -> Reply:
    return refused("unknown_workspace", f"unknown workspace: {key}")


def _object(control: Control, row: Row, book: Registry | None) -> dict[str, object]:
    handle = control.rows.handle_of(row)
    entry = (book.entry(handle) if book is not None and handle else None) or {}
    if not registry.is_of_host(entry, control.host):
        entry = {}
    return {
        "workspace_id": row.id,
        "slug": row.slug,
        "label": row.label,
        "project_root": row.root,
        "session_name": row.session_name,
        "kernel_running": False,
        "is_default": False,
        "autostart_claude": row.agent == catalog.DEFAULT.key,
        "agent": row.agent,
        "agent_name": handle or row.agent_name,
        "agent_handle": row.agent_handle,
        "task": row.task,
        "agent_state": _text(entry, "state"),
        "agent_summary": _text(entry, "summary"),
        "agent_status_at": _text(entry, "status_at"),
        "repl_state": "not_started",
        "runtime": "capsule",
        "state_dir": paths.row_folder(control.environ, row.id),
        "phase": row.phase.value,
        **({"activation_error": row.activation_error} if row.activation_error else {}),
        "account": row.account,
    }


def _text(entry: dict[str, object], key: str) -> str:
    value = entry.get(key)
    return value if isinstance(value, str) else ""
