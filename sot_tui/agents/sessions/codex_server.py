"""An additional client of a Codex server (shared or per-row), which lists its threads and their pending requests.

The socket can run any command, so this client sends only the calls in this module and `codex_turns`: list, read, answer
an open request, queue a notification, and start a turn with the user's prompt. It subscribes to a thread only while
that is blocked, because a thread with a subscriber is never closed.
"""

from __future__ import annotations

import os

from sot_tui.agents import codex
from sot_tui.agents.doors import file_edits, server_forms
from sot_tui.agents.doors.request_form import Form, Reply, listed
from sot_tui.agents.report import BLOCKED, ERROR, IDLE, SERVER, WORKING, Report
from sot_tui.agents.sessions.session import BY_SERVER, Session, at, moment, text
from sot_tui.agents.sessions.websocket import WebSocket
from sot_tui.base.disk import Disk
from sot_tui.base.errors import Refused
from sot_tui.base.light_typing import TYPE_CHECKING, NamedTuple

if TYPE_CHECKING:
    from typing import Any

    from sot_tui.base.clock import Clock

LOOK_SECS, ATTEND_SECS = 1.0, 4.0
"""The total server timeout per scan, for a verb and for the engine, which loses its pending requests on a timeout."""

_STATES = {"idle": IDLE, "active": WORKING, "systemError": ERROR}
_WAITS = {"waitingOnApproval": "permission", "waitingOnUserInput": "question"}


class Asked(NamedTuple):
    """A request from a Codex server that awaits the user's answer."""

    number: int | str
    thread: str
    turn: str
    item: str
    since: float
    form: Form
    session: str
    """The main thread, of which `thread` may be a sub-agent."""
    asker: str


class Server:
    """A persistent connection to a Codex server. Methods raise OSError if it is gone or violates the protocol."""

    def __init__(self, clock: Clock) -> None:
        self._clock, self._line = clock, WebSocket(clock)
        self.socket = self._line.socket
        self.asked: dict[int | str, Asked] = {}
        self._new: dict[int | str, dict[str, Any]] = {}
        self._heard: dict[int | str, str] = {}
        """The thread of each request received so far, to skip the duplicates that a resume sends."""
        self._followed: dict[str, Any] = {}
        self._threads: dict[str, Session] = {}
        self._changed: set[str] = set()
        self._number = 0

    def connect(self, path: str, *, attends: bool = False) -> None:
        """Connect to the server's socket, initialize, and list its loaded threads."""
        self._line.allow(ATTEND_SECS if attends else LOOK_SECS)
        self._line.connect(path)
        self._ask("initialize", clientInfo={"name": "sot-tui", "version": "1"}, capabilities={"experimentalApi": True})
        self._line.send(method="initialized")
        self._changed.update(map(text, listed(at(self._ask("thread/loaded/list"), "data"))))

    def sessions(self, *, attends: bool = False) -> list[Session]:
        """Return the server's current sessions. With `track_requests`, also collect their pending requests."""
        self._catch_up(ATTEND_SECS if attends else LOOK_SECS)
        while self._changed or self._new:
            if not self._changed:
                self._take_up(next(iter(self._new)))
                continue
            thread_id = self._changed.pop()
            thread = at(self._ask("thread/read", threadId=thread_id), "thread")
            previous, current = self._threads.pop(thread_id, None), _session(thread)
            if current is not None and previous is not None:
                since = previous.report.since if previous.report.state == current.report.state else self._clock.now()
                current = current._replace(report=current.report._replace(since=since))
            if current is not None:
                self._threads[thread_id] = current
            if attends:
                self._follow(thread_id, thread)
        return list(self._threads.values())

    def answer(self, request: Asked, reply: Reply) -> bool:
        """Send the reply to a request, and return whether the request was still open."""
        self._catch_up(ATTEND_SECS)
        if self.asked.get(request.number) is not request:
            return False
        # Send free text first. It is held until the answer arrives, so the model reads both together.
        params = {"threadId": request.thread, "expectedTurnId": request.turn, "input": _input(reply.words)}
        if reply.words and self._ask("turn/steer", **params) is None:
            raise Refused("Codex takes no words for this request; choose a number")
        self._line.send(id=request.number, result=reply.data)
        return self.asked.pop(request.number, None) is not None

    def queue(self, thread: str, notice: str) -> bool:
        """Queue a message for a thread, and return whether the server accepted it.

        The message never interrupts a turn, and stays queued after the user presses Esc.
        """
        self._line.allow(ATTEND_SECS)
        message = {"input": _input(notice), "clientUserMessageId": os.urandom(16).hex()}
        return self._ask("thread/queue/add", threadId=thread, **message) is not None

    def has(self, thread: str) -> bool:
        return thread in self._threads

    def _follow(self, name: str, thread: Any) -> None:
        if _waits_for(thread) and name not in self._followed:
            self._followed[name] = thread
            self._ask("thread/resume", threadId=name, excludeTurns=True)  # further fields override settings
        elif not _waits_for(thread) and name in self._followed:
            del self._followed[name]
            self._ask("thread/unsubscribe", threadId=name)
            self._heard = {number: thread_id for number, thread_id in self._heard.items() if thread_id != name}
            self.asked = {number: request for number, request in self.asked.items() if request.thread != name}

    def _take_up(self, number: int | str) -> None:
        """Build the form for a new request.

        An edit request has only an item id, so its changes are fetched from the turn.
        """
        method, params = text(self._new[number], "method"), self._new[number]["params"]
        name, item, changes = text(params, "threadId"), text(params, "itemId"), []
        if method == server_forms.EDIT and name in self._followed:
            page = {"limit": 1, "itemsView": "full"}
            resumed = self._ask("thread/resume", threadId=name, excludeTurns=True, initialTurnsPage=page)
            turns = listed(at(resumed, "initialTurnsPage", "data"))
            items = (
                candidate for turn in turns for candidate in listed(at(turn, "items")) if at(candidate, "id") == item
            )
            changes = list(map(_with_replaced_text, listed(at(next(items, None), "changes"))))
        thread = self._followed.get(name)
        form = server_forms.form_of(method, params, changes, text(thread, "cwd"))
        if self._new.pop(number, None) and form and thread:
            parent = text(thread, "parentThreadId")
            main = next(filter(self.has, (name, parent, text(thread, "sessionId"))), name)
            asker = (text(thread, "agentNickname") or name) if parent else ""
            since = moment(params.get("startedAtMs"), 1000) or self._clock.now()
            self.asked[number] = Asked(number, name, text(params, "turnId"), item, since, form, main, asker)

    def _catch_up(self, seconds: float) -> None:
        self._line.allow(seconds)
        while self._line.has_news():
            self._receive()

    def call(self, method: str, **params: object) -> Any:
        """Send a request and return its result. Raises Refused with the server's message on an error."""
        self._line.allow(ATTEND_SECS)
        reply = self._request(method, params)
        if "error" in reply:
            raise Refused(f"Codex says: {text(reply, 'error', 'message')}")
        return reply.get("result")

    def _ask(self, method: str, **params: object) -> Any:
        return self._request(method, params).get("result")

    def _request(self, method: str, params: dict[str, object]) -> dict[str, Any]:
        self._number += 1
        self._line.send(id=self._number, method=method, params=params)
        while True:
            message = self._receive()
            if "method" not in message and message.get("id") == self._number:
                return message

    def _receive(self) -> dict[str, Any]:
        """Receive the next message, and record any new request, resolved request or changed thread in it."""
        message = self._line.receive()
        method, resolved_id = text(message, "method"), at(message, "params", "requestId")
        thread = text(message, "params", "threadId") or text(message, "params", "thread", "id")
        if thread in self._followed and isinstance(message.get("id"), int | str) and message["id"] not in self._heard:
            self._new[message["id"]], self._heard[message["id"]] = message, thread
        elif method == "serverRequest/resolved" and isinstance(resolved_id, int | str):
            self._new.pop(resolved_id, None)
            self.asked.pop(resolved_id, None)
        elif thread and method.startswith("thread/"):
            self._changed.add(thread)
        return message


def _with_replaced_text(change: Any) -> Any:
    """Add the current text of the file that a change would overwrite, which Codex reports as a new file."""
    path = server_forms.written_path(change)
    if not path:
        return change
    file = file_edits.read(Disk(), path, "")
    return {**change, "replaces": f"(not shown: {file.problem})\n" if file.problem else file.text}


def _input(message: str) -> list[dict[str, str]]:
    return [{"type": "text", "text": message}]


def _waits_for(thread: Any) -> str:
    return next((kind for flag, kind in _WAITS.items() if flag in listed(at(thread, "status", "activeFlags"))), "")


def _session(thread: Any) -> Session | None:
    """Convert a thread to a session. Returns None for closed, sub-agent and ephemeral (title-generating) threads."""
    status, kind = text(thread, "status", "type"), _waits_for(thread)
    if status in {"", "notLoaded"} or at(thread, "ephemeral") or at(thread, "parentThreadId"):
        return None
    report = Report(BLOCKED if kind else _STATES.get(status, ""), "", SERVER, moment(at(thread, "updatedAt")), kind)
    return Session(
        codex.TABLE.key, text(thread, "id"), text(thread, "cwd"), text(thread, "name"), report, door=BY_SERVER
    )
