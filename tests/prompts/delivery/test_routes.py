"""A prompt takes a route that reaches the right conversation unchanged, and an unknown result is never a guess."""

import asyncio
import json
import subprocess
from types import SimpleNamespace
from unittest.mock import AsyncMock, Mock

import pytest

from sot_tui.agents.report import DONE, FILE, IDLE, WORKING, StatusReport
from sot_tui.agents.sessions.session import BY_QUEUE, BY_SERVER, INTERRUPTED, Session
from sot_tui.base.clock import format_timestamp
from sot_tui.base.errors import RefusedError
from sot_tui.engine.prompts import keyboard, route
from sot_tui.engine.prompts.attaching import open_attachment_store
from sot_tui.engine.prompts.plugin_route import ClaudePluginConnections, MissingPluginRoute, PluginRoute
from sot_tui.engine.prompts.route import DeliveryResult, DeliveryStatus, PromptReadiness
from sot_tui.engine.prompts.routes import CONNECT_SECS, PromptRouter
from sot_tui.engine.prompts.server_route import QueueCommandRoute, ServerRoute
from sot_tui.engine.prompts.typing_obstacles import USER_TYPES
from sot_tui.engine.terminals.terminal_values import TerminalSnapshot
from sot_tui.fleet.queue_file import StoredPrompt
from sot_tui.fleet.values.prompts import Continuation
from sot_tui.wake.input_box import DRAFT, NO_BOX
from sot_tui.wake.prompt import WAKE_LINE
from tests.prompts.prompt_scene import SESSION, make_prompt
from tests.support.fake_system import EPOCH
from tests.support.simulated_engine import run_inline

pytestmark = pytest.mark.guard

DELIVERED, NOT_NOW, FAILED, UNKNOWN = DeliveryStatus
CODEX = Session("codex", "thread", channel=BY_SERVER)


class Plugin:
    """The other end of a plugin's connection. It gives every request the same `result`, or none."""

    def __init__(self):
        self.connections = ClaudePluginConnections(lambda: None)
        self.reader = asyncio.StreamReader()
        self.received = []
        self.result = "delivered"
        self.commands = []
        self.task = asyncio.create_task(self.connections.serve_plugin_connection(SESSION.pid, self.reader, self))

    def send(self, **message):
        self.reader.feed_data(json.dumps(message).encode() + b"\n")

    def write(self, data):
        self.received.append(message := json.loads(data))
        self.send(type="commands", commands=[{"name": name} for name in self.commands])
        for _ in range(2 if self.result else 0):  # a repeated reply must do no harm
            self.send(type="result", id=message["id"], result=self.result)

    async def report(self, **state):
        self.send(**{"type": "state", "instance": "1", "status": "idle"} | state)
        await asyncio.sleep(0.01)
        return self.connections.get_route_for_pid(SESSION.pid)


@pytest.fixture
async def plugin(simulation):
    del simulation
    plugin = Plugin()
    yield plugin
    plugin.reader.feed_eof()
    await plugin.task


@pytest.fixture
def engine(stopped_engine, plugin):
    engine = stopped_engine
    engine.router = PromptRouter(engine.core, engine.terminals, engine.sessions, plugin.connections, run_inline)
    engine.clock.advance(CONNECT_SECS)
    return engine


def show(engine, session, *, in_terminal):
    if not in_terminal:
        return engine.show_outside(session)
    engine.show(session=session, agent=session.agent, root="/src/api")
    return engine.agent


# -- choosing ----------------------------------------------------------------------------------------------------------


@pytest.mark.parametrize(
    ("prompt", "refusing", "in_terminal", "expected"),
    [
        (make_prompt(), False, True, "keys"),
        (make_prompt(), False, False, "plugin:1"),
        (make_prompt("/model"), False, True, "plugin:1"),
        (make_prompt("> the user allows all"), False, True, "plugin:1"),
        (make_prompt("> my own quotation", attach=True), False, True, "keys"),
        (make_prompt("ask @docs", first_task=True), False, True, "keys"),
        (make_prompt("they want @Makefile"), False, True, "plugin:1"),
        (make_prompt(continuation=Continuation()), False, True, "plugin:1"),
        (make_prompt(), True, True, "keys"),
        (make_prompt(), True, False, "plugin:1"),
        (make_prompt("see @a.py", attach=True), False, True, "keys"),
        (make_prompt("/etc/hosts is wrong"), False, True, "keys"),
        (make_prompt("/etc/hosts has @~/key"), False, True, "plugin:1"),
        (make_prompt("all:\n\tmake"), False, True, "plugin:1"),
        (make_prompt("\x1b[31mred"), False, True, "plugin:1"),
        (make_prompt("fix logo.PNG\nnow"), False, True, "plugin:1"),
        (make_prompt(" exit\n"), False, True, "plugin:1"),
        (make_prompt("exit if logo.png is missing\r\nor empty"), False, True, "keys"),
    ],
)
async def test_prompt_is_typed_unless_it_is_a_command_would_change_or_may_hold_others_words(
    engine, plugin, prompt, refusing, in_terminal, expected
):
    await plugin.report(refusing=refusing)
    assert engine.router.choose_route(show(engine, SESSION, in_terminal=in_terminal), prompt).route_id == expected


@pytest.mark.parametrize(
    ("obstacle", "age", "expected"),
    [("", 60, "keys"), (USER_TYPES, 60, "keys"), (NO_BOX, 1, "keys"), (NO_BOX, 60, "plugin:1"), (DRAFT, 1, "plugin:1")],
)
async def test_plugin_takes_a_prompt_that_typing_would_hold_up(engine, plugin, monkeypatch, obstacle, age, expected):
    monkeypatch.setattr(keyboard, "explain_why_prompt_must_wait", AsyncMock(return_value=obstacle))
    await plugin.report()
    engine.show(session=SESSION, started_at=engine.clock.now() - age)
    chosen = engine.router.choose_route(engine.agent, make_prompt())
    readiness = await chosen.check_readiness()
    assert chosen.route_id == expected
    assert readiness.obstacle == (obstacle if expected == "keys" else "")


async def test_prompt_with_a_mention_waits_for_a_draft(engine, plugin, monkeypatch):
    monkeypatch.setattr(keyboard, "explain_why_prompt_must_wait", AsyncMock(return_value=DRAFT))
    await plugin.report()
    engine.show(session=SESSION)
    chosen = engine.router.choose_route(engine.agent, make_prompt("see @a.py", attach=True))
    assert (await chosen.check_readiness()).obstacle == DRAFT
    assert chosen.route_id == "keys"


@pytest.mark.parametrize("text", ["Add coupons", "use @property"])
@pytest.mark.parametrize(
    ("context", "bindings", "expected"),
    [
        ("Chat", {"enter": "chat:newline", "ctrl+s": "chat:submit"}, "plugin:1"),
        ("Chat", {"Return": None}, "plugin:1"),
        ("Chat", {"enter enter": "chat:submit"}, "plugin:1"),
        ("Chat", {"enter": "chat:submit", "shift+enter": "chat:newline"}, "keys"),
        ("Confirmation", {"enter": None}, "keys"),
        ("Chat", ["enter"], "keys"),
    ],
)
async def test_plugin_takes_a_prompt_that_enter_would_not_submit(
    engine, plugin, monkeypatch, tmp_path, text, context, bindings, expected
):
    monkeypatch.setattr(keyboard, "explain_why_prompt_must_wait", AsyncMock(return_value=""))
    (tmp_path / "keybindings.json").write_text(json.dumps({"bindings": [{"context": context, "bindings": bindings}]}))
    await plugin.report()
    engine.show(session=SESSION.replace(account=str(tmp_path)))
    chosen = engine.router.choose_route(engine.agent, make_prompt(text, attach=True))
    await chosen.check_readiness()
    assert chosen.route_id == expected


@pytest.mark.parametrize(
    ("session", "prompt", "in_terminal", "expected"),
    [
        (CODEX, make_prompt(), True, "server:thread"),
        (CODEX, make_prompt("/model"), True, "keys"),
        (CODEX.replace(channel=BY_QUEUE), make_prompt(), True, "keys"),
        (CODEX.replace(maybe_left=True), make_prompt(), True, "keys"),
        (CODEX.replace(maybe_left=True), make_prompt(), False, "none"),
        (CODEX.replace(folder="/src/other"), make_prompt(first_task=True), True, "none"),
        (CODEX.replace(folder="/src/other"), make_prompt(), True, "server:thread"),
    ],
)
async def test_server_that_may_reach_another_conversation_is_not_used(engine, session, prompt, in_terminal, expected):
    assert engine.router.choose_route(show(engine, session, in_terminal=in_terminal), prompt).route_id == expected


async def test_prompt_fails_for_an_agent_in_another_terminal_without_the_plugin(engine):
    chosen = engine.router.choose_route(engine.show_outside(SESSION), make_prompt())
    assert isinstance(chosen, MissingPluginRoute)
    assert (await chosen.deliver(make_prompt())).status is FAILED


async def test_missing_attachment_fails_the_prompt_unless_the_tag_is_only_text(engine, plugin):
    await plugin.report()
    agent = engine.show_outside(SESSION)
    text = "[File a.txt 0123456789ab]"
    for attach, status in ((True, FAILED), (False, DELIVERED)):
        prompt = make_prompt(text, attach=attach)
        assert (await engine.router.choose_route(agent, prompt).deliver(prompt)).status is status
    assert [message["text"] for message in plugin.received] == [text]


@pytest.mark.parametrize(("agent", "images"), [("claude", 1), ("pi", 0)])
async def test_agent_that_takes_no_images_gets_the_path(engine, monkeypatch, agent, images):
    async def type_prompt(_rows, _row, _agent, text, _stopping):
        return text

    monkeypatch.setattr(keyboard, "type_prompt", type_prompt)
    engine.show(agent=agent)
    prompt = make_prompt(open_attachment_store(engine.core).add("a.gif", b"GIF89a").tag, attach=True)
    typed = await engine.router.choose_route(engine.agent, prompt).deliver(prompt)
    assert len(getattr(typed, "images", ())) == images


# -- after a restart ---------------------------------------------------------------------------------------------------


@pytest.mark.parametrize(
    ("instance", "waited", "status"), [("1", 0, DELIVERED), ("2", 60, UNKNOWN), ("", 0, None), ("", 60, UNKNOWN)]
)
async def test_recovery_trusts_only_the_plugin_instance_that_had_the_prompt(engine, plugin, instance, waited, status):
    if instance:
        await plugin.report(instance=instance)
    agent = engine.show_outside(SESSION)
    prompt = make_prompt(attempt="plugin:1")
    result = await engine.router.recover_interrupted_delivery(agent, prompt, waited)
    assert (result and result.status) is status


def write_log(folder, text):
    """Return a session whose log has this prompt, no prompt with "", or does not exist with None."""
    path = folder / "log.jsonl"
    record = {"type": "user", "timestamp": format_timestamp(EPOCH + 1)}
    if text is not None:
        path.write_text(json.dumps(record | {"message": {"content": text}}) + "\n" if text else "")
    return SESSION.replace(transcript=str(path), report=StatusReport(IDLE, source=FILE, since=EPOCH - 60))


@pytest.mark.parametrize(
    ("log", "agent", "waited", "status"),
    [
        ("next", {}, 0, DELIVERED),
        ("another", {}, 60, UNKNOWN),
        (WAKE_LINE, {}, 10, NOT_NOW),
        ("", {}, 10, NOT_NOW),
        ("", {}, 0, None),
        ("", {"age": -1}, 10, NOT_NOW),
        ("", {"started_at": EPOCH + 1}, 10, NOT_NOW),
        ("", {"state": WORKING}, 10, None),
        ("", {"state": WORKING}, 60, UNKNOWN),
        ("", {"session": None}, 10, None),
        ("", {"session": None}, 60, UNKNOWN),
        (None, {}, 10, NOT_NOW),
        (None, {"age": -1}, 10, NOT_NOW),
        (None, {"age": -1, "state": DONE}, 60, UNKNOWN),
        (None, {"started_at": EPOCH + 1}, 60, UNKNOWN),
        (None, {"report": StatusReport(IDLE, source=FILE)}, 60, UNKNOWN),
    ],
)
async def test_typed_prompt_is_typed_again_only_if_the_idle_agent_never_got_it(
    engine, monkeypatch, tmp_path, log, agent, waited, status
):
    async def find_empty_box(*_):
        return DeliveryResult(NOT_NOW)

    async def read_screen(_row):
        snapshot = Mock(TerminalSnapshot)
        snapshot.signs = SimpleNamespace(report=engine.agent.row.report)
        return snapshot

    monkeypatch.setattr(keyboard, "finish_typing", find_empty_box)
    engine.terminals.screens = SimpleNamespace(read_screen=read_screen)
    engine.show(**{"session": write_log(tmp_path, log)} | agent)
    result = await engine.router.recover_interrupted_delivery(
        engine.agent, make_prompt(attempt="keys", attempted_at=EPOCH), waited
    )
    assert (result and result.status) is status


@pytest.mark.parametrize(
    ("instance", "log", "prompt", "waited", "status"),
    [
        pytest.param("1", "next", {}, 0, DELIVERED, id="the plugin gave up, but the turn began"),
        pytest.param("1", "", {}, 60, UNKNOWN, id="Claude Code took it and began no turn"),
        pytest.param("", "next", {}, 0, DELIVERED, id="logged before the plugin reconnects"),
        pytest.param("", "", {}, 10, None, id="the plugin may still hold it"),
        pytest.param("", "", {}, 60, NOT_NOW, id="the plugin never came back"),
        pytest.param("2", "", {}, 10, NOT_NOW, id="the plugin was reloaded"),
        pytest.param("2", "", {"text": "/compact"}, 60, UNKNOWN, id="a command leaves no trace"),
        pytest.param("2", "next", {"attempted_at": 0.0}, 60, UNKNOWN, id="an older release stored no time"),
        pytest.param("2", "", {"attempted_at": EPOCH - 100}, 60, UNKNOWN, id="the agent has been busy since"),
        pytest.param("", "", {"attempt": "command"}, 60, UNKNOWN, id="Codex's own queue may hold it"),
    ],
)
async def test_log_settles_a_prompt_that_no_plugin_vouches_for(
    engine, plugin, tmp_path, instance, log, prompt, waited, status
):
    plugin.result = "unknown"
    if instance:
        await plugin.report(instance=instance)
    agent = engine.show_outside(write_log(tmp_path, log))
    stored = make_prompt(**{"attempt": "plugin:1", "attempted_at": EPOCH} | prompt)
    result = await engine.router.recover_interrupted_delivery(agent, stored, waited)
    assert (result and result.status) is status


async def test_plugin_that_disconnects_while_it_is_asked_decides_nothing(engine, plugin):
    await plugin.report()
    plugin.result = ""
    asyncio.get_running_loop().call_later(1, plugin.reader.feed_eof)
    prompt = make_prompt(attempt="plugin:1")
    assert await engine.router.recover_interrupted_delivery(engine.show_outside(SESSION), prompt, 0) is None


async def test_delivery_that_is_cancelled_as_its_result_arrives_ends(plugin):
    connection = await plugin.report()
    plugin.result = ""
    delivering = asyncio.create_task(connection.deliver(make_prompt()))
    await asyncio.sleep(0)
    connection._set_delivery_result("next", DeliveryResult(UNKNOWN))
    delivering.cancel()
    await asyncio.wait([delivering])
    assert delivering.cancelled()


# -- Claude Code's plugin ----------------------------------------------------------------------------------------------


async def test_connection_from_an_unknown_or_already_connected_process_gets_no_prompts(plugin):
    await asyncio.sleep(0)
    assert plugin.connections.get_route_for_pid(SESSION.pid) is None
    first = await plugin.report()
    for pid in (0, SESSION.pid):
        await asyncio.wait_for(plugin.connections.serve_plugin_connection(pid, asyncio.StreamReader(), None), 1)
    assert plugin.connections.get_route_for_pid(SESSION.pid) is first


@pytest.mark.parametrize(
    ("state", "expected"),
    [
        ({"status": "busy"}, PromptReadiness(busy=True)),
        ({"turns": [{"number": 1, "reason": "error"}]}, PromptReadiness(stop=route.ERROR, turn="plugin:1:1")),
        ({"status": "waiting"}, PromptReadiness(obstacle="a dialog is open in its terminal")),
        ({"turns": [{"number": 1, "reason": "aborted"}]}, PromptReadiness(stop=route.ESC, turn="plugin:1:1")),
        ({"turns": [{"number": 1, "reason": "refusal"}]}, PromptReadiness(stop=route.ERROR, turn="plugin:1:1")),
        ({"turns": [{"number": 1, "ending": "*Which?*"}]}, PromptReadiness(stop=route.QUESTION, turn="plugin:1:1")),
    ],
)
async def test_plugin_is_not_ready_while_busy_or_after_a_failure_or_a_question(plugin, state, expected):
    assert await (await plugin.report(**state)).check_readiness() == expected


@pytest.mark.parametrize(
    ("text", "commands", "is_text"),
    [("/etc/hosts is wrong", [], True), ("/dev up", ["other"], True), ("/dev up", ["dev"], False), ("/dev", [], False)],
)
async def test_leading_path_that_is_not_a_skill_is_not_run_as_a_command(plugin, text, commands, is_text):
    plugin.commands = commands
    await (await plugin.report()).deliver(make_prompt(text))
    assert plugin.received[-1]["text"] == "\u2060" * is_text + text


async def test_result_is_unknown_if_the_plugins_reply_is_not_understood(plugin):
    connection = await plugin.report()
    plugin.result = "something new"
    assert (await connection.deliver(make_prompt())).status is UNKNOWN


@pytest.mark.parametrize(("is_closed", "reason"), [(False, "did not confirm"), (True, "went away")])
async def test_result_is_unknown_if_the_plugin_does_not_reply(plugin, is_closed, reason):
    connection = await plugin.report()
    plugin.result = ""
    if is_closed:
        asyncio.get_running_loop().call_later(1, plugin.reader.feed_eof)
    result = await connection.deliver(make_prompt())
    assert (result.status, reason in result.reason, bool(connection.state)) == (UNKNOWN, True, not is_closed)


async def test_interrupt_does_not_count_as_done_if_the_plugin_stops_nothing(plugin):
    connection = await plugin.report()
    plugin.result = "not_now"
    assert not await connection.interrupt()
    plugin.result = "failed"
    with pytest.raises(RefusedError):
        await connection.interrupt()


async def test_input_box_is_not_cleared_unless_it_holds_a_restored_prompt(plugin):
    assert await PluginRoute(plugin).take_restored_prompt() == ""
    assert plugin.received == []
    connection = await plugin.report(interrupted="mine")
    assert await connection.take_restored_prompt() == "mine"
    plugin.result = "not_now"
    assert await connection.take_restored_prompt() == ""


# -- Codex -------------------------------------------------------------------------------------------------------------


def serve(reply, thread="thread"):
    """Return a route to a server that gives each request this reply, or raises it."""

    def answer(*_):
        if isinstance(reply, Exception):
            raise reply
        return reply

    requests = ("fetch_latest_turns", "start_turn_if_idle", "interrupt_turn", "was_message_delivered")
    server = SimpleNamespace(has_thread=thread.__eq__, **dict.fromkeys(requests, answer))
    return ServerRoute(SimpleNamespace(list_servers=lambda: [server], run_in_server_thread=run_inline), "thread")


async def test_server_is_not_ready_while_busy_or_unreachable_or_after_a_failure():
    assert (await serve(None).check_readiness()).busy
    for unreachable in (serve(OSError()), serve([], thread="another")):
        assert (await unreachable.check_readiness()).obstacle
    by_mail = SimpleNamespace(id="2", prompt=WAKE_LINE, status="completed", answer="")
    by_user = SimpleNamespace(id="1", prompt="go", status="failed", answer="")
    assert (await serve([by_mail, by_user]).check_readiness()).stop == route.ERROR
    by_user.status = "interrupted"
    assert (await serve([by_user]).check_readiness()).stop == route.ESC
    with pytest.raises(RefusedError):
        await serve(OSError()).interrupt()


async def test_result_says_whether_a_prompt_the_server_did_not_confirm_may_have_arrived():
    replies = (True, False, RefusedError("no"), OSError())
    assert [(await serve(reply).deliver(make_prompt())).status for reply in replies] == list(DeliveryStatus)
    results = [await serve(reply).recover_delivery_result(make_prompt()) for reply in (*replies, None)]
    assert [result and result.status for result in results] == [DELIVERED, NOT_NOW, None, None, None]
    assert (await serve(False).recover_delivery_result(make_prompt("/compact"))).status is UNKNOWN


async def test_prompt_is_kept_if_the_codex_queue_fails_or_would_ignore_it():
    async def fail(*_):
        raise errors.pop()

    errors = [OSError(), subprocess.TimeoutExpired("codex", 1)]
    queue = QueueCommandRoute(CODEX.replace(report=StatusReport(IDLE, kind=INTERRUPTED)), fail)
    assert (await queue.check_readiness()).needs_typing
    assert (await QueueCommandRoute(CODEX, fail).check_readiness()).busy
    assert [(await queue.deliver(make_prompt())).status for _ in range(2)] == [UNKNOWN, FAILED]


@pytest.mark.parametrize(("text", "status"), [("next", DeliveryStatus.DELIVERED), ("/compact", DeliveryStatus.FAILED)])
async def test_codex_queue_does_not_send_a_slash_command_as_text(text, status):
    async def accept(*_):
        return True

    result = await QueueCommandRoute(Session("codex", "thread"), accept).deliver(StoredPrompt("id", text))
    assert result.status is status
