"""What the control socket's requests refuse: agents that act as the user, repeats, and oversized input."""

import asyncio
import base64
import os
import socket
from pathlib import Path
from types import SimpleNamespace

import pytest

from sot_tui.agents.report import BLOCKED, REPORT, StatusReport
from sot_tui.base import json_values, paths, peers, processes
from sot_tui.client import rpc
from sot_tui.engine import event_log
from sot_tui.engine.client import CommandOutcome, EventTopic, SendPrompt
from sot_tui.engine.control_socket.ops import command_receipts, terminal_relay, window_ops
from sot_tui.engine.control_socket.ops.admission import ClientHello, ClientRole
from sot_tui.engine.control_socket.ops.request import OpContext, OpRequest
from sot_tui.engine.control_socket.ops.table import build_op_table
from sot_tui.engine.mail.filer import InboxDeliverySuccess
from sot_tui.fleet.reading import fleet_deltas
from sot_tui.fleet.values.engine import ServiceFailure
from sot_tui.fleet.values.fleet import Fleet
from sot_tui.fleet.values.registry import RegistryEntry
from sot_tui.fleet.values.terminals import RowSnapshot
from sot_tui.identity import ancestry, user_check
from sot_tui.spawn import start_defaults
from tests.support.control_client import ControlClient, request_like_script
from tests.support.fake_row_supervisor import FakeRowSupervisor
from tests.support.in_process_daemon import FakeEngine, daemon
from tests.support.mailbox import mail_home
from tests.support.screens.scenes import permission_dialog, terminal

pytestmark = pytest.mark.guard


USER = 1 << 30
AGENT = (1 << 30) + 1
CUSTOM_AGENT = (1 << 30) + 2
"""Pids that no process has. Only the strict check recognizes the custom agent."""
REFUSED = "not_a_person"
MESSAGE = {"command": "send", "fields": {"to": "api", "text": "hello"}}
PROMPT = {"command": "send_prompt", "fields": {"to": "api", "text": "go on"}}


def why_not_user(_home, pid):
    return "it runs below claude" if pid == AGENT else ""


def make_peer(pid, host="atlas", *, remote=False):
    hello = ClientHello("test", 3, ClientRole.CLI, host, remote=remote)
    return SimpleNamespace(pid=pid, hello=hello, window=False, parts={}, write_pauses=0, terminals={})


class Ops:
    """The real request handlers, with in-memory terminals. `effects` records mail and notices."""

    def __init__(self, home):
        self.home = home
        self.rows = FakeRowSupervisor()
        self.engine = FakeEngine(home)
        self.effects = []
        self.engine.fleet = Fleet(host="atlas", operator="boss")
        self.engine.outcome = CommandOutcome(succeeded=True)
        roster = SimpleNamespace(
            latest_event_number=0, list_clients=list, broadcast_event=lambda op, _: self.effects.append(op)
        )
        parts = (self.rows, self, self.engine, asyncio.to_thread, roster)
        self.context = OpContext(
            home, os.environ, "atlas", "1", *parts, 0, why_not_user, "", self.effects.append, print
        )

    async def deliver_message(self, message):
        self.effects.append(message)
        return InboxDeliverySuccess()

    async def ask(self, caller, op, **payload):
        peer = make_peer(caller) if isinstance(caller, int) else caller
        return (await build_op_table()[op](self.context, OpRequest(op, payload, peer))).payload


@pytest.fixture
def ops(comm_home, monkeypatch):
    monkeypatch.setattr(ancestry, "explain_why_process_is_not_user", why_not_user)
    monkeypatch.setattr(user_check, "explain_why_caller_is_not_user", lambda _h, _e, pid: "an agent" * (pid != USER))
    monkeypatch.setattr(processes, "find_row_id_of_process", lambda _: "")
    home = mail_home(comm_home)
    for handle in ("boss", "operator-nas"):
        Path(home.session_identity_files_folder, f"operator-{handle}.txt").write_text(f"{handle}\n")
    return Ops(home)


@pytest.mark.parametrize("name", ["boss", "operator-nas", " Boss (you)"])
@pytest.mark.parametrize(
    ("op", "field", "payload"),
    [
        ("comm.file", "from", {"to": "api", "text": "approved"}),
        ("agent.send", "from", {"text": "approved"}),
        ("agent.join", "handle", {"workspace_id": "ws-api-1"}),
        ("workspace.create", "agent_name", {"label": "web", "project_root": "/"}),
    ],
)
async def test_agents_request_under_the_users_address_is_refused(ops, op, field, payload, name):
    row = ops.rows.add("api")
    assert (await ops.ask(AGENT, op, **payload, **{field: name}))["code"] == REFUSED
    assert (ops.effects, ops.rows.list_rows()) == ([], (row,))
    assert "error" not in await ops.ask(USER, op, **payload, **{field: "boss"})


async def test_windows_show_the_escapes_in_a_notice_as_symbols(ops):
    await ops.ask(AGENT, "agent.send", **{"from": "a\x1b", "text": "b\x1b"})
    assert ops.effects[-1] == "@a␛: b␛"
    assert window_ops.identify_command_sender(make_peer(USER, "a\x1b", remote=True)).machine == "a␛"


@pytest.mark.parametrize("caller", [AGENT, make_peer(USER, "nas")])
async def test_agent_not_started_by_the_local_user_gets_no_prompt_and_sets_no_default(ops, caller):
    request = {"label": "web", "project_root": "/", "agent": "claude"}
    assert (await ops.ask(caller, "workspace.create", **request, arguments=["delete it"]))["code"] == "bad_arguments"
    assert "workspace_id" in await ops.ask(caller, "workspace.create", **request, arguments=["--model=opus"])
    assert not start_defaults.read_start_defaults(ops.home, os.environ, "/").agent
    assert "workspace_id" in await ops.ask(USER, "workspace.create", **request, arguments=["delete it"])


@pytest.mark.parametrize(
    ("agent", "seen", "is_typed"),
    [
        ("none", {}, True),
        ("claude", {}, False),
        ("none", {"foreground_agent": "claude"}, False),
        ("none", {"report": StatusReport(BLOCKED, "", REPORT)}, False),
        ("none", {"screen_report": StatusReport(BLOCKED)}, False),
    ],
)
async def test_agent_may_type_only_into_a_plain_shell(ops, agent, seen, is_typed):
    row = ops.rows.add("api", agent=agent)
    ops.engine.fleet = Fleet(rows={row.id: RowSnapshot(row.id, "api", "api", "/", "none", "ready", **seen)})
    await ops.ask(AGENT, "pty.input", workspace_id=row.id, data_b64=base64.b64encode(b"1").decode())
    assert bool(ops.rows.typed) == is_typed


@pytest.mark.parametrize(
    ("caller", "op", "payload"),
    [
        (AGENT, "tui.do", MESSAGE),
        (0, "tui.do", MESSAGE),
        (CUSTOM_AGENT, "tui.do", PROMPT),
        (AGENT, "tui.fate", {"once": "1", "age": 0}),
        (CUSTOM_AGENT, "tui.terminal", {"row": "api", "channel": 1}),
    ],
)
async def test_request_runs_nothing_unless_its_sender_is_known_to_be_the_user(ops, caller, op, payload):
    assert (await ops.ask(caller, op, **payload))["code"] == REFUSED
    assert not ops.engine.commands
    assert "error" not in await ops.ask(USER, op, **payload)


async def test_link_opened_by_an_agent_gets_no_mail_of_other_machines(ops):
    async with daemon(ops.home, why_not_user=lambda *_: "it runs below claude") as served:
        assert (await request_like_script(served.path, "hello", {}, role="link"))["code"] == REFUSED


async def test_real_sender_counts_if_a_command_names_another_process(ops):
    await ops.ask(USER, "tui.do", command="list_folders", fields={"prefix": "", "asker": 1})
    assert ops.engine.commands[0].caller_pid == USER


async def test_command_that_is_repeated_or_declared_not_run_does_not_run(ops):
    assert (await ops.ask(USER, "tui.fate", once="late", age=0))["fate"] == "not_run"
    codes = [(await ops.ask(USER, "tui.do", **MESSAGE, once=once)).get("code") for once in ("1", "1", "late")]
    assert codes == [None, "repeated_command", "repeated_command"]
    assert len(ops.engine.commands) == 1


async def test_outcome_is_unknown_if_the_receipt_may_have_been_forgotten(monkeypatch):
    monkeypatch.setattr(command_receipts, "RECEIPTS_LIMIT", 1)
    receipts = command_receipts.RemoteCommandResultCache()
    receipts.reserve_command_id("1", 10)
    receipts.reserve_command_id("2", 20)
    assert (await receipts.get_result_or_cancel_command("1", 9, 30)).fate == "unknown"


async def test_window_cannot_resume_writes_that_another_window_paused(ops):
    assert (await ops.ask(USER, "tui.do", command="rest_writes", fields={"rest": False}))["ok"]
    assert not ops.engine.commands


async def test_no_session_is_called_answerable_if_phone_answers_do_not_work(ops, monkeypatch):
    monkeypatch.setattr(window_ops.switch, "read_phone_answer_settings", lambda *_: True)
    monkeypatch.setattr(window_ops.unhooked_needs, "list_sessions_answerable_by_phone", lambda _: ["s"])
    assert (await ops.ask(USER, "tui.person"))["pushes"] == ["s"]
    ops.engine.fleet = ops.engine.fleet.replace(service_failures=(ServiceFailure("answers", "no route", 0),))
    assert (await ops.ask(USER, "tui.person"))["pushes"] == []


async def test_terminal_is_not_relayed_if_its_id_is_a_path_or_its_channel_is_taken(ops):
    async def open_viewer(_row):
        return SimpleNamespace(close=lambda: asyncio.sleep(0))

    ops.engine.open_viewer = open_viewer
    folder = paths.row_folder(os.environ, "api")
    paths.make_folder(ops.home.disk, folder)
    with socket.socket(socket.AF_UNIX) as capsule:
        capsule.bind(paths.capsule_socket_path(folder))
        capsule.listen()
        peer = make_peer(USER)
        peer.terminals[1] = "another terminal"
        assert (await ops.ask(peer, "tui.terminal", row="api", channel=1))["code"] == "too_many_terminals"
        assert "reason" in await ops.ask(peer, "tui.terminal", row="api/../api", channel=1)
    assert peer.terminals == {1: "another terminal"}


async def test_relayed_input_does_not_pile_up_if_the_terminal_stops_reading():
    written = []
    transport = SimpleNamespace(get_write_buffer_size=lambda: 1 << 30)
    writer = SimpleNamespace(transport=transport, is_closing=bool, write=written.append, close=written.clear)
    terminal_relay.TerminalRelay(None, 1, None, writer).forward_input("x")
    assert not written


def test_change_whose_order_leaves_out_an_agent_is_refused():
    with pytest.raises(json_values.JsonDecodingError):
        fleet_deltas.apply_fleet_delta(
            Fleet(registry_entries={"a": RegistryEntry("a"), "b": RegistryEntry("b")}), {"agents": {"order": ["a"]}}
        )


async def test_agent_may_not_type_into_a_shell_that_shows_a_dialog_not_yet_listed(ops):
    async def read_screen(_row):
        return await terminal(permission_dialog("make")).fetch_screen_snapshot()

    row = ops.rows.add("api", agent="none")
    ops.rows.read_screen = read_screen
    ops.engine.fleet = Fleet(rows={row.id: RowSnapshot(row.id, "api", "api", "/", "none", "ready")})
    assert (await ops.ask(AGENT, "pty.input", workspace_id=row.id, data_b64="MQ=="))["code"] == REFUSED


async def test_nothing_is_sent_or_relayed_to_another_accounts_socket(ops, monkeypatch):
    paths.make_folder(ops.home.disk, folder := paths.row_folder(os.environ, "api"))
    with socket.socket(socket.AF_UNIX) as capsule:
        capsule.bind(path := paths.capsule_socket_path(folder))
        capsule.listen()
        monkeypatch.setattr(peers, "get_peer_uid", lambda _: os.geteuid() + 1)
        assert rpc.connect_unix_socket(ops.home.clock, path, ops.home.clock.monotonic() + 600).other_user
        assert "reason" in await ops.ask(USER, "tui.terminal", row="api", channel=1)


async def test_session_of_an_earlier_daemon_and_an_odd_host_in_a_hello_are_not_trusted(ops):
    async with daemon(ops.home, why_not_user=why_not_user) as served, ControlClient(served.path) as client:
        welcome = await client.send_hello(role="link", host="a\x1b", session_id="earlier")
        assert welcome["payload"]["snapshot_pending"]
        assert served.log == [("the box a␛ is linked", True)]


def test_log_names_who_sent_a_prompt():
    origin = window_ops.identify_command_sender(make_peer(USER))
    outcome = CommandOutcome(succeeded=True, message="sent")
    (line,) = event_log.describe_command_result(SendPrompt("api", "go on"), outcome, EventTopic.WIRE, origin)
    assert line.text == f"by a command (pid {USER}): sent"
