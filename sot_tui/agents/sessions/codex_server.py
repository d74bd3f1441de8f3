"""Connects to a Codex server as an extra client, to list its threads and their pending requests.

A server is either shared by all Codex sessions or private to one terminal. Any client can make it run arbitrary
commands, so sot-tui limits itself to the calls in this module. They list and read threads and their commands, answer
an open request, queue a notice or add it to a running turn, start a turn with the user's prompt, and stop one.

This client subscribes to a thread only while the thread waits for the user, because Codex never closes a thread that
has a subscriber.
"""

import os
import re
from collections.abc import Sequence
from typing import Any

from sot_tui.agents import codex
from sot_tui.agents.adapters.server import ServerRequest, ServerTurn, parse_slash_command
from sot_tui.agents.channels import file_edits, server_forms
from sot_tui.agents.channels.request_form import ReplyToAgentRequest, list_or_empty
from sot_tui.agents.report import BLOCKED, ERROR, IDLE, PARTS_LIMIT, SERVER, WORKING, BackgroundTask, StatusReport
from sot_tui.agents.sessions import codex_files
from sot_tui.agents.sessions.session import (
    BY_SERVER,
    Session,
    get_nested_text,
    get_nested_value,
    parse_pid,
    parse_timestamp,
)
from sot_tui.agents.sessions.websocket import WebSocket
from sot_tui.agents.transcripts.summaries import wording
from sot_tui.base import processes
from sot_tui.base.disk import Disk
from sot_tui.base.errors import RefusedError
lazy from sot_tui.base.clock import Clock

VERB_TIMEOUT_SECS = 1.0
ENGINE_TIMEOUT_SECS = 4.0
"""The total server timeout per scan, for a verb and for the engine, which loses its pending requests on a timeout."""

_SEARCHED_TURNS = 10
_TURN_START_SECS = 10.0
"""How long the server may take to notice that a turn has begun. It usually needs a tenth of a second."""
_COMMANDS_SECS = 10.0
"""How often a thread's left-over servers are listed again. A command's end is announced only to subscribers."""
_REPORTED_METHODS = frozenset({"initialize", "thread/loaded/list", "thread/read", "thread/resume", "thread/queue/add"})
_CLOSED_THREAD = r"thread not (?:loaded|found)|no rollout found"
_OPENING_METHODS = frozenset({"thread/started", "thread/goal/cleared", "thread/goal/updated"})
"""What every client hears when one opens a thread. A thread that is open already is announced only by its goal."""
_STATES = {"idle": IDLE, "active": WORKING, "systemError": ERROR}
_WAITS = {"waitingOnApproval": "permission", "waitingOnUserInput": "question"}


class CodexClient:
    """A persistent connection to a Codex server. It implements `AgentServer`.

    The client caches a `Session` for each open thread, and reads a thread again only after a notification has named it.
    Notifications arrive during any call, so receiving one only notes the work, and `list_sessions` does it.
    """

    def __init__(self, clock: Clock) -> None:
        self._clock = clock
        self._websocket = WebSocket(clock)
        self.socket = self._websocket.socket
        self.requests: dict[int | str, ServerRequest] = {}
        """The requests that wait for the user, by JSON-RPC id."""
        self._new_requests: dict[int | str, dict[str, Any]] = {}
        """The requests that have been received but not yet turned into forms."""
        self._seen_requests: dict[int | str, str] = {}
        """The thread of each request received so far, to skip the duplicates that a resume sends."""
        self._subscribed: dict[str, Any] = {}
        """The server's description of each thread that this client has subscribed to, by thread id."""
        self._threads: dict[str, Session] = {}
        self._changed: set[str] = set()
        """The ids of the threads that must be read again."""
        self.opened_at: dict[str, float] = {}
        """When another client was last heard to start or resume each thread."""
        self._last_id = 0
        self._commands_due = 0.0
        self._running_commands: dict[str, list[BackgroundTask]] = {}
        self.errors: dict[tuple[str, object], str] = {}
        """The server's errors that no caller was told of, by method and thread, until that call succeeds."""

    def connect(self, path: str, *, track_requests: bool = False) -> None:
        """Connect to the server's socket, initialize, and list its loaded threads."""
        self._websocket.set_deadline(ENGINE_TIMEOUT_SECS if track_requests else VERB_TIMEOUT_SECS)
        self._websocket.connect(path)
        self._call_method_noting_error(
            "initialize", clientInfo={"name": "sot-tui", "version": "1"}, capabilities={"experimentalApi": True}
        )
        self._websocket.send(method="initialized")
        loaded = self._call_method_noting_error("thread/loaded/list")
        self._changed.update(map(get_nested_text, list_or_empty(get_nested_value(loaded, "data"))))

    def list_sessions(self, *, track_requests: bool = False) -> list[Session]:
        """Return the server's sessions, and collect their requests. With `track_requests`, it may take longer."""
        self._receive_all_pending_messages(ENGINE_TIMEOUT_SECS if track_requests else VERB_TIMEOUT_SECS)
        if self._clock.monotonic() >= self._commands_due:
            self._commands_due = self._clock.monotonic() + _COMMANDS_SECS
            self._changed.update(thread_id for thread_id, session in self._threads.items() if session.report.parts)
        # Any other command is listed at each scan, since its task needs the user for as long as it runs.
        for thread_id, session in self._threads.items():
            if any(not part.port for part in session.report.parts):
                self._changed.add(thread_id)
        # Each call below also receives notifications, which can add more work.
        while self._changed or self._new_requests:
            if not self._changed:
                self._build_form_for_server_request(next(iter(self._new_requests)))
                continue
            thread_id = self._changed.pop()
            thread = get_nested_value(self._call_method_noting_error("thread/read", threadId=thread_id), "thread")
            previous = self._threads.pop(thread_id, None)
            current = _thread_to_session(thread)
            if current is not None and previous is not None:
                since = previous.report.since if previous.report.state == current.report.state else self._clock.now()
                current = current.replace(report=current.report.replace(since=since))
            if current is not None:
                parts = self._fetch_commands(thread_id) if current.report.state == IDLE else ()
                self._threads[thread_id] = current.replace(report=current.report.replace(parts=parts))
            self._update_thread_subscription(thread_id, thread)
        return list(self._threads.values())

    def describe_running_commands(self, thread_id: str) -> str:
        """Describe the commands that run for a thread, newest first. Returns "" if there is none, or no answer."""
        earlier = self._running_commands.pop(thread_id, [])
        self._websocket.set_deadline(VERB_TIMEOUT_SECS)
        commands = [command for command in self._fetch_commands(thread_id) if not command.port]
        # The server lists them in no order, so those that it has not listed before count as the newest.
        commands.sort(key=lambda command: earlier.index(command) if command in earlier else -1)
        if not commands:
            return ""
        self._running_commands[thread_id] = commands
        return wording.to_one_line(f"Running {', '.join(command.summary for command in commands)}")

    def answer_request(self, request: ServerRequest, reply: ReplyToAgentRequest) -> bool:
        self._receive_all_pending_messages(ENGINE_TIMEOUT_SECS)
        # The user may have answered the request in the terminal meanwhile.
        if self.requests.get(request.number) is not request:
            return False
        # Send free text first. It is held until the answer arrives, so the model reads both together.
        params = {"threadId": request.thread, "expectedTurnId": request.turn, "input": _build_text_input(reply.words)}
        if reply.words and self._call_method_noting_error("turn/steer", **params) is None:
            raise RefusedError("Codex takes no words for this request; choose a number")
        self._websocket.send(id=request.number, result=reply.data)
        return self.requests.pop(request.number, None) is not None

    def queue_message(self, thread_id: str, notice: str) -> bool:
        self._websocket.set_deadline(ENGINE_TIMEOUT_SECS)
        message = {"input": _build_text_input(notice), "clientUserMessageId": os.urandom(16).hex()}
        return self._call_method_noting_error("thread/queue/add", threadId=thread_id, **message) is not None

    def find_running_turn(self, session: Session) -> str | None:
        self._websocket.set_deadline(ENGINE_TIMEOUT_SECS)
        thread = get_nested_value(self._call_method_noting_error("thread/read", threadId=session.id), "thread")
        return codex_files.read_last_ordinary_turn_id(session.transcript) if _is_thread_active(thread) else None

    def add_notice_to_turn(self, thread_id: str, notice: str) -> bool:
        self._websocket.set_deadline(ENGINE_TIMEOUT_SECS)
        # `turn/steer` would discard the reply or tool call that is being written, and count as the user's message.
        # This is the form in which Codex passes on a hook's text.
        item = {"type": "message", "role": "developer", "content": [{"type": "input_text", "text": notice}]}
        return self._call_method_noting_error("thread/inject_items", threadId=thread_id, items=[item]) is not None

    def has_thread(self, thread_id: str) -> bool:
        return thread_id in self._threads

    def fetch_latest_turns(self, thread_id: str) -> list[ServerTurn] | None:
        thread = get_nested_value(self.call_method("thread/read", threadId=thread_id), "thread")
        if _is_thread_active(thread):
            return None
        turns = self._fetch_turns(thread)
        # A turn may have started between the two calls.
        return None if _is_latest_turn_running(turns) else turns

    def start_turn_if_idle(self, thread_id: str, text: str, message_id: str, images: Sequence[str] = ()) -> bool:
        """Send a prompt or a slash command, and return True. If a turn is running, send nothing and return False.

        The three supported slash commands each become their own server call. Any other raises RefusedError.
        """
        if _is_thread_active(get_nested_value(self.call_method("thread/read", threadId=thread_id), "thread")):
            return False
        match parse_slash_command(text):
            case None:
                content = [{"type": "localImage", "path": path} for path in images] + _build_text_input(text)
                self.call_method(
                    "turn/start", threadId=thread_id, input=content, clientUserMessageId=message_id, turnTrigger="user"
                )
            case ("compact", ""):
                self.call_method("thread/compact/start", threadId=thread_id)
            case ("rename", name) if name:
                self.call_method("thread/name/set", threadId=thread_id, name=name)
            case ("review", instructions):
                target = (
                    {"type": "custom", "instructions": instructions} if instructions else {"type": "uncommittedChanges"}
                )
                self.call_method("review/start", threadId=thread_id, target=target)
            case (name, _):
                raise RefusedError(f"Codex takes /{name} only in its own terminal")
        return True

    def send_user_message(self, thread_id: str, text: str) -> None:
        # The server adds the message to a running turn, so this cannot miss a turn that has just begun or ended.
        self.call_method("turn/start", threadId=thread_id, input=_build_text_input(text), turnTrigger="user")

    def interrupt_turn(self, thread_id: str) -> bool:
        turns = self._fetch_turns(get_nested_value(self.call_method("thread/read", threadId=thread_id), "thread"))
        if not turns or turns[0].status != "inProgress":
            return False
        self.call_method("turn/interrupt", threadId=thread_id, turnId=turns[0].id)
        return True

    def stop_background_commands(self, thread_id: str) -> None:
        self.call_method("thread/backgroundTerminals/clean", threadId=thread_id)

    def was_message_delivered(self, thread_id: str, message_id: str) -> bool | None:
        """Return whether the message started a recent turn. None if not yet known, as a turn is running."""
        thread = get_nested_value(self.call_method("thread/read", threadId=thread_id), "thread")
        turns = self._fetch_turns(thread)
        if any(turn.message_id == message_id for turn in turns):
            return True
        # A turn that has just begun does not list its prompt yet.
        return None if _is_thread_active(thread) or _is_latest_turn_running(turns) else False

    def _fetch_commands(self, thread_id: str) -> tuple[BackgroundTask, ...]:
        """List a thread's running commands, which may have outlived their turn.

        They get no start time, so that they do not count as recent work: Codex starts no turn when one ends.
        """
        page = self._call_method_noting_error("thread/backgroundTerminals/list", threadId=thread_id)
        parts = []
        for item in list_or_empty(get_nested_value(page, "data"))[:PARTS_LIMIT]:
            command = wording.to_one_line(get_nested_text(item, "command"), wording.TITLE_CHARS)
            pid = parse_pid(str(get_nested_value(item, "osPid")))
            port = processes.find_port_of_family(pid) if pid else 0
            parts.append(
                BackgroundTask(
                    id=get_nested_text(item, "processId"),
                    state=WORKING,
                    summary=command,
                    since=0.0,
                    command=True,
                    port=port,
                )
            )
        return tuple(parts)

    def _fetch_turns(self, thread: Any) -> list[ServerTurn]:
        try:
            page = self.call_method(
                "thread/turns/list", threadId=get_nested_text(thread, "id"), limit=_SEARCHED_TURNS, itemsView="summary"
            )
        except RefusedError:
            if get_nested_text(thread, "preview"):
                raise
            return []  # an empty thread has no log to list
        now = self._clock.now()
        return [_parse_turn(turn, now) for turn in list_or_empty(get_nested_value(page, "data"))]

    def _update_thread_subscription(self, thread_id: str, thread: Any) -> None:
        """Subscribe to a thread while it waits for the user. Afterwards, unsubscribe and forget its requests."""
        if _get_blocking_request_kind(thread) and thread_id not in self._subscribed:
            self._subscribed[thread_id] = thread
            # Resuming subscribes us. Any further field would override the thread's settings.
            self._call_method_noting_error("thread/resume", threadId=thread_id, excludeTurns=True)
            self._changed.add(thread_id)  # its requests follow that reply, and are received with the next one
        elif not _get_blocking_request_kind(thread) and thread_id in self._subscribed:
            del self._subscribed[thread_id]
            self._call_method_noting_error("thread/unsubscribe", threadId=thread_id)
            self._seen_requests = {number: owner for number, owner in self._seen_requests.items() if owner != thread_id}
            self.requests = {
                number: request for number, request in self.requests.items() if request.thread != thread_id
            }

    def _build_form_for_server_request(self, number: int | str) -> None:
        """Build the form with which the user can answer a new request from the server.

        An edit request has only an item id, so its changes are fetched from the turn.
        """
        method = get_nested_text(self._new_requests[number], "method")
        params = self._new_requests[number]["params"]
        thread_id = get_nested_text(params, "threadId")
        item_id = get_nested_text(params, "itemId")
        changes = []
        if method == server_forms.EDIT and thread_id in self._subscribed:
            page = {"limit": 1, "itemsView": "full"}
            resumed = self._call_method_noting_error(
                "thread/resume", threadId=thread_id, excludeTurns=True, initialTurnsPage=page
            )
            turns = list_or_empty(get_nested_value(resumed, "initialTurnsPage", "data"))
            items = (
                candidate
                for turn in turns
                for candidate in list_or_empty(get_nested_value(turn, "items"))
                if get_nested_value(candidate, "id") == item_id
            )
            changes = list(
                map(_add_current_file_text_to_change, list_or_empty(get_nested_value(next(items, None), "changes")))
            )
        thread = self._subscribed.get(thread_id)
        form = server_forms.form_from_codex_request(method, params, changes, get_nested_text(thread, "cwd"))
        # The request is gone if it was resolved while its changes were being fetched.
        if self._new_requests.pop(number, None) and form and thread:
            parent = get_nested_text(thread, "parentThreadId")
            # A sub-agent's thread is not listed as a session, so its request is shown under the thread above it.
            candidates = (thread_id, parent, get_nested_text(thread, "sessionId"))
            main = next((candidate for candidate in candidates if self.has_thread(candidate)), thread_id)
            # As in Codex's dialog, a sub-agent that has a path, such as `/root/tests`, is named by that.
            path = get_nested_text(thread, "source", "subAgent", "thread_spawn", "agent_path")
            asker = (path or get_nested_text(thread, "agentNickname") or thread_id) if parent else ""
            since = parse_timestamp(params.get("startedAtMs"), 1000) or self._clock.now()
            self.requests[number] = ServerRequest(
                number=number,
                thread=thread_id,
                turn=get_nested_text(params, "turnId"),
                item=item_id,
                since=since,
                form=form,
                session=main,
                asker=asker,
            )

    def _receive_all_pending_messages(self, seconds: float) -> None:
        self._websocket.set_deadline(seconds)
        while self._websocket.is_readable():
            self._receive_message()

    def call_method(self, method: str, **params: object) -> Any:
        """Send a request and return its result. Raises RefusedError with the server's message on an error."""
        self._websocket.set_deadline(ENGINE_TIMEOUT_SECS)
        reply = self._send_request_and_wait(method, params)
        if "error" in reply:
            raise RefusedError(f"Codex says: {get_nested_text(reply, 'error', 'message')}")
        return reply.get("result")

    def _call_method_noting_error(self, method: str, **params: object) -> Any:
        """Send a request and return its result, or None on an error. Errors worth showing are kept in `errors`."""
        reply = self._send_request_and_wait(method, params)
        call = (method, params.get("threadId"))
        message = get_nested_text(reply, "error", "message")
        self.errors.pop(call, None)
        if "error" in reply and method in _REPORTED_METHODS and not re.search(_CLOSED_THREAD, message):
            self.errors[call] = f"Codex's server refused {method}: {message or 'it gave no reason'}"
        return reply.get("result")

    def _send_request_and_wait(self, method: str, params: dict[str, object]) -> dict[str, Any]:
        self._last_id += 1
        self._websocket.send(id=self._last_id, method=method, params=params)
        while True:
            message = self._receive_message()
            if "method" not in message and message.get("id") == self._last_id:
                return message

    def _receive_message(self) -> dict[str, Any]:
        """Receive and return the Codex server's next message.

        The client's lists of open requests and changed threads are updated from it.
        """
        message = self._websocket.receive()
        method = get_nested_text(message, "method")
        resolved_id = get_nested_value(message, "params", "requestId")
        thread_id = get_nested_text(message, "params", "threadId") or get_nested_text(message, "params", "thread", "id")
        if (
            thread_id in self._subscribed
            and isinstance(message.get("id"), int | str)
            and message["id"] not in self._seen_requests
        ):
            self._new_requests[message["id"]] = message
            self._seen_requests[message["id"]] = thread_id
        elif method == "serverRequest/resolved" and isinstance(resolved_id, int | str):
            self._new_requests.pop(resolved_id, None)
            self.requests.pop(resolved_id, None)
        elif thread_id and method.startswith("thread/"):
            if method == "thread/closed":
                self.errors = {call: error for call, error in self.errors.items() if call[1] != thread_id}
                self.opened_at.pop(thread_id, None)
                self._running_commands.pop(thread_id, None)
            elif method in _OPENING_METHODS and self._is_opened_by_other_client(method, thread_id):
                self.opened_at[thread_id] = self._clock.now()
            self._changed.add(thread_id)
        return message

    def _is_opened_by_other_client(self, method: str, thread_id: str) -> bool:
        """Rule out this client's own resume, and a goal that the model has changed in a turn."""
        session = self._threads.get(thread_id)
        is_working = session is not None and session.report.state == WORKING
        is_own_goal = is_working and method == "thread/goal/updated"
        return thread_id not in self._subscribed and not is_own_goal


def _add_current_file_text_to_change(change: Any) -> Any:
    """Add to a proposed file change the current text of the file that it would overwrite.

    Codex reports an overwrite as a new file, so the old text would not be shown otherwise.
    """
    path = server_forms.get_created_or_overwritten_path(change)
    if not path:
        return change
    file = file_edits.read_file_snapshot(Disk(), path, "")
    return {**change, "replaces": f"(not shown: {file.problem})\n" if file.problem else file.text}


def _build_text_input(message: str) -> list[dict[str, str]]:
    return [{"type": "text", "text": message}]


def _get_blocking_request_kind(thread: Any) -> str:
    flags = list_or_empty(get_nested_value(thread, "status", "activeFlags"))
    return next((kind for flag, kind in _WAITS.items() if flag in flags), "")


def _thread_to_session(thread: Any) -> Session | None:
    """Convert a thread to a session. Returns None for closed, sub-agent and ephemeral (title-generating) threads."""
    status = get_nested_text(thread, "status", "type")
    kind = _get_blocking_request_kind(thread)
    if (
        status in {"", "notLoaded"}
        or get_nested_value(thread, "ephemeral")
        or get_nested_value(thread, "parentThreadId")
    ):
        return None
    report = StatusReport(
        state=BLOCKED if kind else _STATES.get(status, ""),
        source=SERVER,
        since=parse_timestamp(get_nested_value(thread, "updatedAt")),
        kind=kind,
    )
    name = get_nested_text(thread, "name")
    return Session(
        agent=codex.TABLE.key,
        id=get_nested_text(thread, "id"),
        folder=get_nested_text(thread, "cwd"),
        name="" if wording.is_about_mail_notice(name) else name,
        report=report,
        channel=BY_SERVER,
    )


def _is_thread_active(thread: Any) -> bool:
    return get_nested_text(thread, "status", "type") == "active"


def _is_latest_turn_running(turns: Sequence[ServerTurn]) -> bool:
    return bool(turns) and turns[0].status in {"starting", "inProgress"}


def _parse_turn_status(turn: Any, now: float) -> str:
    """Return the status that the server gives a turn, or `starting` if the server has not noticed the turn yet.

    The server calls every unfinished turn of an idle thread `interrupted`, and a thread becomes active a moment after
    its turn has begun. A turn that the user stopped has an end time. One that was killed has none, but it grows old.
    """
    status = get_nested_text(turn, "status")
    has_ended = bool(parse_timestamp(get_nested_value(turn, "completedAt")))
    is_new = abs(now - parse_timestamp(get_nested_value(turn, "startedAt"))) < _TURN_START_SECS
    return "starting" if status == "interrupted" and is_new and not has_ended else status


def _parse_turn(turn: Any, now: float) -> ServerTurn:
    items = list_or_empty(get_nested_value(turn, "items"))
    message = next((item for item in items if get_nested_value(item, "type") == "userMessage"), None)
    replies = [item for item in items if get_nested_value(item, "type") == "agentMessage"]
    answer = str(get_nested_value(replies[-1], "text")) if replies else ""
    texts = (get_nested_text(part, "text") for part in list_or_empty(get_nested_value(message, "content")))
    prompt = next(filter(None, texts), "")  # images come first
    return ServerTurn(
        get_nested_text(turn, "id"),
        _parse_turn_status(turn, now),
        prompt,
        get_nested_text(message, "clientId"),
        answer,
    )
