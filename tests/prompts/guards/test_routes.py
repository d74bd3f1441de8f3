"""A prompt takes a route that reaches the right conversation unchanged, and an unknown result is never a guess."""

import asyncio
import json
import subprocess
from types import SimpleNamespace

import pytest

from sot_tui.agents.report import FILE, IDLE, StatusReport
from sot_tui.agents.sessions.session import BY_QUEUE, BY_SERVER, INTERRUPTED, Session
from sot_tui.base.clock import format_timestamp
from sot_tui.base.errors import RefusedError
from sot_tui.engine.prompts import keyboard, route
from sot_tui.engine.prompts.attaching import open_attachment_store
from sot_tui.engine.prompts.plugin_route import ClaudePluginConnections, MissingPluginRoute, PluginRoute
from sot_tui.engine.prompts.route import DeliveryResult, DeliveryStatus, PromptReadiness
from sot_tui.engine.prompts.routes import CONNECT_SECS, PromptRouter
from sot_tui.engine.prompts.server_route import QueueCommandRoute, ServerRoute
from sot_tui.wake.prompt import WAKE_LINE
from tests.prompts.guards.simulated_engine import SESSION, make_prompt, run_inline
from tests.support.fake_system import EPOCH

pytestmark = pytest.mark.guard

DELIVERED, NOT_NOW, FAILED, UNKNOWN = DeliveryStatus
CODEX = Session("codex", "thread", door=BY_SERVER)


class Plugin:
    """The other end of a plugin's connection. It gives every request the same `result`, or none."""

    def __init__(self):
        self.connections, self.reader = ClaudePluginConnections(lambda: None), asyncio.StreamReader()
        self.received, self.result, self.commands = [], "delivered", []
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
async def plugin(clock):
    del clock
    plugin = Plugin()
    yield plugin
    plugin.reader.feed_eof()
    await plugin.task


@pytest.fixture
def engine(stopped_engine, plugin):
    engine = stopped_engine
    engine.router = PromptRouter(engine.core, engine.terminals, engine.sessions, plugin.connections, run_inline)
    engine.clock.elapsed += CONNECT_SECS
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
        (make_prompt(), False, True, "plugin:1"),
        (make_prompt(), True, True, "keys"),
        (make_prompt(), True, False, "plugin:1"),
        (make_prompt("see @a.py", attach=True), False, True, "keys"),
        (make_prompt("/etc/hosts is wrong"), False, True, "keys"),
        (make_prompt("/etc/hosts has @~/key"), False, True, "plugin:1"),
    ],
)
async def test_route_when_the_plugin_would_refuse_or_alter_the_prompt_then_it_is_typed(
    engine, plugin, prompt, refusing, in_terminal, expected
):
    await plugin.report(refusing=refusing)
    assert engine.router.choose_route(show(engine, SESSION, in_terminal=in_terminal), prompt).route_id == expected


@pytest.mark.parametrize(
    ("session", "prompt", "in_terminal", "expected"),
    [
        (CODEX, make_prompt(), True, "server:thread"),
        (CODEX, make_prompt("/model"), True, "keys"),
        (CODEX._replace(door=BY_QUEUE), make_prompt(), True, "keys"),
        (CODEX._replace(maybe_left=True), make_prompt(), True, "keys"),
        (CODEX._replace(maybe_left=True), make_prompt(), False, "none"),
        (CODEX._replace(folder="/src/other"), make_prompt(first_task=True), True, "none"),
        (CODEX._replace(folder="/src/other"), make_prompt(), True, "server:thread"),
    ],
)
async def test_route_when_the_server_may_reach_another_conversation_then_it_is_not_used(
    engine, session, prompt, in_terminal, expected
):
    assert engine.router.choose_route(show(engine, session, in_terminal=in_terminal), prompt).route_id == expected


async def test_route_when_an_agent_in_another_terminal_has_no_plugin_then_the_prompt_fails(engine):
    chosen = engine.router.choose_route(engine.show_outside(SESSION), make_prompt())
    assert isinstance(chosen, MissingPluginRoute)
    assert (await chosen.deliver(make_prompt())).status is FAILED


async def test_attachment_when_its_copy_is_missing_then_the_prompt_fails_unless_the_tag_is_only_text(engine, plugin):
    await plugin.report()
    agent, text = engine.show_outside(SESSION), "[File a.txt 0123456789ab]"
    for attach, status in ((True, FAILED), (False, DELIVERED)):
        prompt = make_prompt(text, attach=attach)
        assert (await engine.router.choose_route(agent, prompt).deliver(prompt)).status is status
    assert [message["text"] for message in plugin.received] == [text]


@pytest.mark.parametrize(("agent", "images"), [("claude", 1), ("pi", 0)])
async def test_image_when_the_agent_takes_none_then_it_gets_the_path(engine, monkeypatch, agent, images):
    async def type_prompt(_rows, _row, _agent, text):
        return text

    monkeypatch.setattr(keyboard, "type_prompt", type_prompt)
    engine.show(agent=agent)
    prompt = make_prompt(open_attachment_store(engine.core).add("a.gif", b"GIF89a").tag, attach=True)
    typed = await engine.router.choose_route(engine.agent, prompt).deliver(prompt)
    assert len(getattr(typed, "images", ())) == images


# -- after a restart ---------------------------------------------------------------------------------------------------


@pytest.mark.parametrize(
    ("instance", "waited", "status"), [("1", 0, DELIVERED), ("2", 0, UNKNOWN), ("", 0, None), ("", 60, UNKNOWN)]
)
async def test_recovery_when_a_plugin_had_the_prompt_then_only_that_instance_is_believed(
    engine, plugin, instance, waited, status
):
    if instance:
        await plugin.report(instance=instance)
    agent, prompt = engine.show_outside(SESSION), make_prompt(attempt="plugin:1")
    result = await engine.router.recover_interrupted_delivery(agent, prompt, waited)
    assert (result and result.status) is status


@pytest.mark.parametrize(
    ("log", "agent", "waited", "status"),
    [
        ("next", {}, 0, DELIVERED),
        ("another", {}, 60, UNKNOWN),
        ("", {}, 60, NOT_NOW),
        ("", {}, 0, None),
        ("", {"age": -1}, 60, UNKNOWN),
        ("", {"started": EPOCH + 1}, 60, UNKNOWN),
        ("", {"report": StatusReport(IDLE, source=FILE)}, 60, UNKNOWN),
        ("", {"session": None}, 60, UNKNOWN),
        ("", None, 60, UNKNOWN),
        (None, {}, 60, UNKNOWN),
    ],
)
async def test_recovery_when_the_prompt_was_typed_then_it_is_typed_again_only_if_no_turn_has_run(
    engine, monkeypatch, tmp_path, log, agent, waited, status
):
    async def find_empty_box(*_):
        return DeliveryResult(NOT_NOW)

    monkeypatch.setattr(keyboard, "finish_typing", find_empty_box)
    path, record = tmp_path / "log.jsonl", {"type": "user", "timestamp": format_timestamp(EPOCH + 1)}
    if log is not None:
        path.write_text(json.dumps(record | {"message": {"content": log}}) + "\n" if log else "")
    session = SESSION._replace(transcript=str(path))
    engine.show(**{"session": session} | (agent or {}))
    view = engine.show_outside(session) if agent is None else engine.agent
    result = await engine.router.recover_interrupted_delivery(view, make_prompt(attempt=f"keys:{EPOCH}"), waited)
    assert (result and result.status) is status


# -- Claude Code's plugin ----------------------------------------------------------------------------------------------


async def test_connection_when_its_process_is_unknown_or_has_one_then_it_gets_no_prompts(plugin):
    await asyncio.sleep(0)
    assert plugin.connections.get_route_for_pid(SESSION.pid) is None
    first = await plugin.report()
    for pid in (0, SESSION.pid):
        await asyncio.wait_for(plugin.connections.serve_plugin_connection(pid, asyncio.StreamReader(), None), 1)
    assert plugin.connections.get_route_for_pid(SESSION.pid) is first
    assert not first.controls_turns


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
async def test_plugin_when_busy_or_after_a_failure_or_a_question_then_it_is_not_ready(plugin, state, expected):
    assert await (await plugin.report(**state)).check_readiness() == expected


@pytest.mark.parametrize(
    ("text", "commands", "is_text"),
    [("/etc/hosts is wrong", [], True), ("/dev up", ["other"], True), ("/dev up", ["dev"], False), ("/dev", [], False)],
)
async def test_leading_path_when_it_is_no_skill_then_it_is_not_run_as_a_command(plugin, text, commands, is_text):
    plugin.commands = commands
    await (await plugin.report()).deliver(make_prompt(text))
    assert plugin.received[-1]["text"] == "\u2060" * is_text + text


async def test_prompt_when_the_plugins_reply_is_not_understood_then_the_result_is_unknown(plugin):
    connection, plugin.result = await plugin.report(), "something new"
    assert (await connection.deliver(make_prompt())).status is UNKNOWN


@pytest.mark.parametrize(("is_closed", "reason"), [(False, "did not confirm"), (True, "went away")])
async def test_prompt_when_the_plugin_does_not_reply_then_the_result_is_unknown(plugin, is_closed, reason):
    connection, plugin.result = await plugin.report(), ""
    if is_closed:
        asyncio.get_running_loop().call_later(1, plugin.reader.feed_eof)
    result = await connection.deliver(make_prompt())
    assert (result.status, reason in result.reason, bool(connection.state)) == (UNKNOWN, True, not is_closed)


async def test_interrupt_when_the_plugin_stops_nothing_then_it_does_not_count_as_done(plugin):
    connection, plugin.result = await plugin.report(), "not_now"
    assert not await connection.interrupt()
    plugin.result = "failed"
    with pytest.raises(RefusedError):
        await connection.interrupt()


async def test_input_box_when_it_holds_no_restored_prompt_then_it_is_not_cleared(plugin):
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


async def test_server_when_busy_unreachable_or_after_a_failure_then_it_is_not_ready():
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


async def test_server_when_it_does_not_confirm_a_prompt_then_the_result_says_whether_it_may_have_arrived():
    replies = (True, False, RefusedError("no"), OSError())
    assert [(await serve(reply).deliver(make_prompt())).status for reply in replies] == list(DeliveryStatus)
    results = [await serve(reply).recover_delivery_result(make_prompt()) for reply in (*replies, None)]
    assert [result and result.status for result in results] == [DELIVERED, NOT_NOW, None, None, None]
    assert (await serve(False).recover_delivery_result(make_prompt("/compact"))).status is UNKNOWN


async def test_codex_queue_when_it_fails_or_would_ignore_the_prompt_then_the_prompt_is_kept():
    async def fail(*_):
        raise errors.pop()

    errors = [OSError(), subprocess.TimeoutExpired("codex", 1)]
    queue = QueueCommandRoute(CODEX._replace(report=StatusReport(IDLE, kind=INTERRUPTED)), fail)
    assert (await queue.check_readiness()).needs_typing
    assert (await QueueCommandRoute(CODEX, fail).check_readiness()).busy
    assert [(await queue.deliver(make_prompt())).status for _ in range(2)] == [UNKNOWN, FAILED]
