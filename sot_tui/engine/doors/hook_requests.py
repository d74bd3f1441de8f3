"""Tracks a hook's request: answerable while the hook waits, and listed until its dialog closes.

Claude Code shows an MCP form, or a background sub-agent's dialog, only after the hook has exited. Such a hook is
released at once, and its request stays listed without answer options.
"""

from __future__ import annotations

import asyncio
import json
from collections import Counter
from contextlib import suppress
from functools import partial
from typing import TYPE_CHECKING

from sot_tui.agents import catalog, claude
from sot_tui.agents.doors import bell_files, claude_choices, file_edits, hook_forms
from sot_tui.agents.doors.request_form import PERMISSION
from sot_tui.agents.sessions import claude_files, claude_subagents
from sot_tui.agents.sessions.session import Files, moment, text
from sot_tui.base import processes
from sot_tui.base.errors import Refused
from sot_tui.engine.doors.dialog_labels import DialogLabels
from sot_tui.engine.doors.requests import NOT_KNOWN, TOO_LATE, Waiting
from sot_tui.engine.duties import give_up, until
from sot_tui.engine.executors import Pool
from sot_tui.fleet import needs
from sot_tui.hooks import plugin
from sot_tui.wire import hook_to_engine

if TYPE_CHECKING:
    from collections.abc import Callable

    from sot_tui.agents.doors.request_form import Form, Reply
    from sot_tui.agents.report import Report
    from sot_tui.agents.sessions.session import Session
    from sot_tui.engine.core import Core
    from sot_tui.engine.doors.requests import Requests
    from sot_tui.engine.executors import InThread
    from sot_tui.engine.rows.supervisor import Rows
    from sot_tui.engine.session_watch import SessionWatch
    from sot_tui.hooks.hook_input import Input

CONFIRM_SECS = 10.0
"""How long a hook has to confirm that it printed the answer."""
APPEAR_SECS = 10.0
"""How long a dialog may take to appear after its hook was released. Another hook may have answered instead."""
DIALOG_POLL_SECS, FILE_POLL_SECS = 0.25, 2.0
MOST_PER_AGENT = 32
"""Further requests from the same agent process must be answered in its terminal."""
THREADS = 4

FILE_CHANGED = "the file has changed since that diff was shown, so nothing was approved; the request is now {id}"


class HookRequests:
    """Turns incoming hook messages into pending requests that the user can answer."""

    def __init__(self, core: Core, requests: Requests, sessions: SessionWatch, rows: Callable[[], Rows | None]) -> None:
        self._core, self._requests, self._sessions = core, requests, sessions
        self._pool = Pool("requests", THREADS)
        self._labels = DialogLabels(core.environ, rows, self._pool.run)
        self._open = Counter[int]()

    def close(self) -> None:
        """Shut down the worker threads."""
        self._pool.close()

    async def serve(self, message: Input, pid: int, reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        """Keep the request from the hook process `pid` listed until it is resolved."""
        agent, event = catalog.table_of(message.text("agent")).key, message.below("event")
        form = hook_forms.form_of(agent, event.fields)
        is_claude, is_hidden = agent == claude.TABLE.key, message.is_true("hidden")
        if form is None or (is_hidden and not is_claude and not self._core.fleet.away):
            return
        session = await self._session_above(pid, agent, event.session)
        if session is None or self._open[session.pid] >= MOST_PER_AGENT:
            return
        is_on_screen = not is_hidden and not self._open[session.pid]
        self._open += Counter([session.pid])
        try:
            dialog = claude_choices.Dialog()
            if is_claude and form.kind == PERMISSION:
                subject = needs.subject_of(form.command, form.paths)
                labels = await self._labels.read(session, subject) if is_on_screen else ()
                dialog = await self._pool.run(partial(self._dialog, session, labels))
            request = _HookRequest(self._core, self._requests, self._pool.run, message, session)
            await request.prepare(pid, dialog)
            if is_on_screen and session.row and form.kind == PERMISSION and not request.has_answers:
                await request.list_until_settled(writer)  # our terminal's dialog can be answered by keys
                return
            was_settled = await request.offer(reader, writer)
            if is_claude and not was_settled and (is_hidden or (request.asker and not is_on_screen)):
                await request.list_until_settled(writer)
        finally:
            self._open -= Counter([session.pid])

    def _dialog(self, session: Session, labels: tuple[str, ...]) -> claude_choices.Dialog:
        home, environ = self._core.home, self._core.environ
        folder = session.account or claude.TABLE.folder_in(environ)
        environ = {**environ, claude.TABLE.folder_variable: folder}
        managed_in, _ = plugin.managed_setting(home, claude.TABLE, environ, "allowManagedPermissionRulesOnly")
        return claude_choices.Dialog(labels, folder, bool(managed_in))

    async def _session_above(self, pid: int, agent: str, session_id: str) -> Session | None:
        """Return the session if its agent is an ancestor of process `pid`. Rescans once, as it may be new."""
        ancestors = await self._pool.run(lambda: set(processes.above(pid)))

        def find() -> Session | None:
            known = self._core.fleet.sessions.values()
            return next(
                (
                    session
                    for session in known
                    if (session.agent, session.id) == (agent, session_id) and session.pid in ancestors
                ),
                None,
            )

        if find() is None:
            await self._sessions.look_again()
        return find()


class _HookRequest:
    """One hook's request. Its id is a hash of everything shown, so an answer cannot apply to a changed request."""

    _waiting: Waiting

    def __init__(self, core: Core, requests: Requests, in_thread: InThread, message: Input, session: Session) -> None:
        self._core, self._requests, self._in_thread = core, requests, in_thread
        self._message, self._event, self._session = message, message.below("event").fields, session
        self._since = min(moment(message.fields.get("since")), core.home.clock.now())
        self._path = hook_forms.edited_path(session.agent, self._event)
        self._file: file_edits.CurrentFile | None = None
        self._files = Files(core.home.disk)
        self._over, self._taken = asyncio.Event(), False
        self.asker = text(self._event, "agent_id") and (text(self._event, "agent_type") or "a sub-agent")

    @property
    def has_answers(self) -> bool:
        return self._waiting.shown_form.has_answers

    async def prepare(self, hook_pid: int, dialog: claude_choices.Dialog) -> None:
        self._hook_pid, self._dialog = hook_pid, dialog
        self._file = await self._in_thread(self._read_file) if self._path else None
        request_id, form = await self._in_thread(partial(self._build, self._file))
        session = self._session
        self._waiting = Waiting(
            request_id, session.id, self.asker, needs.HOOK, self._since, form, _refuse, pid=session.pid
        )

    async def offer(self, reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> bool:
        """Accept an answer for as long as the hook waits. Return whether the request is known to be resolved."""
        core, waiting = self._core, self._waiting

        def should_release() -> bool:
            """A hook that hides the dialog may wait only while the user is away and can answer from here."""
            return self._message.is_true("hidden") and not (core.fleet.away and self.has_answers)

        if should_release() or waiting.id in core.fleet.requests:
            return not should_release()
        waiting.send = partial(self._send, writer)
        listening = asyncio.create_task(self._listen(reader))
        stop_listening = core.listen(lambda: self._over.set() if should_release() and not waiting.answered else None)
        self._requests.add(waiting)
        try:
            while not await until(self._over, self._poll_secs()):
                if await self._is_settled():
                    return True
                await self._refresh()
            return self._taken
        finally:
            self._over.set()
            stop_listening()
            self._requests.remove(waiting)
            await give_up(listening)

    async def list_until_settled(self, writer: asyncio.StreamWriter) -> None:
        """Release the hook, and list the request without answers while its dialog is open in the terminal."""
        writer.write(b"\n")
        clock, offered = self._core.home.clock, self._waiting
        deadline = clock.monotonic() + APPEAR_SECS
        report = await self._in_thread(self._report)
        while report and not report.asks and clock.monotonic() < deadline:
            await asyncio.sleep(DIALOG_POLL_SECS)
            report = await self._in_thread(self._report)
        if not (report and report.asks):
            return
        form = offered.form.without_answers()
        request_id = needs.id_of(offered.id, needs.TERMINAL)
        waiting = Waiting(
            request_id, offered.session, self.asker, needs.TERMINAL, self._since, form, _refuse, pid=offered.pid
        )
        self._requests.add(waiting)
        try:
            previous = report
            # A new timestamp with the same kind of dialog means that the session has worked in between.
            while report and report.asks and (report.since == previous.since or report.kind != previous.kind):
                await asyncio.sleep(DIALOG_POLL_SECS)
                previous, report = report, await self._in_thread(self._report)
        finally:
            self._requests.remove(waiting)

    async def _is_settled(self) -> bool:
        return await self._in_thread(self._has_result) if self.asker else False

    def _poll_secs(self) -> float | None:
        return DIALOG_POLL_SECS if self.asker and not self._path else FILE_POLL_SECS if self._path else None

    async def _listen(self, reader: asyncio.StreamReader) -> None:
        with suppress(OSError):
            self._taken = await reader.read(len(hook_to_engine.TAKEN)) == hook_to_engine.TAKEN
        self._over.set()

    async def _send(self, writer: asyncio.StreamWriter, reply: Reply) -> str:
        shown_id = self._waiting.id
        if hook_forms.allows(reply):
            await self._refresh(is_answering=True)
        if self._over.is_set() or await self._is_settled():
            return TOO_LATE
        if self._waiting.id != shown_id:
            raise Refused(FILE_CHANGED.format(id=self._waiting.id))
        writer.write(json.dumps(reply.data).encode() + b"\n")
        if not await until(self._over, CONFIRM_SECS):
            return NOT_KNOWN
        return "" if self._taken else TOO_LATE

    async def _refresh(self, *, is_answering: bool = False) -> None:
        """Show a new diff under a new id if the edited file has changed."""
        if not self._path or (file := await self._in_thread(self._read_file)) == self._file:
            return
        request_id, form = await self._in_thread(partial(self._build, file))
        if is_answering or not self._waiting.answered:
            self._file = file
            self._requests.replace(self._waiting, request_id, form, FILE_CHANGED.format(id=request_id))

    # The methods below block, and run in a thread.

    def _read_file(self) -> file_edits.CurrentFile:
        return file_edits.read(self._core.home.disk, self._path, text(self._event, "cwd"))

    def _build(self, file: file_edits.CurrentFile | None) -> tuple[str, Form]:
        form = hook_forms.form_of(self._session.agent, self._event, self._dialog, file)
        if form is None:
            raise ValueError("the hook's input is no request")
        return needs.id_of(self._hook_pid, self._message.fields, form.options, file), form

    def _has_result(self) -> bool:
        self._files.next_look()
        return claude_subagents.is_settled(self._files, self._event, self._since)

    def _report(self) -> Report | None:
        """Return the session's state, or None once the request's tool call or its agent has ended."""
        home, environ, session = self._core.home, self._core.environ, self._session
        mark = self._message.text("mark")
        has_run = mark.isalnum() and not bell_files.of(home, environ, session.id).has(mark)
        if has_run or home.procs.start_of(session.pid) is None or (self.asker and self._has_result()):
            return None
        return claude_files.report_of(Files(home.disk), session.account or claude.TABLE.folder_in(environ), session.pid)


async def _refuse(_reply: Reply) -> str:
    raise Refused("this request can only be answered in its terminal")
