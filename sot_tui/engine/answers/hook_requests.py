"""Tracks the questions and permission requests that agents send through their hooks.

The hook process waits for the user's answer and passes it to the agent. The dashboard lists the request until the
agent's own dialog closes.

Claude Code shows two kinds of dialog only after the hook has exited: MCP forms, and those of background sub-agents. For
these, the hook is told to exit at once. The request stays listed, but must be answered in the agent's terminal.
"""

import asyncio
import json
from collections import Counter
from collections.abc import Callable
from contextlib import suppress
from functools import partial

from sot_tui.agents import catalog
from sot_tui.agents.adapters.lookup import get_adapter
from sot_tui.agents.channels import file_edits, hook_forms, signal_files
from sot_tui.agents.channels.request_form import PERMISSION, PermissionDialogContext, ReplyToAgentRequest, RequestForm
from sot_tui.agents.sessions.session import CachedFileReader, Session, get_nested_text, parse_timestamp
from sot_tui.base import processes
from sot_tui.base.errors import RefusedError
from sot_tui.client import hook_to_engine
from sot_tui.engine.answers.dialog_labels import DialogLabelReader
from sot_tui.engine.answers.pending import NOT_CONFIRMED, TOO_LATE, PendingRequest, PendingRequests
from sot_tui.engine.executors import GrowingThreadPool, ThreadRunner
from sot_tui.engine.service_supervisor import cancel_and_wait, wait_for_event
from sot_tui.fleet import needs
from sot_tui.fleet.values.requests import HOOK
from sot_tui.hooks import plugin
lazy from sot_tui.agents.report import StatusReport
lazy from sot_tui.engine.core import EngineCore
lazy from sot_tui.engine.sessions.session_watch import SessionWatcher
lazy from sot_tui.engine.terminals.row_manager import RowManager
lazy from sot_tui.hooks.hook_input import HookInput

CONFIRM_SECS = 10.0
"""How long a hook has to confirm that it printed the answer."""
APPEAR_SECS = 10.0
"""How long a dialog may take to appear after its hook was released. Another hook may have answered instead."""
DIALOG_POLL_SECS = 0.25
FILE_POLL_SECS = 2.0
MAX_REQUESTS_PER_AGENT = 32
"""Further requests from the same agent process must be answered in its terminal."""
THREADS = 4

FILE_CHANGED = "the file has changed since that diff was shown, so nothing was approved; the request is now {id}"


class HookRequestHandler:
    """Turns incoming hook messages into pending requests that the user can answer.

    It counts the open requests of each agent process, to limit them and to know which one is on the screen.
    """

    def __init__(
        self,
        core: EngineCore,
        requests: PendingRequests,
        sessions: SessionWatcher,
        rows: Callable[[], RowManager | None],
    ) -> None:
        self._core = core
        self._requests = requests
        self._sessions = sessions
        self._pool = GrowingThreadPool("requests", THREADS)
        self._labels = DialogLabelReader(core.environ, rows, self._pool.run)
        self._open_counts = Counter[int]()

    def close(self) -> None:
        """Shut down the worker threads."""
        self._pool.close()

    async def serve_hook_request(
        self, message: HookInput, pid: int, reader: asyncio.StreamReader, writer: asyncio.StreamWriter
    ) -> None:
        """Show a hook's request on the dashboard until the user answers it or the agent's dialog closes.

        `pid` is the hook process that sent the request.
        """
        definition = catalog.get_agent_definition(message.get_str("agent"))
        agent = definition.key
        event = message.get_object_field("event")
        form = hook_forms.form_from_hook_request(agent, event.fields)
        shows_dialog = definition.is_answered_by_hook
        is_hidden = message.is_field_true("hidden")
        if form is None:
            return
        # A hidden dialog opens only after the hook has exited. A user who is present is left to answer it there.
        if is_hidden and not shows_dialog and not self._core.fleet.is_away:
            return
        session = await self._find_session_that_ran_hook(pid, agent, event.session_id)
        if session is None or self._open_counts[session.pid] >= MAX_REQUESTS_PER_AGENT:
            return
        # A further request of the same agent waits behind the dialog that is already open.
        is_on_screen = not is_hidden and not self._open_counts[session.pid]
        self._open_counts += Counter([session.pid])
        try:
            dialog = PermissionDialogContext()
            if shows_dialog and form.kind == PERMISSION:
                subject = needs.get_request_command_or_file(form.command, form.paths)
                labels = await self._labels.read_option_labels(session, subject) if is_on_screen else ()
                dialog = await self._pool.run(partial(self._build_permission_dialog_context, session, labels))
            request = _HookRequest(self._core, self._requests, self._pool.run, message, session)
            await request.prepare_form_and_pending_request(pid, dialog)
            if is_on_screen and session.row and form.kind == PERMISSION and not request.has_answer_options:
                # A dialog in our own terminal can still be answered by keys.
                await request.show_read_only_until_dialog_closes(writer)
                return
            was_settled = await request.wait_for_answer(reader, writer)
            may_open_later = is_hidden or (request.asker and not is_on_screen)
            if shows_dialog and not was_settled and may_open_later:
                await request.show_read_only_until_dialog_closes(writer)
        finally:
            self._open_counts -= Counter([session.pid])  # subtracting a counter also drops the counts of 0

    def _build_permission_dialog_context(self, session: Session, labels: tuple[str, ...]) -> PermissionDialogContext:
        home = self._core.home
        environ = self._core.environ
        definition = catalog.get_agent_definition(session.agent)
        folder = session.account or definition.default_folder(environ)
        environ = {**environ, definition.folder_variable: folder}
        managed_in, _ = plugin.find_admin_managed_setting(home, definition, environ, definition.managed_rules_only)
        return PermissionDialogContext(labels, folder, bool(managed_in))

    async def _find_session_that_ran_hook(self, pid: int, agent: str, session_id: str) -> Session | None:
        """Return the session with this id if the hook process `pid` descends from that session's agent, else None.

        If there is no match, sessions are scanned once more, because the session may have just started.
        """
        ancestors = await self._pool.run(lambda: set(processes.iter_ancestors(pid)))

        def find_in_known_sessions() -> Session | None:
            for session in self._core.fleet.sessions.values():
                if (session.agent, session.id) == (agent, session_id) and session.pid in ancestors:
                    return session
            return None

        if find_in_known_sessions() is None:
            await self._sessions.rescan_and_wait()
        return find_in_known_sessions()


class _HookRequest:
    """A permission request or question that an agent sent through a hook, and that waits for the user's answer.

    Its id is a hash of what the user is shown, so an answer cannot apply to a request that has since changed.
    """

    _pending: PendingRequest

    def __init__(
        self, core: EngineCore, requests: PendingRequests, in_thread: ThreadRunner, message: HookInput, session: Session
    ) -> None:
        self._core = core
        self._requests = requests
        self._in_thread = in_thread
        self._message = message
        self._event = message.get_object_field("event").fields
        self._session = session
        self._since = min(parse_timestamp(message.fields.get("since")), core.home.clock.now())
        self._path = hook_forms.get_edited_file_path(session.agent, self._event)
        self._file: file_edits.FileSnapshot | None = None
        self._files = CachedFileReader(core.home.disk)
        self._finished = asyncio.Event()
        self._confirmed = False
        self.asker = ""
        """The sub-agent that asks; empty for the session itself."""
        if get_nested_text(self._event, "agent_id"):
            self.asker = get_nested_text(self._event, "agent_type") or "a sub-agent"

    @property
    def has_answer_options(self) -> bool:
        return self._pending.form_to_display.is_answerable

    async def prepare_form_and_pending_request(self, hook_pid: int, dialog: PermissionDialogContext) -> None:
        self._hook_pid = hook_pid
        self._dialog = dialog
        self._file = await self._in_thread(self._read_file_to_edit) if self._path else None
        request_id, form = await self._in_thread(partial(self._build_request_form, self._file))
        session = self._session
        self._pending = PendingRequest(
            request_id,
            session.id,
            self.asker,
            HOOK,
            self._since,
            form,
            _refuse_answer_outside_terminal,
            pid=session.pid,
        )

    async def wait_for_answer(self, reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> bool:
        """Wait for the user's answer and pass it to the hook, for as long as the hook keeps running.

        Returns True if the request is known to be resolved, and False if its dialog may still be open.
        """
        core = self._core
        waiting = self._pending

        def should_let_hook_exit_unanswered() -> bool:
            """Return whether the waiting hook should exit now, so that the agent can show its own dialog.

            Some dialogs stay hidden while the hook runs. Their hook keeps waiting only if the user is in away mode and
            the request has options that can be chosen remotely.
            """
            return self._message.is_field_true("hidden") and not (core.fleet.is_away and self.has_answer_options)

        if should_let_hook_exit_unanswered():
            return False
        if waiting.id in core.fleet.requests:
            return True
        waiting.send = partial(self._send_reply, writer)
        listening = asyncio.create_task(self._wait_for_hook_confirmation(reader))

        def finish_if_hook_should_exit() -> None:
            if should_let_hook_exit_unanswered() and not waiting.answered:
                self._finished.set()

        stop_listening = core.subscribe_to_changes(finish_if_hook_should_exit)
        self._requests.add(waiting)
        try:
            while not await wait_for_event(self._finished, self._poll_interval_secs()):
                if await self._is_subagent_request_resolved():
                    return True
                await self._refresh_diff_if_file_changed()
            return self._confirmed
        finally:
            self._finished.set()
            stop_listening()
            self._requests.remove(waiting)
            await cancel_and_wait(listening)

    async def show_read_only_until_dialog_closes(self, writer: asyncio.StreamWriter) -> None:
        """Let the hook exit, and show the request read-only on the dashboard while the agent's own dialog is open."""
        writer.write(b"\n")  # an empty line means "no answer"
        clock = self._core.home.clock
        offered = self._pending
        deadline = clock.monotonic() + APPEAR_SECS
        report = await self._in_thread(self._read_session_state)
        while report and not report.is_blocked and clock.monotonic() < deadline:
            await asyncio.sleep(DIALOG_POLL_SECS)
            report = await self._in_thread(self._read_session_state)
        if not (report and report.is_blocked):
            return
        form = offered.form.as_read_only()
        request_id = needs.make_attention_item_id(offered.id, needs.TERMINAL)
        waiting = PendingRequest(
            request_id,
            offered.session,
            self.asker,
            needs.TERMINAL,
            self._since,
            form,
            _refuse_answer_outside_terminal,
            pid=offered.pid,
        )
        self._requests.add(waiting)
        try:
            previous = report
            # A new timestamp with the same kind of dialog means that the session has worked in between.
            while (
                report is not None
                and report.is_blocked
                and (report.since == previous.since or report.kind != previous.kind)
            ):
                await asyncio.sleep(DIALOG_POLL_SECS)
                previous = report
                report = await self._in_thread(self._read_session_state)
        finally:
            self._requests.remove(waiting)

    async def _is_subagent_request_resolved(self) -> bool:
        return await self._in_thread(self._has_subagent_tool_call_finished) if self.asker else False

    def _poll_interval_secs(self) -> float | None:
        if self._path:
            return FILE_POLL_SECS
        return DIALOG_POLL_SECS if self.asker else None

    async def _wait_for_hook_confirmation(self, reader: asyncio.StreamReader) -> None:
        with suppress(OSError):
            self._confirmed = await reader.read(len(hook_to_engine.ANSWER_CONFIRMED)) == hook_to_engine.ANSWER_CONFIRMED
        self._finished.set()

    async def _send_reply(self, writer: asyncio.StreamWriter, reply: ReplyToAgentRequest) -> str:
        """Pass an answer to the hook. Return "" once it confirms, or else `TOO_LATE` or `NOT_CONFIRMED`.

        Raises RefusedError if the answer approves a diff that is out of date.
        """
        shown_id = self._pending.id
        # The user approves the diff that they saw, so the file is compared once more.
        if hook_forms.reply_allows_tool(reply):
            await self._refresh_diff_if_file_changed(is_answering=True)
        if self._finished.is_set() or await self._is_subagent_request_resolved():
            return TOO_LATE
        if self._pending.id != shown_id:
            raise RefusedError(FILE_CHANGED.format(id=self._pending.id))
        writer.write(json.dumps(reply.data).encode() + b"\n")
        if not await wait_for_event(self._finished, CONFIRM_SECS):
            return NOT_CONFIRMED
        return "" if self._confirmed else TOO_LATE

    async def _refresh_diff_if_file_changed(self, *, is_answering: bool = False) -> None:
        """If the file that the agent wants to edit has changed, show the updated diff under a new request id."""
        if not self._path:
            return
        file = await self._in_thread(self._read_file_to_edit)
        if file == self._file:
            return
        request_id, form = await self._in_thread(partial(self._build_request_form, file))
        if is_answering or not self._pending.answered:
            self._file = file
            self._requests.replace_request_id_and_form(
                self._pending, request_id, form, FILE_CHANGED.format(id=request_id)
            )

    # The methods below block, and run in a thread.

    def _read_file_to_edit(self) -> file_edits.FileSnapshot:
        return file_edits.read_file_snapshot(self._core.home.disk, self._path, get_nested_text(self._event, "cwd"))

    def _build_request_form(self, file: file_edits.FileSnapshot | None) -> tuple[str, RequestForm]:
        form = hook_forms.form_from_hook_request(self._session.agent, self._event, self._dialog, file)
        if form is None:
            raise ValueError("the hook's input is no request")
        return needs.make_attention_item_id(self._hook_pid, self._message.fields, form.options, file), form

    def _has_subagent_tool_call_finished(self) -> bool:
        self._files.evict_files_unused_in_last_scan()
        return get_adapter(self._session.agent).has_subagent_call_finished(self._files, self._event, self._since)

    def _read_session_state(self) -> StatusReport | None:
        """Return the status that the agent reports for the session.

        Return None once the agent has exited or the tool call that needed permission has ended.
        """
        home = self._core.home
        environ = self._core.environ
        session = self._session
        mark = self._message.get_str("mark")
        signal_file = signal_files.get_signal_file(home, environ, session.id)
        has_run = mark.isalnum() and not signal_file.has_flag_file(mark)
        if has_run or home.procs.read_process_start_time(session.pid) is None:
            return None
        if self.asker and self._has_subagent_tool_call_finished():
            return None
        folder = session.account or catalog.get_agent_definition(session.agent).default_folder(environ)
        return get_adapter(session.agent).read_status(CachedFileReader(home.disk), folder, session.pid)


async def _refuse_answer_outside_terminal(_reply: ReplyToAgentRequest) -> str:
    raise RefusedError("this request can only be answered in its terminal")
