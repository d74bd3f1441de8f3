"""The verbs that ask a daemon, as real processes: what they load, what they say, and a daemon that dies under them."""

import json
import subprocess
import sys
import threading
from collections.abc import Iterator
from pathlib import Path

import pytest

from tests.support.e2e.cli_sandbox import CliSandbox
from tests.support.scripted_daemon import ScriptedDaemon

OK = {"ok": True}
DEAR = frozenset({"socket", "subprocess", "tempfile", "asyncio", "tomllib", "selectors", "logging"})
"""What a message to a socket on this box has no need of."""

pytestmark = pytest.mark.e2e


@pytest.fixture
def hub(joined: CliSandbox) -> Iterator[ScriptedDaemon]:
    with ScriptedDaemon(joined.comm.parent / "hub.sock", {"comm.file": OK, "agent.join": OK}) as found:
        joined.env |= {"SOT_RELAY_ENDPOINT": found.endpoint, "SOT_SEND_TIMEOUT": "60"}
        yield found


def test_concurrent_sends_each_get_their_own_answer(joined: CliSandbox, hub: ScriptedDaemon) -> None:
    hub.hold = threading.Event()
    hub.answers["comm.file"] = lambda said: OK if said["to"].startswith("ok") else {"error": f"no {said['to']}"}
    ways = [f"{kind}{number}" for number in range(6) for kind in ("ok", "bad")]
    started = {to: joined.start("send", f"@{to}", "x") for to in ways}
    hub.hold.set()
    for to, process in started.items():
        out, err = process.communicate(timeout=60)
        filed = to.startswith("ok")
        told = (f"filed -> @{to}\n", "") if filed else ("", f"FAILED -> @{to}: no {to}\n")
        assert (out.decode(), err.decode(), process.returncode) == (*told, 0 if filed else 1)
    assert sorted(said["to"] for _, said in hub.requests) == sorted(ways)


def test_body_from_a_pipe_arrives_as_text(joined: CliSandbox, hub: ScriptedDaemon) -> None:
    assert joined.run("send", "@far", "--file", "-", body=b"a\xc3\xbcb\r\n\tc\n") == (0, b"filed -> @far\n", b"")
    assert hub.requests[0][1]["text"] == "aüb\r\n\tc\n"


def test_reply_of_the_daemon_cannot_control_a_terminal(joined: CliSandbox, hub: ScriptedDaemon) -> None:
    hub.answers["comm.file"] = {"error": "no \x1b[2J\u202e box"}
    code, seen = joined.run_on_terminal("send", "@far", "x")
    assert code == 1
    assert b"\x1b" not in seen
    assert "\u202e" not in seen.decode()


def test_send_fails_with_an_unknown_outcome_if_the_daemon_dies_before_answering(
    joined: CliSandbox, hub: ScriptedDaemon
) -> None:
    hub.reply_byte_limit = 0
    why = f"FAILED -> @far: the daemon did not answer at {hub.endpoint}\n"
    assert joined.run("send", "@far", "x") == (1, b"", why.encode())


def test_send_killed_while_waiting_leaves_nothing_behind(joined: CliSandbox, hub: ScriptedDaemon) -> None:
    hub.hold = threading.Event()
    asked = threading.Event()

    def answer(said: object) -> object:
        del said
        asked.set()
        return OK

    hub.answers["comm.file"] = answer
    before = sorted(path.name for path in joined.comm.rglob("*"))
    process = joined.start("send", "@far", "x")
    assert asked.wait(60)
    process.kill()
    process.communicate(timeout=60)
    assert sorted(path.name for path in joined.comm.rglob("*")) == before


@pytest.mark.parametrize("words", [["send", "@far", "x"], ["join", "--name", "other"]])
def test_verb_that_asks_a_local_socket_loads_no_heavy_modules(
    joined: CliSandbox, hub: ScriptedDaemon, words: list[str]
) -> None:
    joined.run("context")  # the first command in a new home loads the migrations
    code = "import sys; sys.path.insert(0, sys.argv.pop(1)); from sot_tui.cli import main; sys.exit(main())"
    ran = subprocess.run(
        [sys.executable, "-I", "-X", "importtime", "-c", code, str(Path(__file__).parents[3]), *words],
        capture_output=True,
        text=True,
        check=False,
        cwd=joined.work,
        env={**joined.env, "SOT_SOCKET": str(hub.path)},
    )
    assert ran.returncode == 0, ran.stderr
    assert hub.requests
    names = [line.rpartition("|")[2].strip() for line in ran.stderr.splitlines() if line.startswith("import time:")]
    assert not DEAR & set(names[names.index("sot_tui") :])


def test_join_command_is_refused_if_a_daemons_row_holds_the_name(joined: CliSandbox, hub: ScriptedDaemon) -> None:
    joined.env["SOT_SOCKET"] = str(hub.path)
    hub.answers["agent.join"] = {"error": "x", "code": "held_by_row", "held_by_row": "ws-5"}
    for words in (["join", "--name", "held"], ["join"]):
        joined.env["SOT_COMM_NAME"] = "held" if words == ["join"] else ""
        code, out, err = joined.run(*words)
        assert (code, out) == (1, b"")
        assert err.decode() == (
            "comm-join.sh: REFUSING to join: @held is held by a row (row ws-5); a session outside any row cannot join "
            "as it\n"
        )
    assert "held" not in json.loads((joined.comm / "registry.json").read_text())["agents"]
