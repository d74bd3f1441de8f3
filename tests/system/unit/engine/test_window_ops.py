"""Our own ops: reading the fleet, change notifications, and the user's commands (docs/reference/socket.md)."""

import asyncio
import json
import os
import subprocess
import sys
from collections.abc import AsyncIterator
from pathlib import Path
from typing import Any

import pytest

from sot_tui.base import json_values
from sot_tui.base.process_proof import SystemProcessInfo
from sot_tui.comm.home import CommHome
from sot_tui.engine.client import (
    COMMANDS,
    ClearStaleRegistryLock,
    CommandOutcome,
    CreateTempFileForEditor,
    InboxMessage,
    LockRecoveryResult,
    LockRecoveryStatus,
    MailSearchPosition,
    MarkTurnSeen,
    MessageKind,
    MessagePage,
    PauseRegistryWrites,
    ReadInbox,
    ReadMessage,
    SavedDraft,
    SaveDraft,
    SearchMail,
    SendBroadcast,
    SendMessage,
)
from sot_tui.engine.service import Engine
from sot_tui.fleet import as_json
from sot_tui.fleet.values.engine import EngineRole
from sot_tui.fleet.values.registry import RegistryEntry
from sot_tui.identity import ancestry
from tests.support.control_client import DEADLINE_S, ControlClient, hello, request, request_like_script
from tests.support.in_process_daemon import InProcessDaemon, daemon
from tests.support.mailbox import mail_home
from tests.support.screens.real_engine import hold_lock, kill

LETTER = InboxMessage(
    3, MessageKind.DIRECTED, "a", "h", "r", "hi", "2026-01-01T00:00:00Z", read=False, inbox="h", mark="1-2"
)


@pytest.fixture
def home(comm_home: Path) -> CommHome:
    found = mail_home(comm_home)
    (comm_home / "registry.json").write_text('{"protocol_version":1,"agents":{}}')
    return found


@pytest.fixture
async def one(home: CommHome) -> AsyncIterator[InProcessDaemon]:
    # The test itself may run below an agent; who is a person is tested by processes of its own.
    async with daemon(home, why_not_user=lambda _home, _pid: "") as found:
        yield found


async def do(one: InProcessDaemon, command: str, **fields: object) -> Any:
    return await request_like_script(one.path, "tui.do", {"command": command, "fields": fields})


# -- the fleet --------------------------------------------------------------------------------------------------------


async def test_fleet_matches_list_json_and_has_its_revision(one: InProcessDaemon) -> None:
    agents = {"web": RegistryEntry("web", host="atlas")}
    one.engine.fleet = one.engine.fleet.replace(registry_entries=agents, revision=41)
    said = await request_like_script(one.path, "tui.fleet", {})
    assert said["revision"] == 41
    expected = as_json.serialize_fleet(one.engine.fleet, one.engine.now())
    assert {**said, "at": ""} == {"revision": 41, **expected, "at": ""}
    assert said["registry_lock"]["age_s"] is None, "a lock that was not looked at has no age"
    assert said["agents"][0]["handle"] == "web"


async def test_frequent_changes_give_one_notice_until_the_fleet_is_fetched_again(
    one: InProcessDaemon,
) -> None:
    async with ControlClient(one.path) as looks, ControlClient(one.path) as other:
        await looks.send_hello(role="fe")
        await other.send_hello()
        one.engine.change()
        for _ in range(2):
            await looks.ask("tui.fleet", {})
            for _ in range(50):
                one.engine.change()
            assert await looks.event("tui.changed") == {}
            assert await looks.ask("ping", {}) == {"ok": True}
        assert sum(b"tui.changed" in line for line in looks.lines) == 2
        assert looks.lines[2] == b'{"v":1,"id":0,"kind":"evt","op":"tui.changed","payload":{}}\n'
        assert await other.ask("ping", {}) == {"ok": True}
        assert len(other.lines) == 2


async def test_change_during_a_fleet_request_is_announced_after_the_answer(
    one: InProcessDaemon,
) -> None:
    one.engine.on_next_now = one.engine.change
    async with ControlClient(one.path) as looks:
        await looks.send_hello()
        assert (await looks.ask("tui.fleet", {}))["revision"] == 0
        assert await looks.event("tui.changed") == {}
    assert [b"tui.changed" in line for line in looks.lines] == [False, False, True]


# -- commands ---------------------------------------------------------------------------------------------------------


async def test_users_command_is_run_and_its_outcome_is_the_answer(one: InProcessDaemon) -> None:
    one.engine.outcome = CommandOutcome(succeeded=True, message="filed -> @h")
    assert await do(one, "send", to="h", text="hi") == {
        "ok": True,
        "outcome": {"good": True, "sentence": "filed -> @h"},
    }
    one.engine.outcome = LockRecoveryResult(LockRecoveryStatus.ANOTHER, "it is free")
    said = await do(one, "recover", record="a:b:c:d:1:2")
    assert said["outcome"] == {"what": "another", "sentence": "it is free"}
    one.engine.outcome = MessagePage("h", (LETTER,), total=3)
    said = await do(one, "open_mail", handle="h", newest=10)
    assert said["outcome"]["letters"][0]["kind"] == "directed"
    assert one.engine.commands == [SendMessage("h", "hi"), ClearStaleRegistryLock("a:b:c:d:1:2"), ReadInbox("h", 10)]


@pytest.mark.parametrize(
    ("command", "fields", "words"),
    [
        ("send", {"to": "h"}, "Object missing required field `text`"),
        ("send", {"to": "h", "text": "x", "more": 1}, "unknown field 'more'"),
        ("send_prompt", {"to": "h", "text": "x", "when": {"more": 1}}, "unknown field 'more'"),
        ("send", {"to": 1, "text": "x"}, "Expected `str`, got `int` - at `$.to`"),
        ("send", [], "Object missing required field `to`"),
        ("send", [1], "Expected `object`, got `array`"),
        ("set_aside", {"handle": "h", "aside": 1}, "Expected `bool`, got `int` - at `$.aside`"),
        ("listed", {"batch": True}, "Expected `int`, got `bool` - at `$.batch`"),
        ("broadcast", {"text": "x", "only": "h"}, "Expected `array`, got `str` - at `$.only`"),
        ("read_letter", {"letter": {"line": 1}}, "Object missing required field `kind` - at `$.letter`"),
        ("read_letter", {"letter": {"line": 1, "kind": "NONE"}}, "Invalid enum value 'NONE' - at `$.letter.kind`"),
    ],
)
async def test_invalid_command_is_refused_and_nothing_is_done(
    one: InProcessDaemon, command: str, fields: object, words: str
) -> None:
    said = await request_like_script(one.path, "tui.do", {"command": command, "fields": fields})
    assert said == {"error": f"{command}: {words}", "code": "bad_command"}
    assert not one.engine.commands


async def test_unknown_command_is_refused(one: InProcessDaemon) -> None:
    for name in ("Send", "command", "", "__init__"):
        said = await do(one, name)
        assert said == {"error": f"there is no command {name!r}", "code": "unknown_command"}
    assert (await request_like_script(one.path, "tui.do", {}))["code"] == "handler_error"


def test_each_listed_command_can_be_named_and_read_back() -> None:
    assert {"send", "clear_done", "open_mail", "recover", "keep_draft", "read_events"} <= COMMANDS.keys()
    for command in (
        SendMessage("h", "hi"),
        MarkTurnSeen("h"),
        ReadInbox("h", poll=True),
        ReadMessage(LETTER),
        SearchMail(("a",), position=MailSearchPosition(("h", "i"), None, 1, 2)),
        SendBroadcast("x", ("a", "b")),
        SaveDraft(SavedDraft("s", "h", "text", left=("a",))),
        CreateTempFileForEditor("x", LETTER),
        CreateTempFileForEditor("x"),
    ):
        kind = COMMANDS[command.spec.name]
        said = json.loads(json.dumps(json_values.encode_value(command)))
        assert json_values.decode_value(kind, said) == command


async def test_engine_resumes_its_writes_once_the_window_that_paused_them_is_gone(one: InProcessDaemon) -> None:
    """A recover dialog lets them rest; a window that dies with one open must not stop them for good."""
    one.engine.outcome = CommandOutcome(succeeded=True)
    async with ControlClient(one.path) as window:
        await window.send_hello(role="fe")
        for rest in (True, True, False):
            await window.ask("tui.do", {"command": "rest_writes", "fields": {"rest": rest}})
        rests = [PauseRegistryWrites(paused=True), PauseRegistryWrites(paused=True), PauseRegistryWrites(paused=False)]
        assert one.engine.commands == rests
        window.writer.transport.abort()
        async with asyncio.timeout(DEADLINE_S):
            while len(one.engine.commands) == len(rests):  # noqa: ASYNC110  (nobody tells)
                await asyncio.sleep(0.005)
        assert one.engine.commands == [*rests, PauseRegistryWrites(paused=False)]


# -- who is a person --------------------------------------------------------------------------------------------------

ASK = """\
import socket, sys
one = socket.socket(socket.AF_UNIX); one.connect(sys.argv[1]); one.sendall(sys.argv[2].encode())
for line in one.makefile("rb"):
    if b'"op":"tui.do"' in line:
        print(line.decode(), end="")
        break
"""


def asking(path: str, above: str) -> dict[str, Any]:
    """Ask from a process of its own, below a program of this name, or as one; return the answer's payload."""
    said = (hello() + request("tui.do", {"command": "send", "fields": {"to": "h", "text": "x"}})).decode()
    words = [sys.executable, "-I", "-c", ASK, path, said]
    if above:
        # A program of that name that waits for the one that asks.
        run = "import subprocess, sys; sys.exit(subprocess.run(sys.argv[1:]).returncode)"
        # With its folder: an interpreter that is called by a bare name looks for its own library beside the real one.
        words = [os.path.join(os.path.dirname(sys.executable), above), "-I", "-c", run, *words]
    ran = subprocess.run(words, executable=sys.executable, capture_output=True, text=True, check=False, timeout=60)
    assert not ran.stderr
    found: dict[str, Any] = json.loads(ran.stdout)["payload"]
    return found


def above_us(home: CommHome) -> str:
    """Return what keeps this very test from passing for a person, if anything does."""
    return ancestry.explain_why_process_is_not_user(home, os.getpid())


@pytest.mark.slow
async def test_command_from_under_an_agent_or_a_capsule_is_refused_and_the_user_is_served(home: CommHome) -> None:
    """SUB-06, SUB-07: launchers do not count as agents, and a caller with unreadable ancestors is refused."""
    async with daemon(home) as one:
        one.engine.outcome = CommandOutcome(succeeded=True)
        folder = os.path.dirname(sys.executable)
        for above, why in (
            ("claude", "it runs below claude, an agent"),
            ("codex", "it runs below codex, an agent"),
            (f"{folder}/sot-capsule", "it runs in a terminal that sot-tui started"),
        ):
            said = await asyncio.to_thread(asking, one.path, above)
            assert said["code"] == "not_a_person"
            assert said["error"].startswith("send is not done for process ")
            assert said["error"].endswith(f": {why}; only a person's own process may ask for it")
        assert not one.engine.commands
        if not above_us(home):
            assert await asyncio.to_thread(asking, one.path, "") == {
                "ok": True,
                "outcome": {"good": True, "sentence": ""},
            }
            assert one.engine.commands == [SendMessage("h", "x")]


def test_process_that_is_an_agent_or_unreadable_is_not_the_user(home: CommHome) -> None:
    pipes = {"stdin": subprocess.PIPE, "stdout": subprocess.PIPE}
    words = ["codex", "-c", "print('up', flush=True); input()"]
    with subprocess.Popen(words, executable=sys.executable, **pipes) as agent:  # type: ignore[call-overload]  # two pipes
        try:
            assert agent.stdout.readline() == b"up\n"
            assert ancestry.explain_why_process_is_not_user(home, agent.pid) == "it runs below codex, an agent"
        finally:
            agent.kill()
    assert ancestry.explain_why_process_is_not_user(home, agent.pid) == "its ancestors cannot be read in full"


class Blank(SystemProcessInfo):
    """A system on which this process is just becoming another program."""

    def read_process_arguments(self, pid):
        return [] if pid == os.getpid() else super().read_process_arguments(pid)


def test_process_without_a_command_line_is_not_the_user(comm_home: Path) -> None:
    blank = CommHome(str(comm_home), procs=Blank())
    why = ancestry.explain_why_process_is_not_user(blank, os.getpid())
    assert why == ancestry.explain_why_process_is_not_user(CommHome(str(comm_home)), os.getpid()) or why.startswith(
        "its ancestors cannot"
    )
    assert why


# -- the engine behind it ---------------------------------------------------------------------------------------------


async def test_hosting_engine_serves_its_fleet_and_announces_changes(home: CommHome) -> None:
    environ = {**os.environ, "SOT_SELF_HOST": "box"}
    async with Engine(home, environ, tick_s=0.1) as engine:
        async with asyncio.timeout(DEADLINE_S):
            await engine.serving.wait()
        assert engine.server is not None
        async with ControlClient(engine.server.config.path) as caller:
            await caller.send_hello(host="box")
            async with asyncio.timeout(DEADLINE_S):
                while True:
                    said = await caller.ask("tui.fleet", {})
                    # The join's result and the scan that lists the new entry arrive in either order.
                    if said["operator"] and "operator-box" in [agent["handle"] for agent in said["agents"]]:
                        break
                    await caller.event("tui.changed")
            assert said["revision"] <= engine.fleet.revision
            assert (said["home"], said["host"], said["operator"]) == (home.path, "box", "operator-box")
            assert engine.fleet.role is EngineRole.HOST
        path = engine.server.config.path
    assert not os.path.exists(path)


async def test_engine_without_a_window_serves_and_has_no_operator(home: CommHome) -> None:
    environ = {**os.environ, "SOT_SELF_HOST": "box"}
    async with Engine(home, environ, window=False, tick_s=0.05) as engine:
        async with asyncio.timeout(DEADLINE_S):
            await engine.serving.wait()
        assert engine.server is not None
        said = await request_like_script(engine.server.config.path, "version.query", {}, host="box")
        assert said["daemon"]["program"] == "sot-tui"
        assert engine.fleet.operator == "operator-box"
    assert json.loads(Path(home.registry_path).read_text())["agents"] == {}


async def test_row_request_that_waits_for_the_registry_lock_delays_no_other_request(
    home: CommHome, comm_home: Path
) -> None:
    """Lock order: the row's lock, then the registry's; what waits there delays nothing else."""
    done = {"host": "box", "done": True, "state": "done", "last_seen": "2026-01-01T00:00:00Z"}
    Path(home.registry_path).write_text(json.dumps({"protocol_version": 1, "agents": {"docs": done}}))
    environ = {**os.environ, "SOT_SELF_HOST": "box", "SHELL": "/bin/sh"}
    async with Engine(home, environ, window=False) as engine:
        async with asyncio.timeout(DEADLINE_S):
            await engine.serving.wait()
        assert engine.server is not None
        path = engine.server.config.path
        rows = []
        for name in ("docs", "web"):
            (comm_home.parent / name).mkdir()
            wanted = {"label": name, "project_root": str(comm_home.parent / name), "agent_name": name}
            made = await request_like_script(path, "workspace.create", wanted, host="box")
            rows.append(made["workspace_id"])
        holder = hold_lock(home)
        try:
            async with ControlClient(path) as caller:
                await caller.send_hello(host="box")
                caller.send(request("workspace.activate", {"workspace_id": "docs", "read": True}, 2))
                for row, handle in zip(rows, ("a", "b"), strict=True):
                    assert await caller.ask("agent.join", {"workspace_id": row, "handle": handle}) == {"ok": True}
                assert not any(b"workspace.activate" in line for line in caller.lines)
                assert (await caller.frame("workspace.activate"))["payload"] == {"workspace_id": rows[0]}
        finally:
            kill(holder)
            os.unlink(
                home.registry_lock_path
            )  # its holder is of another machine than this test's, and would be waited for
        for row in rows:
            assert "error" not in await request_like_script(
                path, "workspace.destroy", {"workspace_id": row}, host="box"
            )
