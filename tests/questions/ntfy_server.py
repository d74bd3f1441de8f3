"""A server that behaves as ntfy documents it: a cache, streams, `since=`, limits and access; and a phone beside it."""

import json
import secrets
import time
from contextlib import closing, contextmanager, suppress
from http.client import HTTPConnection
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from threading import Condition, Thread
from urllib.parse import parse_qsl, urlsplit

from tests.machine import until

TOPIC, TOKEN = "pushes-nobody-guesses", "tk_nobodyguesses"


def request(method, url, body="", headers=None):
    parts = urlsplit(url)
    assert parts.hostname == "127.0.0.1"
    with closing(HTTPConnection(parts.netloc)) as connection:
        connection.request(method, f"{parts.path}?{parts.query}", body.encode(), headers or {})
        answer = connection.getresponse()
        return answer.status, answer.read()


class Phone:
    """The app: it knows the push topic, and nothing else."""

    def __init__(self, url):
        self.url = url

    def pushes(self, words=""):
        _, lines = request("GET", f"{self.url}/json?poll=1", headers={"User-Agent": "phone"})
        return [one for one in map(json.loads, lines.splitlines()) if "message" in one and words in one["message"]]

    def removed(self):
        """Return the sequence ids of the pushes that were taken back."""
        _, lines = request("GET", f"{self.url}/json?poll=1", headers={"User-Agent": "phone"})
        return [one["sequence_id"] for one in map(json.loads, lines.splitlines()) if one["event"] == "message_delete"]

    def loses(self, push):
        until(lambda: push["sequence_id"] in self.removed())

    def gets(self, words, count=1):
        return until(lambda: self.pushes(words)[count - 1 :], self.pushes)[0]

    def tap(self, push, label, **changed):
        assert label in str(labels(push)), push["message"]
        button = next(one for one in push["actions"] if label in one["label"]) | changed
        assert request(button["method"], button["url"], button["body"], button.get("headers"))[0] == 200


def labels(push):
    return [one["label"] for one in push.get("actions", [])]


class Server(ThreadingHTTPServer):
    def __init__(self):
        super().__init__(("127.0.0.1", 0), Handler)
        self.url = f"http://127.0.0.1:{self.server_port}/{TOPIC}"
        self.cache, self.sinces, self.refused, self.news = [], [], [], Condition()
        self.now, self.closed, self.epoch = time.time, False, 0
        self.most_bytes = 4096
        self.burst, self.daily, self._at = 60.0, 250, None

    def hang_up(self):
        with self.news:
            self.epoch += 1
            self.news.notify_all()

    def status(self, headers, posts):
        if headers["User-Agent"] == "phone":
            return 200
        if self.closed and headers["Authorization"] != f"Bearer {TOKEN}":
            return 403
        now = self.now()
        self.burst, self._at = min(60, self.burst + (now - (self._at or now)) / 5), now
        if self.burst < 1 or self.daily < posts:
            self.refused.append(posts)
            return 429
        self.burst, self.daily = self.burst - 1, self.daily - posts
        return 200

    def place(self, since):
        """Return where in the cache a subscriber begins; an id that is not there means all of it."""
        if since is None:
            return len(self.cache)
        return next((at for at, one in enumerate(self.cache, 1) if one["id"] == since), 0)


class Handler(BaseHTTPRequestHandler):
    def do_POST(self):
        body, server = self.rfile.read(int(self.headers["Content-Length"])), self.server
        actions = json.loads(self.headers.get("Actions", "[]"))
        said = {"id": secrets.token_hex(6), "event": "message", "topic": urlsplit(self.path).path[1:]}
        said |= {"message": body.decode(), "title": self.headers.get("Title", "").encode("latin-1").decode()}
        said["sequence_id"] = self.headers.get("X-Sequence-ID", said["id"])
        with server.news:
            status = 400 if len(actions) > 3 or len(body) > server.most_bytes else server.status(self.headers, 1)
            if status == 200:
                server.cache.append({**said, "actions": actions, "priority": int(self.headers.get("Priority", 3))})
                server.news.notify_all()
        with suppress(OSError):
            self.send_response(status)
            self.end_headers()

    def do_DELETE(self):
        server, (_, topic, sequence) = self.server, urlsplit(self.path).path.split("/")
        with server.news, suppress(OSError):
            if (status := server.status(self.headers, 1)) == 200:
                event = {"event": "message_delete", "topic": topic, "sequence_id": sequence}
                server.cache.append({"id": secrets.token_hex(6), **event})
            self.send_response(status)
            self.end_headers()

    def do_GET(self):
        server, topic, query = self.server, self.path.split("/")[1], dict(parse_qsl(urlsplit(self.path).query))
        with server.news, suppress(OSError):
            status, epoch, polls = server.status(self.headers, 0), server.epoch, "poll" in query
            at = server.place(query.get("since", "all" if polls else None))
            self.send_response(status)
            self.end_headers()
            if status == 200 and not polls:
                server.sinces.append(query.get("since"))
                self.wfile.write(b'{"id":"a","event":"open"}\n{"id":"b","event":"keepalive"}\n')
            while status == 200 and epoch == server.epoch:
                new, at = [one for one in server.cache[at:] if one["topic"] == topic], len(server.cache)
                self.wfile.write("".join(f"{json.dumps(one)}\n" for one in new).encode())
                if polls:
                    break
                server.news.wait()

    def log_message(self, *_):
        pass


@contextmanager
def serving():
    with Server() as server:
        Thread(target=server.serve_forever, args=(0.05,), daemon=True).start()
        try:
            yield server
        finally:
            server.hang_up()
            server.shutdown()
