"""A fake model API on localhost, which streams one short reply to every request.

It implements as much of the Messages, Responses and Gemini APIs as an agent needs for a turn. A prompt can be answered
with a tool call, whose result then gets the short reply. It needs no API key.
"""

import json
import re
import threading
import time
import uuid
from collections.abc import Callable, Mapping
from contextlib import suppress
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from io import BufferedIOBase
from types import TracebackType
from typing import Any, NamedTuple, Self

from tests.system.live.usage_plan import UsagePlan

REPLY = "Hello from the stand-in."


SLOW_PROMPT = "take your time"
"""A prompt that contains this gets a slowly streamed reply."""

FAILING_PROMPT = "bad request"
REFUSAL = "the stand-in refuses this"
"""A prompt that contains the first string gets an API error, with the second as its message."""

OVERLOADED = "overloaded"
CUT = "cut"
"""The outages: the API says that it is overloaded, or closes the connection in the middle of its reply."""


class ToolCall(NamedTuple):
    """A tool call that the fake model replies with.

    A tool in one of Codex's namespaces is `NAMESPACE/TOOL`. Codex offers most tools only to scripts, so a call of one
    of those is sent as a script. Its `apply_patch` takes the argument `patch`.
    """

    tool: str
    arguments: dict[str, Any]
    parallel_call: ToolCall | None = None
    """A further call in the same message. Only for Claude."""


def codex_script(*steps: ToolCall | str) -> ToolCall:
    """Return one script that takes these steps in order. Each is a call, whose result is printed, or JavaScript."""
    lines = [step if isinstance(step, str) else _format_script_line(step) for step in steps]
    return ToolCall("exec", {"source": "\n".join(lines)})


class FakeModelApi:
    """The HTTP server, as a context manager. `requests` collects the body of each model request."""

    def __init__(self, pause_s: float = 0.0, calls: Mapping[str, ToolCall] | None = None) -> None:  # noqa: C901
        """`pause_s` is the delay between the events of a slow reply.

        `calls` maps a substring of a prompt to the tool call that answers it.
        """
        self.requests: list[dict[str, Any]] = []
        self.streaming = threading.Event()
        """Set while a slow reply is being streamed."""
        requests = self.requests
        streaming = self.streaming
        self.calls = dict(calls or {})
        self.script: list[ToolCall] = []
        """Tool calls that answer the next turns, whatever the prompt."""
        self.choose_call: Callable[[list[dict[str, Any]]], ToolCall | None] | None = None
        """Plays the model from the whole conversation, in place of `calls` and `script`."""
        self.reply = REPLY
        """The text sent to Codex when no tool is called."""
        self.replies: dict[str, str] = {}
        """Another text for each conversation that contains its key."""
        self.request_times: list[float] = []
        self.replies_allowed = threading.Event()
        """Clear this to hold back replies, and the rest of a slow one."""
        self.replies_allowed.set()
        self.plan = plan = UsagePlan()
        self.outage = ""
        """`OVERLOADED` or `CUT` makes every request fail in that way."""
        self.outcomes: list[tuple[str, str]] = []
        """The prompt of each request that starts a turn, with "ok", "limit" or the outage."""

        def answer(turns: list[dict[str, Any]]) -> tuple[float, ToolCall | None]:
            self.replies_allowed.wait()
            if turns and (wait := _wait_for_running_script(turns[-1])):
                return 0.0, wait
            if turns and self.choose_call:
                return 0.0, self.choose_call(turns)
            return (0.0, self.script.pop(0)) if turns and self.script else _choose_reply(pause_s, self.calls, turns)

        request_times = self.request_times
        api = self

        class Handler(BaseHTTPRequestHandler):
            def do_POST(self) -> None:
                body = self.rfile.read(int(self.headers.get("content-length", 0)))
                request = json.loads(body) if body.startswith(b"{") else {}
                kind = self.path.partition("?")[0].replace(":", "/").rpartition("/")[2]
                if kind not in _CONVERSATION_KEYS:
                    self._json(_GEMINI_ROUTING if b"complexity_score" in body else {"input_tokens": 1})
                    return
                _move_tools_out_of_input(request)
                request_times.append(time.monotonic())
                requests.append(request)
                turns = request.get(_CONVERSATION_KEYS[kind], []) if request.get("tools") else []
                slow, call = answer(turns)
                outage = api.outage
                refusal = plan.refusal(kind)
                if prompt := _latest_user_text(turns):
                    api.outcomes.append((prompt, outage or ("limit" if refusal else "ok")))
                if outage == OVERLOADED:
                    self._json(*_overload_error(kind))
                elif outage == CUT:
                    self._stream(_events(kind, request, call, api.reply, is_long=False)[:1])
                elif refusal:
                    self._json(refusal, 429)
                elif FAILING_PROMPT in _latest_user_text(turns):
                    self._json({"type": "error", "error": {"type": "invalid_request_error", "message": REFUSAL}}, 400)
                elif kind == "messages" and not request.get("stream"):
                    self._json(_message(request))
                else:
                    usual = api.reply if kind == "responses" else REPLY
                    reply = next((text for key, text in api.replies.items() if key in json.dumps(turns)), usual)
                    self._stream(_events(kind, request, call, reply, is_long=slow > 0), slow)

            def end_headers(self) -> None:
                for name, value in plan.headers().items():
                    self.send_header(name, str(value))
                super().end_headers()

            def do_GET(self) -> None:
                self._json({"data": [], "models": []})

            def do_HEAD(self) -> None:
                self.send_response(200)
                self.end_headers()

            def _json(self, body: object, status: int = 200) -> None:
                data = json.dumps(body).encode()
                self.send_response(status)
                self.send_header("content-type", "application/json")
                self.send_header("content-length", str(len(data)))
                self.end_headers()
                self.wfile.write(data)

            def _stream(self, events: list[dict[str, Any]], slow: float = 0.0) -> None:
                self.send_response(200)
                self.send_header("content-type", "text/event-stream")
                self.end_headers()
                if slow:
                    streaming.set()
                _send(self.wfile, events, slow, api.replies_allowed)
                if slow:
                    streaming.clear()

            def log_message(self, *_: object) -> None:
                pass

        self._server = ThreadingHTTPServer(("127.0.0.1", 0), Handler)
        self._server.daemon_threads = True
        self.url = f"http://127.0.0.1:{self._server.server_address[1]}"
        self._thread = threading.Thread(target=self._server.serve_forever, daemon=True)

    def count_in_last_turn(self, text: str) -> int:
        """Return how often `text` occurs in the conversation sent with the latest turn."""
        last = next((request for request in reversed(self.requests) if request.get("tools")), {})
        return sum(json.dumps(last.get(key)).count(text) for key in _CONVERSATION_KEYS.values())

    def prompts(self, outcome: str = "ok") -> list[str]:
        """Return the prompts whose requests had this outcome, in order."""
        return [prompt for prompt, actual in self.outcomes if actual == outcome]

    def __enter__(self) -> Self:
        self._thread.start()
        return self

    def __exit__(
        self, kind: type[BaseException] | None, error: BaseException | None, trace: TracebackType | None
    ) -> None:
        self._server.shutdown()
        self._server.server_close()


_CONVERSATION_KEYS = {"messages": "messages", "responses": "input", "streamGenerateContent": "contents"}
"""Maps the last segment of each API's path to the request key that holds the conversation."""

_SCORE = json.dumps({"complexity_reasoning": "The stand-in says so.", "complexity_score": 90})
_GEMINI_ROUTING = {"candidates": [{"content": {"role": "model", "parts": [{"text": _SCORE}]}, "finishReason": "STOP"}]}
"""The rating of a prompt, by which Gemini CLI's default, Auto, chooses a model."""


def _move_tools_out_of_input(request: dict[str, Any]) -> None:
    """Put Codex's tools under `tools`, where the other agents have theirs. It sends them as items of the input.

    Its request for a title is left without tools, as theirs are, so that it does not count as a turn.
    """
    metadata = json.loads(request.get("client_metadata", {}).get("x-codex-turn-metadata", "{}"))
    for item in list(request.get("input", ())):
        if item.get("type") == "additional_tools":
            request["input"].remove(item)
            request["tools"] = [*request.get("tools", ()), *item["tools"]]
    if metadata.get("thread_source") == "thread_title":
        request.pop("tools", None)


def _wait_for_running_script(item: dict[str, Any]) -> ToolCall | None:
    """Return the call with which Codex's models wait for a script that has outlasted its own call."""
    running = re.search(r"Script running with cell ID (\w+)", json.dumps(item.get("output")))
    return ToolCall("wait", {"cell_id": running[1]}) if running else None


def _overload_error(kind: str) -> tuple[dict[str, Any], int]:
    if kind == "responses":
        return {"error": {"type": "server_error", "code": "server_is_overloaded", "message": "Overloaded"}}, 503
    return {"type": "error", "error": {"type": "overloaded_error", "message": "Overloaded"}}, 529


def _events(
    kind: str, request: dict[str, Any], call: ToolCall | None, reply: str, *, is_long: bool
) -> list[dict[str, Any]]:
    if kind == "messages":
        return _claude_events(request, call, reply, is_long=is_long)
    return _codex_events(request, call, reply) if kind == "responses" else _gemini_events(call, reply)


def _send(file: BufferedIOBase, events: list[dict[str, Any]], pause_s: float, may_go_on: threading.Event) -> None:
    with suppress(ConnectionError):  # the agent was interrupted and has disconnected
        for event in events:
            name = f"event: {event['type']}\n" if "type" in event else ""
            file.write(f"{name}data: {json.dumps(event)}\n\n".encode())
            file.flush()
            if pause_s:
                time.sleep(pause_s)
                may_go_on.wait()


def _choose_reply(
    pause_s: float, calls: Mapping[str, ToolCall], turns: list[dict[str, Any]]
) -> tuple[float, ToolCall | None]:
    """Return the delay between events and the tool call, if any. Requests without tools get neither."""
    newest = _latest_user_text(turns)
    slow = pause_s if SLOW_PROMPT in newest else 0.0
    return slow, next((call for text, call in calls.items() if text in newest), None)


def _latest_user_text(messages: list[dict[str, Any]]) -> str:
    """Return the user's latest message or a sub-agent's new task, or "" if a tool result came after it."""
    if messages and messages[-1].get("type") == "agent_message":  # from one of Codex's agents to another
        return "".join(part.get("encrypted_content", "") for part in messages[-1]["content"])
    from_user = [message for message in messages if message.get("role") == "user" or "output" in message]
    content = from_user[-1].get("content", from_user[-1].get("parts")) if from_user else None
    if not isinstance(content, list):
        return content or ""
    return next(
        (text for part in reversed(content) if not (text := str(part.get("text", ""))).startswith("<system")), ""
    )


_USAGE = {"input_tokens": 1, "output_tokens": 1}


def _message(request: dict[str, Any]) -> dict[str, Any]:
    return {
        "id": f"msg_{uuid.uuid4().hex}", "type": "message", "role": "assistant", "usage": _USAGE,
        "model": request.get("model", ""),
        "content": [{"type": "text", "text": REPLY}], "stop_reason": "end_turn", "stop_sequence": None,
    }  # fmt: skip


def _claude_events(
    request: dict[str, Any], call: ToolCall | None, reply: str, *, is_long: bool
) -> list[dict[str, Any]]:
    paragraphs = [f"\n\nParagraph {number} of a slow answer." for number in range(4)] if is_long else []
    stop = "tool_use" if call else "end_turn"
    return [
        {"type": "message_start", "message": {**_message(request), "content": [], "stop_reason": None}},
        {"type": "content_block_start", "index": 0, "content_block": {"type": "text", "text": ""}},
        *(
            {"type": "content_block_delta", "index": 0, "delta": {"type": "text_delta", "text": text}}
            for text in (reply, *paragraphs)
        ),
        {"type": "content_block_stop", "index": 0},
        *(_claude_tool_events(call) if call else []),
        {"type": "message_delta", "delta": {"stop_reason": stop, "stop_sequence": None}, "usage": _USAGE},
        {"type": "message_stop"},
    ]


def _claude_tool_events(call: ToolCall, index: int = 1) -> list[dict[str, Any]]:
    block = {"type": "tool_use", "id": f"toolu_{uuid.uuid4().hex}", "name": call.tool, "input": {}}
    delta = {"type": "input_json_delta", "partial_json": json.dumps(call.arguments)}
    return [
        {"type": "content_block_start", "index": index, "content_block": block},
        {"type": "content_block_delta", "index": index, "delta": delta},
        {"type": "content_block_stop", "index": index},
        *(_claude_tool_events(call.parallel_call, index + 1) if call.parallel_call else []),
    ]


def _format_script_line(call: ToolCall) -> str:
    argument = call.arguments["patch"] if call.tool == "apply_patch" else call.arguments
    return f"text(await tools.{call.tool.replace('/', '__')}({json.dumps(argument)}));"


def _list_codex_tools(request: dict[str, Any]) -> set[str]:
    """Return the tools that the model may call outside a script, named as in a `ToolCall`."""
    names = set()
    for entry in request["tools"]:
        if entry["type"] == "namespace":
            names |= {f"{entry['name']}/{tool['name']}".removeprefix("functions/") for tool in entry["tools"]}
        else:
            names.add(entry.get("name", entry["type"]))
    return names


def _codex_call_item(request: dict[str, Any], call: ToolCall) -> dict[str, Any]:
    offered = _list_codex_tools(request)
    if "exec" in offered and call.tool not in offered:
        call = codex_script(call)
    if call.tool == "exec":
        return {"type": "custom_tool_call", "name": "exec", "input": call.arguments["source"]}
    namespace, _, name = call.tool.rpartition("/")
    item = {"type": "function_call", "name": name, "arguments": json.dumps(call.arguments)}
    return item | {"namespace": namespace} if namespace else item


def _codex_events(request: dict[str, Any], call: ToolCall | None, reply: str) -> list[dict[str, Any]]:
    item: dict[str, Any] = {"id": f"item_{uuid.uuid4().hex}"}
    if call:
        item |= {"call_id": f"call_{uuid.uuid4().hex}", **_codex_call_item(request, call)}
    else:
        item |= {"type": "message", "role": "assistant", "content": [{"type": "output_text", "text": reply}]}
    usage = {"input_tokens": 1, "output_tokens": 1, "total_tokens": 2}
    return [
        {"type": "response.created", "response": {"id": "resp_1"}},
        {"type": "response.output_item.done", "output_index": 0, "item": item},
        {"type": "response.completed", "response": {"id": "resp_1", "usage": usage}},
    ]


def _gemini_events(call: ToolCall | None, reply: str) -> list[dict[str, Any]]:
    last = {"functionCall": {"name": call.tool, "args": call.arguments}} if call else {"text": "\n"}
    return [
        {"candidates": [{"content": {"role": "model", "parts": [{"text": reply}]}}]},
        {"candidates": [{"content": {"role": "model", "parts": [last]}, "finishReason": "STOP"}]},
    ]
