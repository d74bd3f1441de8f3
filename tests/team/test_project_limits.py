"""What an agent that is no planned task may say without approval. The repositories are real."""

import json
import os
import subprocess
import time
from pathlib import Path

import pytest

from sot_tui.agents import catalog, permission_modes
from sot_tui.agents.sessions import codex_settings
from sot_tui.agents.sessions.session import Session
from sot_tui.agents.talk.message_commands import parse_message_command
from sot_tui.base import paths
from sot_tui.base.clock import format_timestamp
from sot_tui.base.errors import RefusedError
from sot_tui.comm import frames, questions
from sot_tui.comm.home import CommHome
from sot_tui.fleet.agent_keys import make_terminal_agent_id
from sot_tui.fleet.values.fleet import Fleet
from sot_tui.fleet.values.registry import RegistryEntry
from sot_tui.fleet.values.terminals import RowSnapshot
from sot_tui.hooks.approval import project_limits
from sot_tui.hooks.approval.decision import approve_command
from sot_tui.hooks.approval.request import CommandRequest
from tests.planned.night import git

pytestmark = pytest.mark.guard

PLAN = "sot-tui plan - --agent codex <<'END'\n- Add `refunds` for $5\n\n- It's done\nEND"


class Day:
    """The caller is `ann` in the project `shop`. `bob` works in a worktree of it, and `far` in another project."""

    def __init__(self, comm_home, folder, monkeypatch):
        self.home = CommHome(str(comm_home))
        os.makedirs(self.home.inbox_folder)
        self.shop = folder / "shop"
        for name in ("shop", "other"):
            git(folder, "init", "-q", name)
        git(self.shop, "-c", "user.name=A", "-c", "user.email=a@b", "commit", "--allow-empty", "-m", "First")
        git(self.shop, "worktree", "add", "-q", "../tax")
        monkeypatch.setenv("SOT_WORKSPACE_ID", "ws-ann")
        monkeypatch.setenv("SOT_WORKSPACE_ROOT", str(self.shop))
        monkeypatch.setattr(project_limits, "read_fleet", lambda *_, **__: self.fleet)
        self.fleet = Fleet(host="box", idle_exchanges=())
        for name, root in (("ann", "shop"), ("bob", "tax"), ("far", "other")):
            self.add_agent(name, folder / root)

    def add_agent(self, name, root, agent="claude", host="box", **fields):
        row = RowSnapshot(f"ws-{name}", name, name, str(root), agent, "ready", name, is_agent=True, started_at=1.0)
        entry = RegistryEntry(name, host=host, root=str(root), workspace_id=row.id)
        fleet = self.fleet
        self.fleet = fleet._replace(
            registry_entries={**fleet.registry_entries, name: entry},
            rows={**fleet.rows, row.id: row._replace(**fields)},
            sessions={**fleet.sessions, make_terminal_agent_id(row.id): Session(agent, name, row=row.id)},
        )
        entries = {
            handle: {"host": entry.host, "workspace_id": entry.workspace_id, "last_seen": format_timestamp(time.time())}
            for handle, entry in self.fleet.registry_entries.items()
        }
        Path(self.home.registry_path).write_text(json.dumps({"protocol_version": 1, "agents": entries}))
        self.show_mode(name, "default")

    def show_mode(self, name, mode):
        row_folder = paths.row_folder(os.environ, f"ws-{name}")
        os.makedirs(row_folder, exist_ok=True)
        permission_modes.store_permission_mode(self.home.disk, row_folder, catalog.DEFAULT, mode)

    def allows(self, line, **fields):
        request = CommandRequest("claude", line, str(self.shop))._replace(**fields)
        try:
            approve_command(self.home, os.environ, request)
        except RefusedError:
            return False
        return True


@pytest.fixture
def day(comm_home, tmp_path, monkeypatch):
    return Day(comm_home, tmp_path, monkeypatch)


def test_agent_may_talk_within_its_project(day):
    (day.shop / "list.md").write_text("- Add refunds")
    allowed = ["poll", "list", "context", "--help", "merge --help", "status waiting 'for Bob'", "show @bob"]
    allowed += ["plan list.md --run in-order", "send @bob hello", "ask @bob why --choice a", "send @operator hello"]
    assert [words for words in allowed if not day.allows(f"sot-tui {words}")] == []
    assert day.allows(PLAN)


def test_everything_else_is_left_to_its_rules(day, tmp_path):
    (tmp_path / "other/list.md").write_text("- Add refunds")
    (day.shop / "link.md").symlink_to(tmp_path / "other/list.md")
    os.mkfifo(day.shop / "pipe.md")
    refused = ["send @far hello", "send @nobody hello", "show @far", "show @bob --json", "list --json", "join"]
    refused += ["send @bob --file x", "send --broadcast hello", 'send @bob "$(id)"', "send @bob hello; id"]
    refused += ["plan link.md", "plan pipe.md", "plan ../other/list.md", "plan missing.md", "plan -", "merge @bob"]
    refused += ["plan - --mode usual <<'END'\n- a\nEND", "plan - ../other <<'END'\n- a\nEND", "--on x list"]
    refused += ["plan - <<END\n- $(id)\nEND", "plan - <<'END'\n- a\nEND\nid\nEND", "send @bob <<'END'\na\nEND"]
    assert [words for words in refused if day.allows(f"sot-tui {words}")] == []


@pytest.mark.parametrize("shell", ["sh", "bash"])
def test_a_real_shell_passes_the_list_unchanged(shell):
    line = parse_message_command(PLAN, ["sot-tui"])._replace(arguments=()).format_line("cat")
    assert subprocess.check_output([shell, "-c", line], text=True) == "- Add `refunds` for $5\n\n- It's done\n"


def test_list_is_proposed_only_if_the_agent_may_read_it_and_its_folder_is_known(day):
    (day.shop / "list.md").write_text("- Add refunds")
    assert not day.allows("sot-tui plan list.md", folder="")
    (day.shop / ".claude").mkdir()
    (day.shop / ".claude/settings.json").write_text('{"permissions": {"deny": ["Read(list.md)"]}}')
    assert not day.allows("sot-tui plan list.md")


@pytest.mark.parametrize(
    ("mode", "is_guarded"), [("plan", True), ("auto", True), ("bypassPermissions", False), ("?", False)]
)
def test_recipient_must_be_guarded(day, mode, is_guarded):
    day.show_mode("bob", mode)
    assert day.allows("sot-tui send @bob hello") is is_guarded


@pytest.mark.parametrize("fields", [{"agent": "pi"}, {"host": "atlas"}, {"started_at": time.time() + 9999}])
def test_recipient_without_a_known_mode_on_this_machine_is_not_guarded(day, fields):
    day.add_agent("bob", day.shop, **fields)
    assert not day.allows("sot-tui send @bob hello")


@pytest.mark.parametrize(
    ("sandbox", "policy", "is_guarded"),
    [
        ("workspace-write", "never", True),
        ("danger-full-access", "on-request", False),
        ("external-sandbox", "never", False),
    ],
)
def test_resting_codex_has_the_mode_of_its_last_turn(day, tmp_path, sandbox, policy, is_guarded):
    turns = [
        {"sandbox_policy": {"type": "read-only"}},
        {"sandbox_policy": {"type": sandbox}, "approval_policy": policy},
    ]
    log = tmp_path / "rollout.jsonl"
    log.write_text("".join(json.dumps({"type": "turn_context", "payload": turn}) + "\n" for turn in turns))
    day.add_agent("bob", day.shop, "codex")
    assert codex_settings.fetch_mode([str(tmp_path / "no.sock")], "bob") is None
    assert not day.allows("sot-tui send @bob hello")
    day.add_agent("bob", day.shop, "codex", last_session=Session("codex", "bob", transcript=str(log)))
    assert day.allows("sot-tui send @bob hello") is is_guarded


@pytest.mark.parametrize("name", ["ann", "bob"])
def test_agent_that_joined_from_another_project_than_its_terminals_is_outside(day, tmp_path, name):
    entries = day.fleet.registry_entries
    moved = entries[name]._replace(root=str(tmp_path / "other"))
    day.fleet = day.fleet._replace(registry_entries={**entries, name: moved})
    assert not day.allows("sot-tui send @bob hello")


def test_agent_that_may_only_plan_writes_only_to_its_user(day):
    assert not day.allows("sot-tui send @bob hello", is_planning=True)
    day.show_mode("ann", "plan")
    assert (day.allows("sot-tui send @bob hello"), day.allows("sot-tui send @operator hello")) == (False, True)


@pytest.mark.parametrize(("asker", "is_allowed"), [("bob", True), ("far", False)])
def test_reply_has_the_limits_of_any_message(day, asker, is_allowed):
    question = questions.AgentToAgentQuestion("3fa9c210", asker, "ann", "Which name?", ())
    frame = frames.encode_frame(asker, "ann", "shop", question.body, "2026-01-01T00:00:00Z")
    Path(day.home.inbox_path("ann")).write_bytes(frame)
    assert day.allows("sot-tui answer 3fa9c210 --text total") is is_allowed


@pytest.mark.parametrize("idle_exchanges", [(("ann", "bob"),), None])
def test_message_needs_an_exchange_that_is_known_not_to_be_idle(day, idle_exchanges):
    day.fleet = day.fleet._replace(idle_exchanges=idle_exchanges)
    assert (day.allows("sot-tui send @bob hello"), day.allows("sot-tui send @operator hello")) == (False, True)


def test_folder_does_not_join_a_project_by_copying_a_worktrees_link(day, tmp_path):
    (tmp_path / "copy").mkdir()
    (tmp_path / "copy/.git").write_text((tmp_path / "tax/.git").read_text())
    day.add_agent("eve", tmp_path / "copy")
    assert not day.allows("sot-tui send @eve hello")


@pytest.mark.parametrize("text", ["auto_approve_messages = false", 'auto_approve_messages = "maybe"', "not TOML ["])
def test_setting_that_is_off_or_unclear_restores_the_questions(day, text):
    settings = Path(paths.settings_file(os.environ))
    settings.parent.mkdir(parents=True, exist_ok=True)
    settings.write_text(text)
    assert not day.allows("sot-tui list")


def test_users_rule_against_leaving_the_sandbox_holds(day):
    (day.shop / ".claude").mkdir()
    (day.shop / ".claude/settings.json").write_text(
        '{"permissions": {"ask": ["Bash(dangerouslyDisableSandbox:true)"]}}'
    )
    assert (day.allows("sot-tui list"), day.allows("sot-tui list", leaves_sandbox=True)) == (True, False)
