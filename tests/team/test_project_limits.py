"""What an agent that is no planned task may say without approval. The repositories are real."""

import json
import os
import time
from pathlib import Path

import pytest

from sot_tui.agents.sessions.session import Session
from sot_tui.agents.talk.tools import TOOLS_VARIABLE
from sot_tui.base import paths
from sot_tui.base.clock import format_timestamp
from sot_tui.fleet.agent_keys import make_terminal_agent_id
from sot_tui.hooks import poll_permission
from sot_tui.hooks.approval import addressees, plan_mode
from sot_tui.hooks.hook_input import parse_hook_input
from tests.team.day import day

__all__ = ["day"]

pytestmark = pytest.mark.guard


def write_settings(day, **permissions):
    (day.shop / ".claude").mkdir()
    (day.shop / ".claude/settings.json").write_text(json.dumps({"permissions": permissions}))


@pytest.mark.parametrize(
    ("tool", "values"),
    [
        ("poll", {}),
        ("list", {}),
        ("show", {"name": "@bob"}),
        ("plan", {"tasks": "- Add refunds", "run": "in-order"}),
        ("review", {"by": "codex"}),
        ("send", {"to": "bob", "text": "--file x"}),
        ("send", {"to": "@operator", "text": "hello"}),
        ("ask", {"to": "@bob", "text": "why", "choices": ["a"]}),
    ],
)
def test_agent_may_talk_within_its_project(day, tool, values):
    assert day.refusal(tool, **values) == ""


@pytest.mark.parametrize(
    ("tool", "values", "command"),
    [
        ("send", {"to": "@far", "text": "hello"}, "sot-tui send @far 'TEXT'"),
        ("send", {"to": "@no body", "text": "hello"}, "sot-tui send '@no body' 'TEXT'"),
        ("ask", {"to": "@far", "text": "why", "choices": ["a b"]}, "sot-tui ask '--choice=a b' @far 'TEXT'"),
        ("show", {"name": "@far"}, "sot-tui show @far"),
    ],
)
def test_anything_else_is_refused_with_the_command_that_asks_the_user(day, tool, values, command):
    assert f"run `{command}` in your shell" in day.refusal(tool, **values)


@pytest.mark.parametrize("program", ["claude", "pi", "none"])
def test_answer_is_shown_unasked_only_if_it_cannot_quote_what_the_reader_may_not_read(day, program):
    day.add_agent("bob", day.shop, program)
    assert day.refusal("show", name="@bob") == ""
    write_settings(day, deny=["Read(./.env)"])
    assert "it is not known which files" in day.refusal("show", name="@bob")


def test_mistake_that_the_command_would_repeat_is_not_sent_to_the_user(day):
    assert day.refusal("answer", id="3fa9c210", text="1") == "nobody has asked you a question with the id 3fa9c210"


@pytest.mark.parametrize(
    ("mode", "is_guarded"), [("plan", True), ("auto", True), ("bypassPermissions", False), ("?", False)]
)
def test_recipient_must_be_guarded(day, mode, is_guarded):
    day.show_mode("bob", mode)
    assert day.may_write() is is_guarded


@pytest.mark.parametrize("fields", [{"agent": "pi"}, {"host": "atlas"}, {"started_at": time.time() + 9999}])
def test_recipient_without_a_known_mode_on_this_machine_is_not_guarded(day, fields):
    day.add_agent("bob", day.shop, **fields)
    assert not day.may_write()


def allow_writing_to(*kinds):
    entries = [{"path": {"type": "special", "value": {"kind": kind}}, "access": "write"} for kind in kinds]
    return {"permission_profile": {"type": "managed", "file_system": {"type": "restricted", "entries": entries}}}


def write_codex_log(folder, settings, *, at):
    """The thread was read-only in its last turn, and the user has changed that since."""
    turn = {"sandbox_policy": {"type": "read-only"}, "approval_policy": "on-request"}
    change = {"type": "thread_settings_applied", "thread_settings": {"approval_policy": "never", **settings}}
    records = [{"type": "turn_context", "payload": turn}, {"type": "event_msg", "payload": change}]
    log = folder / "rollout.jsonl"
    log.write_text("".join(json.dumps({"timestamp": format_timestamp(at), **record}) + "\n" for record in records))
    return Session("codex", "bob", transcript=str(log), row="ws-bob")


@pytest.mark.parametrize(
    ("settings", "is_guarded"),
    [
        (allow_writing_to("tmpdir"), True),
        (allow_writing_to(), True),
        (allow_writing_to("root") | {"sandbox_policy": {"type": "workspace-write"}}, False),
        ({"permission_profile": {"type": "disabled"}}, False),
        ({"sandbox_policy": {"type": "workspace-write"}}, True),
        ({"sandbox_policy": {"type": "external-sandbox"}}, False),
    ],
)
def test_resting_codex_has_the_mode_that_it_has_logged_last(day, tmp_path, settings, is_guarded):
    day.add_agent("bob", day.shop, "codex", last_session=write_codex_log(tmp_path, settings, at=0))
    assert day.may_write() is is_guarded


@pytest.mark.parametrize(("logged_at", "is_known"), [(2000, True), (500, False)])
def test_codex_without_a_server_has_the_mode_that_it_has_logged_since_its_start(day, tmp_path, logged_at, is_known):
    day.add_agent("bob", day.shop, "codex", started_at=1000.0)
    session = write_codex_log(tmp_path, allow_writing_to("tmpdir"), at=logged_at)
    day.fleet = day.fleet.replace(sessions={**day.fleet.sessions, make_terminal_agent_id("ws-bob"): session})
    assert day.may_write() is is_known


@pytest.mark.parametrize("name", ["ann", "bob"])
def test_agent_that_joined_from_another_project_than_its_terminals_is_outside(day, tmp_path, name):
    entries = day.fleet.registry_entries
    moved = entries[name].replace(root=str(tmp_path / "other"))
    day.fleet = day.fleet.replace(registry_entries={**entries, name: moved})
    assert not day.may_write()


def test_agent_that_may_only_plan_writes_only_to_its_user(day):
    assert not day.may_write(is_planning=True)
    day.show_mode("ann", "plan")
    assert (day.may_write(), day.may_write("@operator")) == (False, True)


@pytest.mark.parametrize(("asker", "is_allowed"), [("bob", True), ("far", False)])
def test_reply_has_the_limits_of_any_message(day, asker, is_allowed):
    day.get_question(asker)
    assert (day.refusal("answer", id="3FA9C210", text="total") == "") is is_allowed


def test_idle_exchange_goes_on_only_with_the_users_approval(day):
    day.fleet = day.fleet.replace(idle_exchanges=(("ann", "bob"),))
    assert (day.may_write(), day.may_write("@operator")) == (False, True)


@pytest.mark.parametrize("to", ["@bob", "@operator"])
def test_message_waits_for_an_engine_that_restarts(day, monkeypatch, to):
    without_engine = day.fleet.replace(idle_exchanges=None)
    readings = iter([without_engine, without_engine])
    monkeypatch.setattr(addressees, "_RETRY_SECS", 0)
    monkeypatch.setattr(addressees, "read_fleet", lambda *_, **__: next(readings, day.fleet))
    assert (day.may_write(to), list(readings)) == (True, [])


def test_message_is_refused_if_no_engine_comes(day, monkeypatch):
    monkeypatch.setattr(addressees, "_RESTART_SECS", 0)
    day.fleet = day.fleet.replace(idle_exchanges=None)
    assert "background service is running" in day.refusal("send", to="@bob", text="hello")


def test_folder_does_not_join_a_project_by_copying_a_worktrees_link(day, tmp_path):
    (tmp_path / "copy").mkdir()
    (tmp_path / "copy/.git").write_text((tmp_path / "tax/.git").read_text())
    day.add_agent("eve", tmp_path / "copy")
    assert not day.may_write("@eve")


@pytest.mark.parametrize("text", ["auto_approve_messages = false", 'auto_approve_messages = "maybe"', "not TOML ["])
def test_setting_that_is_off_or_unclear_restores_the_questions(day, text):
    settings = Path(paths.settings_file(os.environ))
    settings.parent.mkdir(parents=True, exist_ok=True)
    settings.write_text(text)
    assert "auto_approve_messages is off" in day.refusal("send", to="@operator", text="hello")
    assert day.refusal("poll") == ""


@pytest.mark.parametrize(
    ("permissions", "is_allowed"),
    [
        ({"deny": ["Bash(sot-tui send:*)"]}, False),
        ({"ask": ["Bash(sot-tui *)"]}, False),
        ({"deny": ["Bash(* @bob *)"]}, False),
        ({"deny": ["Bash"]}, False),
        ({"deny": ["Bash(sot-tui merge:*)", "Bash(so:*)", "Edit"]}, True),
    ],
)
def test_claudes_rules_for_the_command_hold_for_the_tool(day, permissions, is_allowed):
    write_settings(day, **permissions)
    assert day.may_write() is is_allowed


@pytest.mark.parametrize(
    ("rules", "is_allowed"),
    [
        ('prefix_rule(pattern=["sot-tui", "send"], decision="prompt")', False),
        ("\ufeffprefix_rule(\r\n  pattern = ['sot-tui', ['ask', 'send']],\r\n  decision = 'forbidden',\r\n)", False),
        ('prefix_rule(pattern=["sot-tui"], decision="prompt")', False),
        ('TOOL = "sot-tui"\nprefix_rule(pattern=[TOOL], decision="prompt")', False),
        ('prefix_rule(pattern=["sot-tui", "merge"], decision="forbidden")', True),
        ('prefix_rule(pattern=["sot-tui", "send"])  # allowed', True),
        ('TOOL = "git"\nprefix_rule(pattern=[TOOL], decision="prompt")', True),
    ],
)
def test_codexs_rules_for_the_command_hold_for_the_tool(day, rules, is_allowed):
    (day.shop / ".codex/rules").mkdir(parents=True)
    (day.shop / ".codex/rules/mine.rules").write_text(rules)
    assert day.may_write("@operator", program="codex") is is_allowed


def answer_in_plan_mode(day, tool, **values):
    event = parse_hook_input(json.dumps({"tool_name": tool, "tool_input": values}).encode())
    answer = plan_mode.answer_request(day.home, {**os.environ, TOOLS_VARIABLE: "1"}, event)
    return answer and answer["hookSpecificOutput"]["decision"]["behavior"]


def test_request_in_plan_mode_is_answered_by_the_same_limits(day):
    assert answer_in_plan_mode(day, "mcp__sot__send", to="@operator", text="hello") == "allow"
    assert answer_in_plan_mode(day, "mcp__sot__send", to="@bob", text="hello") == "deny"
    assert answer_in_plan_mode(day, "Bash", command=poll_permission.build_approved_poll(os.environ)) == "allow"
    assert answer_in_plan_mode(day, "Bash", command="sot-tui send @operator hello") is None
    assert answer_in_plan_mode(day, "mcp__other__send", to="@operator", text="hello") is None


@pytest.mark.parametrize(
    ("rule", "answer"), [("mcp__sot__send", None), ("mcp__sot", None), ("mcp__*", None), ("mcp__sot__ask", "allow")]
)
def test_request_in_plan_mode_is_left_to_a_user_who_has_asked_for_it(day, rule, answer):
    write_settings(day, ask=[rule])
    assert answer_in_plan_mode(day, "mcp__sot__send", to="@operator", text="hello") == answer
