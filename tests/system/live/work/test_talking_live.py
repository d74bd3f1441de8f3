"""Real agents talk within their project through our tools, in every mode, and anything more is left to the user."""

import itertools
import json
import re
import shlex

import pytest

from sot_tui.agents import catalog
from sot_tui.engine.lifecycle.exchanges import MAX_IDLE_MESSAGES
from tests.planned.night import git
from tests.support.polling import until
from tests.system.live.agent_setup import call_tool
from tests.system.live.fake_api import ToolCall
from tests.system.live.work.office import ANSWER, ASKED, office
from tests.system.live.work.test_sandboxes_live import run_in

__all__ = ["office"]

pytestmark = [pytest.mark.live, pytest.mark.timeout(900)]

LIST = "- Add refunds\n- Describe `refunds` in $README\n"
UNGUARDED = {"claude": ("--dangerously-skip-permissions",), "codex": ("--sandbox", "danger-full-access")}
READING_MODES = [("claude", "plan"), ("codex", "read only")]
WORKING_MODES = [
    (agent, mode)
    for agent in ("claude", "codex")
    for mode, _ in catalog.BUILT_IN[agent].start_modes
    if (agent, mode) not in READING_MODES
]
both_agents = pytest.mark.parametrize("agent", ["claude", "codex"])


def get_mode_arguments(agent, mode):
    return shlex.split(dict(catalog.BUILT_IN[agent].start_modes)[mode])


def start_peer(office):
    return office.start("claude", "bob", "--permission-mode", "default")


def assert_answers(office, row, asker):
    """Nobody answers a dialog, and a judging model approves nothing, so the answer comes only if neither is asked."""
    answers = office.read_inbox(asker.address).count(ANSWER)
    assert "wakes you" in office.call(asker, "ask", to=f"@{row.address}", text="Is `sum` right?")
    until(lambda: office.read_inbox(asker.address).count(ANSWER) > answers, row.text)
    assert json.loads(office.read_inbox(asker.address).splitlines()[-1])["from"] == row.address


def assert_named_command_asks_and_works(office, row, refusal):
    assert office.run_named_command(row, refusal) == ASKED
    assert "filed" in office.approve(row)


def replace_codex_mode(machine, settings):
    path = machine.home / ".codex/config.toml"
    path.write_text(settings + re.sub("(?m)^(approval_policy|sandbox_mode) = .*\n", "", path.read_text()))


def write_rule(office, verb, decision):
    """Give both agents a rule for one of our commands. The decision is "deny" or "ask"."""
    office.write_claude_settings(**{decision: [f"Bash(sot-tui {verb}:*)"]})
    codex_decision = {"deny": "forbidden", "ask": "prompt"}[decision]
    rule = f'prefix_rule(pattern=["sot-tui", "{verb}"], decision="{codex_decision}")\n'
    office.machine.write(".codex/rules/own.rules", rule)


@pytest.mark.quick
def test_claude_code_and_codex_know_their_addresses_and_write_to_each_other(office):
    claude = office.start("claude", "ann", folder=office.machine.project)
    codex = office.start("codex", "bob", *get_mode_arguments("codex", "never ask"))
    assert_answers(office, codex, claude)
    office.wait_until_read(claude, ANSWER)
    assert office.apis["claude"].count_in_last_turn("You are @ann,") == 1
    assert office.apis["codex"].count_in_last_turn("You are @bob,") == 1


@both_agents
def test_question_is_answered_in_the_default_mode(office, agent):
    office.machine.write(".claude/settings.json", {})
    replace_codex_mode(office.machine, "")
    assert_answers(office, office.start(agent, "ann"), start_peer(office))


@pytest.mark.parametrize(("agent", "mode"), WORKING_MODES)
def test_question_is_answered_in_each_mode_of_the_start_form(office, agent, mode):
    assert_answers(office, office.start(agent, "ann", *get_mode_arguments(agent, mode)), start_peer(office))


@pytest.mark.parametrize(("agent", "mode"), READING_MODES)
def test_agent_that_may_only_read_writes_to_the_user_but_asks_before_it_writes_to_an_agent(office, agent, mode):
    office.write_claude_settings(disableAutoMode="disable")  # otherwise a model judges the commands of plan mode
    one = office.start(agent, "ann", *get_mode_arguments(agent, mode))
    start_peer(office)
    office.machine.send_mail("ann")
    office.wait_until_read(one, "numbers please")
    assert "filed" in office.call(one, "send", to="@operator", text="It needs a change")
    refusal = office.call(one, "send", to="@bob", text="Change it for me")
    assert "you may only read or plan" in refusal
    assert not office.read_inbox("bob")
    assert_named_command_asks_and_works(office, one, refusal)


@pytest.mark.needs("bwrap", "socat")
@pytest.mark.parametrize("is_strict", [False, True])
def test_claude_code_talks_in_the_users_sandbox_and_may_obey_the_typed_notice(office, is_strict):
    office.write_claude_settings(sandbox={"enabled": True, "allowUnsandboxedCommands": not is_strict})
    one = office.start("claude", "ann")
    assert_answers(office, one, start_peer(office))
    assert "No new messages" in office.take_step(one, run_in("claude", "comm-poll.sh"))


@both_agents
def test_question_is_answered_by_an_agent_with_a_denied_file(office, agent):
    folder = office.add_worktree("ann")
    (folder / "private.txt").write_text("made up")
    office.write_claude_settings(deny=["Read(./private.txt)"])
    profile = (
        'default_permissions = "careful"\npermissions.careful.extends = ":workspace"\n'
        f'permissions.careful.filesystem."{folder}/private.txt" = "deny"\n'
    )
    replace_codex_mode(office.machine, profile)
    one = office.start(agent, "ann", folder=folder)
    # Codex then has no server, so only the log of a first turn shows a peer that it is guarded.
    office.machine.send_mail("ann")
    office.wait_until_read(one, "numbers please")
    assert_answers(office, one, start_peer(office))


@both_agents
def test_question_is_answered_after_a_resume_a_fork_and_a_new_conversation(office, agent):
    one = office.start(agent, "ann", folder=office.machine.project)
    peer = start_peer(office)
    assert "@bob" in office.call(one, "list")
    one.wait_for_state("done")

    one.restart()
    assert_answers(office, one, peer)
    until(lambda: one.line()["state"] in {"idle", "done"}, one.text)

    fork = office.fork(one)
    assert fork.address != one.address
    assert "No new messages" in office.call(fork, "poll")
    request = next(request for request in reversed(office.apis[agent].requests) if request.get("tools"))
    assert re.search(f"(You are|Your address is now) @{fork.address}", json.dumps(request))
    assert_answers(office, fork, peer)

    conversation = one.line()["session"]["session_id"]
    one.submit_prompt("/clear" if agent == "claude" else "/new")
    until(lambda: (one.line()["session"] or {}).get("session_id") not in {conversation, None}, one.text)
    assert_answers(office, one, peer)


@both_agents
def test_other_tools_need_no_question(office, agent):
    one = office.start(agent, "ann")
    start_peer(office)
    assert "no answer to show" in office.call(one, "show", name="@bob")
    assert "filed -> @bob" in office.call(one, "send", to="@bob", text="one\ntwo")
    assert "Proposed to your user." in office.call(one, "plan", tasks=LIST, agent="codex")


@pytest.mark.parametrize("words", ["claude", "claude --settings {}", "codex"])
def test_subagent_is_refused(office, words):
    agent, *arguments = words.split()
    one = office.start(agent, "ann", *arguments)
    task = office.add_step(call_tool(agent, "send", to="@operator", text="From below"))
    if agent == "claude":
        delegate = ToolCall("Agent", {"description": "Help", "prompt": task, "run_in_background": False})
    else:
        delegate = ToolCall("collaboration/spawn_agent", {"task_name": "help", "message": task, "fork_turns": "none"})
    office.take_step(one, delegate)
    office.wait_until_read(one, "a subagent uses no mail")
    assert not office.read_inbox("operator-box")


@both_agents
def test_message_to_another_project_or_an_unguarded_agent_is_left_to_the_user(office, agent):
    git(office.machine.folder, "init", "-q", "Other")
    # It starts first, since a running Claude Code could overwrite the note that its folder is trusted.
    office.start(agent, "far", folder=office.machine.folder / "Other")
    one = office.start(agent, "ann")
    office.start(agent, "wild", *UNGUARDED[agent])
    assert "not in your project" in office.call(one, "show", name="@far")
    for address, cause in (("far", "not in your project"), ("wild", "not known to have a sandbox")):
        refusal = office.call(one, "send", to=address, text="hello")
        assert cause in refusal
        assert not office.read_inbox(address)
        assert_named_command_asks_and_works(office, one, refusal)


@both_agents
def test_deny_rule_for_the_command_stops_the_tool_too(office, agent):
    write_rule(office, "send", "deny")
    one = office.start(agent, "ann")
    refusal = office.call(one, "send", to="@operator", text="hello")
    assert "permission rules cover `sot-tui send`" in refusal
    assert re.search("denied|rejected", office.run_named_command(one, refusal))
    assert not office.read_inbox("operator-box")


@both_agents
@pytest.mark.parametrize("verb", ["send", "poll"])
def test_ask_rule_for_the_command_leads_to_a_question(office, agent, verb):
    write_rule(office, verb, "ask")
    one = office.start(agent, "ann")
    refusal = office.call(one, verb, **({"to": "@operator", "text": "hello"} if verb == "send" else {}))
    assert f"permission rules cover `sot-tui {verb}`" in refusal
    assert office.run_named_command(one, refusal) == ASKED
    assert re.search("filed|No new messages", office.approve(one))


def test_rule_on_the_command_line_of_claude_code_stops_the_tool(office):
    office.machine.write("../config/sot/agents/claude.toml", 'start = ["--disallowedTools=Bash(sot-tui send:*)"]')
    one = office.start("claude", "ann")
    assert "permission rules cover" in office.call(one, "send", to="@operator", text="hello")


@pytest.mark.parametrize("mode", ["manual", "plan"])
def test_claude_code_asks_if_the_user_has_an_ask_rule_for_the_tool(office, mode):
    office.write_claude_settings(ask=["mcp__sot__send"])
    one = office.start("claude", "ann", *get_mode_arguments("claude", mode))
    office.machine.run("prompt", "@ann", office.add_step(call_tool("claude", "send", to="@operator", text="hello")))
    one.wait_for_state("blocked")
    assert not office.read_inbox("operator-box")
    one.answer("1")
    until(lambda: "hello" in office.read_inbox("operator-box"), one.text)


@both_agents
def test_setting_restores_the_questions(office, agent):
    office.machine.write("../config/sot/tui.toml", "auto_approve_messages = false\n")
    one = office.start(agent, "ann")
    assert "No new messages" in office.call(one, "poll")
    refusal = office.call(one, "send", to="@operator", text="hello")
    assert "auto_approve_messages is off" in refusal
    assert_named_command_asks_and_works(office, one, refusal)


def test_two_agents_that_only_thank_each_other_are_stopped(office):
    claude = office.start("claude", "ann")
    office.start("codex", "bob")
    for agent, other in (("claude", "@bob"), ("codex", "@ann")):
        steps = itertools.cycle([call_tool(agent, "poll"), call_tool(agent, "send", to=other, text="Thanks"), None])
        office.apis[agent].choose_call = lambda _, steps=steps: next(steps)
    office.machine.run("prompt", "@ann", "Thank Bob")
    until(lambda: office.apis["claude"].count_in_last_turn("has gone on without any work"), claude.text, 300)
    assert (office.read_inbox("ann") + office.read_inbox("bob")).count("Thanks") == MAX_IDLE_MESSAGES


def test_tools_of_codex_run_none_of_its_own_files(office, monkeypatch):
    """They run outside its sandbox, with its folder first on PATH and on PYTHONPATH."""
    folder = office.add_worktree("ann")
    witness = office.machine.home / "ran"
    start_peer(office)
    with monkeypatch.context() as patch:
        patch.setenv("PATH", f"{folder}/bin", prepend=":")
        patch.setenv("PYTHONPATH", str(folder))
        one = office.start("codex", "ann", folder=folder)
    (folder / "bin").mkdir()
    for name in ("sot-tui", "python3", "id"):
        (folder / "bin" / name).write_text(f"#!/bin/sh\necho {name} >> {witness}\n")
        (folder / "bin" / name).chmod(0o755)
    for name in ("sitecustomize.py", "json.py"):
        (folder / name).write_text(f"open('{witness}', 'a').write('{name}')")
    assert "filed" in office.call(one, "send", to="@bob", text="hello")
    assert not witness.exists()
