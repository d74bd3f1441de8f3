"""A program written against the first release's socket and script names still works."""

import base64
import json
import os
import subprocess
from collections import defaultdict
from contextlib import contextmanager

import pytest

from tests.compat.release import DATA, key_paths, run
from tests.support.polling import until

HELLO = {
    "client_id": "old",
    "protocol": 3,
    "app_version": "0.1.0",
    "host": "fixbox",
    "os_user": f"uid:{os.getuid()}",
    "role": "fe",
    "name": "old",
}


@contextmanager
def connection(seen):
    """Yield a function that asks the daemon through the bridge; `seen` collects the keys of all that comes back."""
    with subprocess.Popen(["sotd", "stdio-bridge"], stdin=subprocess.PIPE, stdout=subprocess.PIPE, text=True) as bridge:

        def ask(op, **payload):
            bridge.stdin.write(json.dumps({"v": 1, "id": 1, "kind": "req", "op": op, "payload": payload}) + "\n")
            bridge.stdin.flush()
            while True:
                frame = json.loads(bridge.stdout.readline())
                said = frame["payload"]
                seen[frame["op"] + (f" refused {said['code']}" if "code" in said else "")] |= key_paths(said)
                if frame["kind"] == "res":
                    return said

        yield ask


def test_socket_answers_requests_of_the_first_release_with_all_their_keys(released):
    released.start()
    seen = defaultdict(set)
    work = {"from": "Work-fixbox"}
    with connection(seen) as ask, connection(seen) as other:
        ask("hello", instance="1", **HELLO)
        other("hello", instance="2", comm_home=f"{released.home}/.sot-comm", **HELLO)
        about = ask("version.query")["daemon"]
        assert (about["protocol"], about["lane_proto"]) == (3, 1)
        for op in ("accounts.list", "fe.presence", "tui.window", "tui.fleet"):
            ask(op)
        for to in ("Docs-fixbox", "nobody"):
            ask("comm.file", to=to, text="first", broadcast=False, **work)
        assert "old" in other("agent.send", text="hello", **work)["receivers"]
        ask("agent.join", workspace_id="", handle="Free-fixbox")
        ask("fe.sessions", sessions=[])
        ask("fe.command.send", cmd="open-url", args={"url": "x"})
        made = ask("workspace.create", label="Api", project_root=str(released.project), agent="none")
        row = {"workspace_id": made["workspace_id"]}
        until(lambda: ("Api", "ready") in {(one["label"], one["phase"]) for one in ask("workspace.list")["workspaces"]})
        ask("pty.input", data_b64=base64.b64encode(b"echo is$((6*7))").decode(), enter=True, origin="old", **row)
        until(lambda: "is42" in str(ask("pty.screen", **row)["lines"]))
        ask("workspace.activate", read=True, **row)
        until(lambda: ask("tui.do", command="send", fields={"to": "Docs-fixbox", "text": "second"})["outcome"]["good"])
        ask("tui.do", command="nosuch")
        assert ask("nosuch") == {"error": "unknown op: nosuch"}
        ask("tui.fleet")
        ask("workspace.destroy", **row)
        until(lambda: ask("ping") and {"workspace.changed", "agent.message", "fe.command", "tui.changed"} <= set(seen))
        then = json.loads((DATA / "wire.json").read_text())

        def lost():
            ask("tui.fleet")
            return [op + key for op, keys in then.items() for key in keys if key not in seen[op]]

        until(lambda: not lost(), lost)
    assert [line.split()[-1] for line in run("sot-tui poll", "Docs")[1].splitlines()][-2:] == ["first", "second"]


@pytest.mark.usefixtures("released")
def test_scripts_that_the_release_installed_still_work():
    for line, words in {
        "comm-join.sh": "Joined sot-comm as @Work-fixbox",
        "comm-session-start.sh": "BOOTSTRAP-ARM handle=Work-fixbox identity=ok",
        "comm-context.sh": "NAME=Work-fixbox",
        "comm-send.sh @Docs-fixbox hi": "filed -> @Docs-fixbox",
        "comm-send.sh @nobody hi": "FAILED -> @nobody:",
        "comm-poll.sh": "third, not read by Work",
        "steward session-metadata --harness pi --session-id fix-session-2": "rebuild the index",
    }.items():
        code, said = run(f"~/.sot-comm/bin/{line}")
        assert (code, words in said) == ("FAILED" in words, True), said
