"""A fake ntfy server with the documented cache, streams, `since=`, rate limits and access control, and a fake phone."""

import json
import secrets
import time
from contextlib import closing, contextmanager, suppress
from http.client import HTTPConnection
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from threading import Condition, Thread
from urllib.parse import parse_qsl, urlsplit

from tests.support.polling import until

TOPIC = "pushes-nobody-guesses"
TOKEN = "tk_nobodyguesses"


def request(method, url, body="", headers=None):
    parts = urlsplit(url)
    assert parts.hostname == "127.0.0.1"
    with closing(HTTPConnection(parts.netloc)) as connection:
        connection.request(method, f"{parts.path}?{parts.query}", body.encode(), headers or {})
        response = connection.getresponse()
        return response.status, response.read()


class Phone:
    """A fake ntfy app, which knows only the URL of the push topic."""

    def __init__(self, url):
        self.url = url

    def pushes(self, text=""):
        _, lines = request("GET", f"{self.url}/json?poll=1", headers={"User-Agent": "phone"})
        return [
            event for event in map(json.loads, lines.splitlines()) if "message" in event and text in event["message"]
        ]

    def removed(self):
        """Return the sequence ids of the pushes that were deleted."""
        _, lines = request("GET", f"{self.url}/json?poll=1", headers={"User-Agent": "phone"})
        return [
            event["sequence_id"] for event in map(json.loads, lines.splitlines()) if event["event"] == "message_delete"
        ]

    def wait_for_removal(self, push):
        until(lambda: push["sequence_id"] in self.removed())

    def wait_for_push(self, text, count=1):
        return until(lambda: self.pushes(text)[count - 1 :], self.pushes)[0]

    def tap(self, push, label, **changed):
        assert label in str(button_labels(push)), push["message"]
        button = next(action for action in push["actions"] if label in action["label"]) | changed
        assert request(button["method"], button["url"], button["body"], button.get("headers"))[0] == 200


def button_labels(push):
    return [button["label"] for button in push.get("actions", [])]


class FakeNtfyServer(ThreadingHTTPServer):
    def __init__(self):
        super().__init__(("127.0.0.1", 0), Handler)
        self.url = f"http://127.0.0.1:{self.server_port}/{TOPIC}"
        self.cache = []
        self.since_values = []
        self.refused = []
        self.changed = Condition()
        self.now = time.time
        self.requires_token = False
        self.epoch = 0
        self.max_bytes = 4096
        self.burst = 60.0
        self.daily = 250
        self._at = None

    def hang_up(self):
        with self.changed:
            self.epoch += 1
            self.changed.notify_all()

    def status(self, headers, posts):
        if headers["User-Agent"] == "phone":
            return 200
        if self.requires_token and headers["Authorization"] != f"Bearer {TOKEN}":
            return 403
        now = self.now()
        self.burst = min(60, self.burst + (now - (self._at or now)) / 5)
        self._at = now
        if self.burst < 1 or self.daily < posts:
            self.refused.append(posts)
            return 429
        self.burst = self.burst - 1
        self.daily = self.daily - posts
        return 200

    def start_index(self, since):
        """Return the cache index at which a subscription starts. An unknown id replays the whole cache."""
        if since is None:
            return len(self.cache)
        return next((index for index, event in enumerate(self.cache, 1) if event["id"] == since), 0)


class Handler(BaseHTTPRequestHandler):
    def do_POST(self):
        body = self.rfile.read(int(self.headers["Content-Length"]))
        server = self.server
        actions = json.loads(self.headers.get("Actions", "[]"))
        message = {"id": secrets.token_hex(6), "event": "message", "topic": urlsplit(self.path).path[1:]}
        message |= {"message": body.decode(), "title": self.headers.get("Title", "").encode("latin-1").decode()}
        message["sequence_id"] = self.headers.get("X-Sequence-ID", message["id"])
        with server.changed:
            status = 400 if len(actions) > 3 or len(body) > server.max_bytes else server.status(self.headers, 1)
            if status == 200:
                server.cache.append({**message, "actions": actions, "priority": int(self.headers.get("Priority", 3))})
                server.changed.notify_all()
        with suppress(OSError):
            self.send_response(status)
            self.end_headers()

    def do_DELETE(self):
        server = self.server
        (_, topic, sequence) = urlsplit(self.path).path.split("/")
        with server.changed, suppress(OSError):
            status = server.status(self.headers, 1)
            if status == 200:
                event = {"event": "message_delete", "topic": topic, "sequence_id": sequence}
                server.cache.append({"id": secrets.token_hex(6), **event})
            self.send_response(status)
            self.end_headers()

    def do_GET(self):
        server = self.server
        topic = self.path.split("/")[1]
        query = dict(parse_qsl(urlsplit(self.path).query))
        with server.changed, suppress(OSError):
            status = server.status(self.headers, 0)
            epoch = server.epoch
            polls = "poll" in query
            index = server.start_index(query.get("since", "all" if polls else None))
            self.send_response(status)
            self.end_headers()
            if status == 200 and not polls:
                server.since_values.append(query.get("since"))
                self.wfile.write(b'{"id":"a","event":"open"}\n{"id":"b","event":"keepalive"}\n')
            while status == 200 and epoch == server.epoch:
                new = [event for event in server.cache[index:] if event["topic"] == topic]
                index = len(server.cache)
                self.wfile.write("".join(f"{json.dumps(event)}\n" for event in new).encode())
                if polls:
                    break
                server.changed.wait()

    def log_message(self, *_):
        pass


@contextmanager
def serving():
    with FakeNtfyServer() as server:
        Thread(target=server.serve_forever, args=(0.05,), daemon=True).start()
        try:
            yield server
        finally:
            server.hang_up()
            server.shutdown()
