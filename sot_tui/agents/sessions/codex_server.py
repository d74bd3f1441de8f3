"""A second client of a Codex server, the shared one or a row's: it tells which threads it has, and what they ask.

That socket can run any command. So this client says only what stands in this file and in `codex_turns`: it lists
and reads, answers a request that is open, queues a notice, and starts a turn with the user's prompt. It follows a
thread only while that waits, for a thread with a follower is never closed.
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
"""Seconds that one look waits for the server in all: a verb's, and the engine's, which would lose its requests."""

_STATES = {"idle": IDLE, "active": WORKING, "systemError": ERROR}
_WAITS = {"waitingOnApproval": "permission", "waitingOnUserInput": "question"}


class Asked(NamedTuple):
    """A request that a server waits for."""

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
    """A connection that stands between looks. Each step raises OSError when the server is gone or makes no sense."""

    def __init__(self, clock: Clock) -> None:
        self._clock, self._line = clock, WebSocket(clock)
        self.socket = self._line.socket
        self.asked: dict[int | str, Asked] = {}
        self._new: dict[int | str, dict[str, Any]] = {}
        self._heard: dict[int | str, str] = {}
        """The thread of each request that has come: a resume sends the open ones again."""
        self._followed: dict[str, Any] = {}
        self._threads: dict[str, Session] = {}
        self._changed: set[str] = set()
        self._number = 0

    def connect(self, path: str, *, attends: bool = False) -> None:
        """Become a client of the server at a path."""
        self._line.allow(ATTEND_SECS if attends else LOOK_SECS)
        self._line.connect(path)
        self._ask("initialize", clientInfo={"name": "sot-tui", "version": "1"}, capabilities={"experimentalApi": True})
        self._line.send(method="initialized")
        self._changed.update(map(text, listed(at(self._ask("thread/loaded/list"), "data"))))

    def sessions(self, *, attends: bool = False) -> list[Session]:
        """Return its sessions as they are now; who `attends` also learns what they ask."""
        self._catch_up(ATTEND_SECS if attends else LOOK_SECS)
        while self._changed or self._new:
            if not self._changed:
                self._take_up(next(iter(self._new)))
                continue
            name = self._changed.pop()
            thread = at(self._ask("thread/read", threadId=name), "thread")
            was, now = self._threads.pop(name, None), _session(thread)
            if now is not None and was is not None:
                since = was.report.since if was.report.state == now.report.state else self._clock.now()
                now = now._replace(report=now.report._replace(since=since))
            if now is not None:
                self._threads[name] = now
            if attends:
                self._follow(name, thread)
        return list(self._threads.values())

    def answer(self, asked: Asked, reply: Reply) -> bool:
        """Answer a request; tell whether it was still open."""
        self._catch_up(ATTEND_SECS)
        if self.asked.get(asked.number) is not asked:
            return False
        # Words go first: they wait for the answer, and so the model reads both at once.
        words = {"threadId": asked.thread, "expectedTurnId": asked.turn, "input": _input(reply.words)}
        if reply.words and self._ask("turn/steer", **words) is None:
            raise Refused("Codex takes no words for this request; choose a number")
        self._line.send(id=asked.number, result=reply.data)
        return self.asked.pop(asked.number, None) is not None

    def queue(self, thread: str, notice: str) -> bool:
        """Queue a notice: it cuts into no turn, and after an Esc it waits. Tell whether it was taken."""
        self._line.allow(ATTEND_SECS)
        message = {"input": _input(notice), "clientUserMessageId": os.urandom(16).hex()}
        return self._ask("thread/queue/add", threadId=thread, **message) is not None

    def has(self, thread: str) -> bool:
        """Tell whether a session is one of its own."""
        return thread in self._threads

    def _follow(self, name: str, thread: Any) -> None:
        if _waits_for(thread) and name not in self._followed:
            self._followed[name] = thread
            self._ask("thread/resume", threadId=name, excludeTurns=True)  # further fields override settings
        elif not _waits_for(thread) and name in self._followed:
            del self._followed[name]
            self._ask("thread/unsubscribe", threadId=name)
            self._heard = {number: its for number, its in self._heard.items() if its != name}
            self.asked = {number: one for number, one in self.asked.items() if one.thread != name}

    def _take_up(self, number: int | str) -> None:
        """Make a form of a request. That for an edit names only its item; the changes stand in the running turn."""
        method, params = text(self._new[number], "method"), self._new[number]["params"]
        name, item, changes = text(params, "threadId"), text(params, "itemId"), []
        if method == server_forms.EDIT and name in self._followed:
            page = {"limit": 1, "itemsView": "full"}
            again = self._ask("thread/resume", threadId=name, excludeTurns=True, initialTurnsPage=page)
            turns = listed(at(again, "initialTurnsPage", "data"))
            items = (one for turn in turns for one in listed(at(turn, "items")) if at(one, "id") == item)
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
        """Return the result of a request; raises Refused with the server's words for an error."""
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
            said = self._receive()
            if "method" not in said and said.get("id") == self._number:
                return said

    def _receive(self) -> dict[str, Any]:
        """Return the next message, having noted what it says has changed."""
        said = self._line.receive()
        method, settled = text(said, "method"), at(said, "params", "requestId")
        thread = text(said, "params", "threadId") or text(said, "params", "thread", "id")
        if thread in self._followed and isinstance(said.get("id"), int | str) and said["id"] not in self._heard:
            self._new[said["id"]], self._heard[said["id"]] = said, thread
        elif method == "serverRequest/resolved" and isinstance(settled, int | str):
            self._new.pop(settled, None)
            self.asked.pop(settled, None)
        elif thread and method.startswith("thread/"):
            self._changed.add(thread)
        return said


def _with_replaced_text(change: Any) -> Any:
    """Add the text of the file that a change would overwrite: Codex reports that as a new file."""
    path = server_forms.written_path(change)
    if not path:
        return change
    file = file_edits.read(Disk(), path, "")
    return {**change, "replaces": f"(not shown: {file.problem})\n" if file.problem else file.text}


def _input(words: str) -> list[dict[str, str]]:
    return [{"type": "text", "text": words}]


def _waits_for(thread: Any) -> str:
    return next((kind for flag, kind in _WAITS.items() if flag in listed(at(thread, "status", "activeFlags"))), "")


def _session(thread: Any) -> Session | None:
    """Return a thread as a session; None for one that is closed, a sub-agent's, or only there to find a name."""
    status, kind = text(thread, "status", "type"), _waits_for(thread)
    if status in {"", "notLoaded"} or at(thread, "ephemeral") or at(thread, "parentThreadId"):
        return None
    report = Report(BLOCKED if kind else _STATES.get(status, ""), "", SERVER, moment(at(thread, "updatedAt")), kind)
    return Session(
        codex.TABLE.key, text(thread, "id"), text(thread, "cwd"), text(thread, "name"), report, door=BY_SERVER
    )
