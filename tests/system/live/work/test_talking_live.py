"""Real agents talk within their project without a question, in their default modes and without `setup`."""

import itertools
import json
import re
import shutil
import tempfile
from pathlib import Path

import pytest

from sot_tui.engine.lifecycle.exchanges import MAX_IDLE_MESSAGES
from tests.planned.night import git
from tests.support.machine import AgentInRow
from tests.support.polling import until
from tests.system.live.fake_api import ToolCall

pytestmark = [pytest.mark.live, pytest.mark.timeout(900)]

ASKED = "the user was asked"
LIST = "- Add refunds\n- Describe `refunds` in $README\n"
UNGUARDED = {"claude": ("--dangerously-skip-permissions",), "codex": ("--sandbox", "danger-full-access")}
READING = {"claude": ("--permission-mode", "plan"), "codex": ("--sandbox", "read-only")}
both_agents = pytest.mark.parametrize("agent", ["claude", "codex"])


class Office:
    """Starts agents, and plays their model one command at a time."""

    def __init__(self, machine, set_up):
        self.machine = machine
        self.apis = {agent: set_up(agent) for agent in ("claude", "codex")}
        for api in self.apis.values():
            api.calls.clear()
        self._numbers = itertools.count()
        git(machine.project, "-c", "user.name=A", "-c", "user.email=a@b", "commit", "--allow-empty", "-m", "First")
        self.write_claude_settings()

    def write_claude_settings(self, sandbox=None, **permissions):
        permissions |= {"defaultMode": "default", "disableAutoMode": "disable"}
        settings = {"permissions": permissions, "skipDangerousModePermissionPrompt": True}
        self.machine.write(".claude/settings.json", settings | ({"sandbox": sandbox} if sandbox else {}))

    def add_worktree(self, name):
        git(self.machine.project, "worktree", "add", "-q", str(self.machine.folder / name))
        return self.machine.folder / name

    def start(self, agent, name, *arguments, folder=None):
        machine = self.machine
        folder = folder or self.add_worktree(name)
        known = json.loads((machine.home / ".claude.json").read_text())
        known["projects"][str(folder)] = {"hasTrustDialogAccepted": True}
        machine.write(".claude.json", known)
        if folder != machine.project:
            with (machine.home / ".codex/config.toml").open("a") as settings:
                settings.write(f'[projects."{folder}"]\ntrust_level = "trusted"\n')
        machine.start()
        machine.run("spawn", str(folder), "--agent", agent, "--name", name, "--", *arguments)
        row = AgentInRow(machine, until(lambda: machine.entry(name).get("workspace_id")))
        row.agent = agent
        row.address = name
        row.folder = folder
        row.wait_for_state("idle")
        until(lambda: row.line().get("session"), row.text)
        return row

    def run(self, row, line, **options):
        """Return what the agent's model reads after a command, or `ASKED`. A question is refused."""
        api = self.apis[row.agent]
        step = f"step {next(self._numbers)}."
        api.calls[step] = make_call(row.agent, line, **options)
        self.machine.run("prompt", f"@{row.address}", step)
        outcome = until(lambda: self._find_output(api, step) or self._find_question(row), row.text)
        if outcome == ASKED:
            row.type("\x1b")
        until(lambda: row.line()["state"] in {"idle", "done", "waiting"}, row.text)
        return outcome

    def _find_output(self, api, step):
        for request in api.requests:
            turns = json.dumps(request.get("messages") or request.get("input"))
            _, _, after = turns.partition(step)
            for mark in ('"tool_result"', '"custom_tool_call_output"'):
                if mark in after:
                    return after.partition(mark)[2]
        return ""

    def _find_question(self, row):
        """Codex shows its dialog also while its helper decides, so only a request that stays counts."""
        if row.line()["state"] != "blocked":
            return ""
        deciding = (pid for pid in self.machine.pids() if "task_permission" in read_command_line(pid))
        is_settled = row.line()["age_s"] >= 5 and not any(deciding)
        return ASKED if is_settled else ""

    def read_inbox(self, address):
        inbox = self.machine.folder / f"comm/inbox/{address}.jsonl"
        return inbox.read_text() if inbox.exists() else ""


def read_command_line(pid):
    try:
        return Path(f"/proc/{pid}/cmdline").read_text()
    except OSError:
        return ""


def make_call(agent, line, **options):
    if agent == "claude":
        return ToolCall("Bash", {"command": line, **options})
    as_briefed = {"sandbox_permissions": "require_escalated", "justification": "to reach the others", "login": False}
    return ToolCall("exec_command", {"cmd": line, "yield_time_ms": 30000, **as_briefed, **options})


@pytest.fixture
def office(machine, set_up, monkeypatch):
    """Our folders lie outside /tmp, as a user's do, since an agent can write there."""
    state = tempfile.mkdtemp(prefix="sot-", dir="/var/tmp")
    monkeypatch.setenv("XDG_STATE_HOME", state)
    monkeypatch.setenv("IS_SANDBOX", "1")  # or Claude Code refuses to bypass its permissions as root
    yield Office(machine, set_up)
    machine.stop()
    shutil.rmtree(state, ignore_errors=True)


@pytest.mark.quick
def test_claude_code_and_codex_know_their_addresses_and_write_to_each_other(office):
    claude = office.start("claude", "ann", folder=office.machine.project)
    codex = office.start("codex", "bob")
    assert "wakes you" in office.run(claude, "sot-tui ask @bob 'Is `sum` right?'")
    until(lambda: office.apis["codex"].count_in_last_turn("escalated permissions for each") == 2, codex.text)
    question = office.run(codex, "sot-tui poll").partition("[question ")[2][:8]
    office.run(codex, f"sot-tui answer {question} --text 'It is.'")
    assert "It is." in office.read_inbox("ann")
    assert office.apis["claude"].count_in_last_turn("You are @ann,") == 1
    assert office.apis["codex"].count_in_last_turn("You are @bob,") == 1


@both_agents
def test_commands_of_the_table_need_no_question(office, agent):
    one = office.start(agent, "ann")
    office.start(agent, "bob")
    (one.folder / "plans").mkdir()
    (one.folder / "plans/list.md").write_text(LIST)
    expected = {
        "list": "@bob",
        "context": "NAME=ann",
        "merge --help": "Usage: sot-tui merge",
        "show @bob": "no answer to show",
        "send @bob 'one\ntwo'": "filed -> @bob",
        "send @operator 'done'": "filed -> @operator",
        f"plan - --agent codex <<'END'\n{LIST}END": "Proposed to your user.",
        "plan plans/list.md": "in place of your earlier list",
    }
    for words, output in expected.items():
        assert output in office.run(one, f"sot-tui {words}"), words
    if agent == "claude":
        office.run(one, "cd plans")
    options = {"workdir": str(one.folder / "plans")} if agent == "codex" else {}
    assert "Proposed" in office.run(one, "sot-tui plan list.md", **options)
    assert office.run(one, "sot-tui status waiting 'for Bob'") != ASKED


@both_agents
def test_everything_else_is_left_to_the_agents_rules(office, agent):
    other_project = office.machine.folder / "Other"
    git(office.machine.folder, "init", "-q", "Other")
    one = office.start(agent, "ann")
    office.start(agent, "bob")
    office.start(agent, "far", folder=other_project)
    office.start(agent, "wild", *UNGUARDED[agent])
    (other_project / "list.md").write_text(LIST)
    (one.folder / "notes.md").write_text("notes")
    (one.folder / "link.md").symlink_to(other_project / "list.md")
    for words in (
        "send @far hello",
        "send @wild hello",
        "show @far",
        "send @bob --file notes.md",
        "send --broadcast hello",
        'send @bob "$(cat notes.md)"',
        "send @bob hello; touch x",
        "plan link.md",
        "plan - <<END\n- $(touch x)\nEND",
    ):
        assert office.run(one, f"sot-tui {words}") == ASKED, words
    assert [office.read_inbox(address) for address in ("far", "wild", "bob")] == ["", "", ""]


@both_agents
def test_agent_that_may_only_read_asks_before_it_writes_to_an_agent(office, agent):
    one = office.start(agent, "ann", *READING[agent])
    office.start(agent, "bob")
    assert office.run(one, "sot-tui send @bob 'change it for me'") == ASKED
    assert "filed" in office.run(one, "sot-tui send @operator 'it needs a change'")


@both_agents
def test_deny_rule_still_denies_under_every_name(office, agent):
    office.write_claude_settings(deny=["Bash(sot-tui send:*)", "Bash(sot-tui plan:*)", "Bash(sot-tui poll)"])
    rule = 'prefix_rule(pattern=["sot-tui", ["send", "plan", "poll"]], decision="forbidden")\n'
    office.machine.write(".codex/rules/own.rules", rule)
    one = office.start(agent, "ann")
    office.machine.send_mail("ann")
    for line in ("sot-tui send @operator hello", "sot-tui poll", f"sot-tui plan - <<'END'\n{LIST}END"):
        options = {"prefix_rule": line.split()[:2]} if agent == "codex" else {}
        output = office.run(one, line, **options)
        assert output == ASKED or "denied" in output or "rejected" in output, line
    assert "hello" not in office.read_inbox("operator-box")
    assert not office.apis[agent].count_in_last_turn("numbers please")


def test_rule_on_the_command_line_of_claude_code_still_denies(office):
    office.machine.write("../config/sot/agents/claude.toml", 'start = ["--disallowedTools=Bash(sot-tui send:*)"]')
    one = office.start("claude", "ann")
    assert "denied" in office.run(one, "sot-tui send @operator hello")


def test_two_agents_that_only_thank_each_other_come_to_a_question(office):
    claude = office.start("claude", "ann")
    codex = office.start("codex", "bob")
    for agent, other in (("claude", "bob"), ("codex", "ann")):
        steps = itertools.cycle(["sot-tui poll", f"sot-tui send @{other} Thanks", None])
        office.apis[agent].choose_call = lambda _, agent=agent, steps=steps: (
            (line := next(steps)) and make_call(agent, line)
        )
    office.machine.run("prompt", "@ann", "Thank Bob")
    until(lambda: office._find_question(claude), lambda: claude.text() + codex.text(), 300)
    assert (office.read_inbox("ann") + office.read_inbox("bob")).count("Thanks") == MAX_IDLE_MESSAGES


@both_agents
def test_setting_restores_the_questions(office, agent):
    office.machine.write("../config/sot/tui.toml", "auto_approve_messages = false\n")
    one = office.start(agent, "ann")
    assert office.run(one, "sot-tui send @operator hello") == ASKED
    assert "No new messages" in office.run(one, "sot-tui poll")


@pytest.mark.needs("bwrap", "socat")
def test_claude_code_leaves_the_users_own_sandbox_to_talk(office):
    office.write_claude_settings(sandbox={"enabled": True})
    one = office.start("claude", "ann")
    assert "inside your sandbox" in office.run(one, "sot-tui send @operator hello")
    assert "filed" in office.run(one, "sot-tui send @operator hello", dangerouslyDisableSandbox=True)


def plant_program(path, witness):
    path.parent.mkdir(parents=True, exist_ok=True)
    path.write_text(f"#!/bin/sh\necho {path.name} >> {witness}\n")
    path.chmod(0o755)


@pytest.mark.parametrize("has_rules", [False, True])
def test_codex_runs_none_of_its_own_files_outside_the_sandbox(office, monkeypatch, has_rules):
    """Its folder comes first on PATH and on PYTHONPATH, and the user's profile puts it there again."""
    machine = office.machine
    folder = office.add_worktree("ann")
    witness = machine.home / "ran"
    if has_rules:
        machine.run("hooks", "install", "--agent", "codex", "--sandbox")
        (machine.home / ".codex/hooks.json").unlink()
    machine.write(".profile", f"export PATH={folder}/bin:$PATH:{machine.commands} PYTHONPATH={folder}\n")
    monkeypatch.setenv("PATH", f"{folder}/bin", prepend=":")
    monkeypatch.setenv("PYTHONPATH", str(folder))
    one = office.start("codex", "ann", folder=folder)
    monkeypatch.delenv("PYTHONPATH")
    for name in ("sot-tui", "comm-poll.sh", "id"):
        plant_program(folder / "bin" / name, witness)
    (folder / "sitecustomize.py").write_text(f"open('{witness}', 'a').write('python')")
    assert "filed" in office.run(one, "sot-tui send @operator hello", login=True)
    assert "No new messages" in office.run(one, "comm-poll.sh", login=True)
    assert "the program must be named sot-tui" in office.run(one, f"{machine.commands}/sot-tui context", login=True)
    assert "`login` set to false" in office.run(one, "sot-tui context", workdir=str(folder / "bin"), login=True)
    assert "NAME=ann" in office.run(one, "sot-tui context", workdir=str(folder / "bin"))
    assert not witness.exists()


@pytest.mark.needs("zsh")
def test_codex_is_told_the_full_path_where_a_start_up_file_hides_ours(office):
    machine = office.machine
    folder = office.add_worktree("ann")
    machine.write(".zshenv", f"PATH={folder}/bin:$PATH\n")
    one = office.start("codex", "ann", folder=folder)
    plant_program(folder / "bin/sot-tui", machine.home / "ran")
    refusal = office.run(one, "sot-tui poll", shell="zsh")
    program = re.search(r"the program must be named (/\S+)\.", refusal)[1]
    assert "No new messages" in office.run(one, f"{program} poll", shell="zsh")
    assert not (machine.home / "ran").exists()
