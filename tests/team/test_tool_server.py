"""The MCP server as a real process, driven by the reference client."""

import asyncio
import json
import os
import subprocess
import sys
from contextlib import asynccontextmanager

import pytest
from mcp import Client, StdioServerParameters

from sot_tui.agents.talk import tools
from sot_tui.agents.talk.tool_calls import parse_tool_call
from sot_tui.base.errors import UsageError
from sot_tui.comm.home import CommHome
from sot_tui.fleet.planned import proposal_file

SERVER = (sys.executable, "-I", "-m", tools.SERVER_MODULE, "codex", "ann")


@asynccontextmanager
async def connect(folder, **variables):
    environ = {**os.environ, **variables}
    async with Client(
        StdioServerParameters(command=SERVER[0], args=list(SERVER[1:]), env=environ, cwd=folder)
    ) as client:
        yield client


@pytest.mark.e2e
async def test_reference_client_gets_the_tools_and_the_address(tmp_path):
    async with connect(tmp_path) as client:
        listed = (await client.list_tools()).tools
        assert client.instructions.startswith("Your address is now @ann.")
    assert " ".join(tool.name for tool in listed) == "poll list show send ask answer status review plan"
    assert [tool.name for tool in listed if tool.annotations.read_only_hint] == ["poll", "list", "show"]


@pytest.mark.e2e
async def test_text_arrives_as_it_was_given_and_no_module_of_the_project_runs(comm_home, tmp_path):
    text = "- --file $(id) `x` 'a' \\\\ \"b\"\n- größer"
    (tmp_path / "json.py").write_text("raise SystemExit('the project has run')")
    variables = {"SOT_COMM_SELF_FILE": str(tmp_path / "self.txt"), "SOT_WORKSPACE_ROOT": str(tmp_path)}
    join = [sys.executable, "-I", "-m", "sot_tui", "join", "--name", "ann"]
    await asyncio.to_thread(subprocess.run, join, env={**os.environ, **variables}, cwd=tmp_path, check=True)
    async with connect(tmp_path, **variables, SOT_WORKSPACE_ID="ws-ann", PYTHONPATH=".") as client:
        sent = await client.call_tool("plan", {"tasks": text})
        polled = await client.call_tool("poll", {})
    assert not sent.is_error, sent.content
    (proposal,) = proposal_file.PROPOSAL_FILE.load(CommHome(str(comm_home)).disk, os.environ)
    assert proposal.text == text
    assert (polled.is_error, "messages" in polled.content[0].text) == (False, True)


@pytest.mark.guard
@pytest.mark.e2e
async def test_sub_agent_of_codex_is_refused(tmp_path):
    async with connect(tmp_path) as client:
        result = await client.call_tool("poll", {}, meta={"x-codex-turn-metadata": {"thread_source": "subagent"}})
    assert (result.is_error, "a subagent uses no mail" in result.content[0].text) == (True, True)


@pytest.mark.e2e
def test_server_outlives_bad_input():
    bad_call = {"id": 2, "method": "tools/call", "params": {"name": "send", "arguments": {"file": "/etc/hosts"}}}
    messages = [{"id": 1, "method": "server/discover"}, {"method": "notifications/initialized"}, 7, bad_call]
    lines = b"\xff{\n\n" + "".join(json.dumps(message) + "\n" for message in messages).encode()
    *errors, result = map(json.loads, subprocess.check_output(SERVER, input=lines).splitlines())
    assert [reply["error"]["code"] for reply in errors] == [-32700, -32601, -32700]
    assert result["result"]["content"][0]["text"] == "Nothing was done: send takes only to, text."


@pytest.mark.parametrize(
    ("tool", "values", "arguments"),
    [
        ("poll", {}, ["poll"]),
        ("send", {"text": "--broadcast", "to": "bob"}, ["send", "--", "@bob", "--broadcast"]),
        ("ask", {"to": "@bob", "text": "?", "choices": ["--wait"]}, ["ask", "--choice=--wait", "--", "@bob", "?"]),
        ("plan", {"tasks": "/etc/hosts", "agent": "codex", "run": None}, ["plan", "--agent=codex", "-"]),
        ("review", {"by": "", "request": "--cancel"}, ["review", "--", "--cancel"]),
    ],
)
def test_no_value_becomes_an_option_or_a_path(tool, values, arguments):
    assert parse_tool_call(tool, values).arguments == arguments


@pytest.mark.parametrize(
    ("tool", "values", "cause"),
    [
        ("merge", {}, "there is no tool merge"),
        ("send", {"to": "@bob"}, "text must be some text"),
        ("send", {"to": ["@bob"], "text": "hi"}, "to must be some text"),
        ("ask", {"to": "@bob", "text": "?", "choices": "a"}, "choices must be a list of texts"),
        ("review", {"by": "./mine"}, "by must be claude or codex"),
    ],
)
def test_wrong_values_get_their_cause(tool, values, cause):
    with pytest.raises(UsageError, match=cause):
        parse_tool_call(tool, values)
