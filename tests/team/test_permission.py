"""What a planned task may say without approval, and what it is told about its list."""

import json
import os
import shlex
import subprocess
import sys
import tomllib

import pytest

from sot_tui.agents import catalog
from sot_tui.agents.sandboxes.interface import SANDBOX_VARIABLE
from sot_tui.agents.talk.message_commands import decode_arguments, parse_message_command
from sot_tui.base import program
from sot_tui.base.clock import format_timestamp
from sot_tui.comm import frames, names, questions
from sot_tui.comm.home import CommHome
from sot_tui.fleet.planned import task_file
from sot_tui.fleet.planned.task_file import RUNNING, StoredTask, TaskFileContents
from sot_tui.hooks import poll_permission, row_setup
from sot_tui.hooks.hook_input import parse_hook_input
from tests.planned.stand_ins import make_task
from tests.support.programs import IS_INSTALLED_IN_TEMPORARY_FOLDER, QUOTED_COMMAND


@pytest.fixture
def home(comm_home, tmp_path, monkeypatch):
    """The caller is the task `tax`. `vat` and `later` are in its list, and `stranger` is in another."""
    monkeypatch.setenv("XDG_STATE_HOME", str(tmp_path / "state"))
    monkeypatch.setenv("CLAUDE_CONFIG_DIR", str(tmp_path / "claude"))
    monkeypatch.setenv("CODEX_HOME", str(tmp_path / "codex"))
    monkeypatch.setenv("SOT_WORKSPACE_ID", "ws-tax")
    monkeypatch.setenv("SOT_WORKSPACE_ROOT", make_task().folder)
    home = CommHome(str(comm_home))
    os.makedirs(home.inbox_folder, exist_ok=True)
    host = names.get_configured_host_name(os.environ, home.procs)
    entries = {
        name: {"host": host, "workspace_id": f"ws-{name}", "last_seen": format_timestamp(home.clock.now())}
        for name in ("tax", "vat", "stranger")
    }
    with open(home.registry_path, "w") as file:
        json.dump({"protocol_version": 1, "agents": entries}, file)
    running = (
        StoredTask(make_task("tax"), RUNNING, row="ws-tax"),
        StoredTask(make_task("later")),
        StoredTask(make_task("stranger", planned_at=1.0), RUNNING, row="ws-stranger"),
        StoredTask(make_task("other", planned_at=1.0)),
    )
    finished = (StoredTask(make_task("vat"), RUNNING, row="ws-vat"),)
    task_file.write_task_file(home, os.environ, TaskFileContents(running, finished=finished))
    return home


def approve(home, line):
    assert os.environ["SOT_COMM_HOME"] == home.path
    event = parse_hook_input(json.dumps({"tool_name": "Bash", "tool_input": {"command": line}}).encode())
    output = (poll_permission.build_auto_approval(event, os.environ) or {}).get("hookSpecificOutput", {})
    return output.get("updatedInput", {}).get("command", "")


def read_as_shell(line, shell="sh"):
    return subprocess.check_output([shell, "-c", f"printf '%s\\0' {line}"], text=True).split("\0")[:-1]


ALLOWED = [
    "sot-tui list",
    "sot-tui status working 'rounding taxes'",
    "sot-tui send @vat 'it'\\''s now `total`; use $(that) && go\nsecond line'",
    'sot-tui send @vat "don\'t wait!"',
    "sot-tui send @operator the table is dropped",
    "sot-tui send @shop/later 'it fails, and says why'",
    "sot-tui ask @operator 'Ship it?' --choice yes --choice no",
    r"sot-tui send @vat 'a\' b '\d+ \\ c'",
    r'sot-tui send @vat "\`total\` costs \$5, \"net\" \\ \d"',
    "sot-tui send @vat '--dry-run is gone'",
    "sot-tui send @vat '- one\n- two'",
    "sot-tui send @vat -- --file notes.md",
]


@pytest.mark.parametrize("line", ALLOWED)
def test_task_may_talk_to_the_user_and_its_own_list(home, line):
    assert shlex.split(approve(home, line)) == [program.stable_executable_path(os.environ), *read_as_shell(line)[1:]]


@pytest.mark.parametrize("line", ALLOWED)
@pytest.mark.parametrize("shell", ["sh", "bash"])
def test_a_real_shell_reads_the_same_words(line, shell):
    assert tuple(read_as_shell(line, shell)[1:]) == parse_message_command(line, ["sot-tui"]).arguments


@pytest.mark.parametrize("line", ALLOWED)
def test_message_leaves_the_sandbox_without_any_special_character(home, monkeypatch, line):
    monkeypatch.setenv(SANDBOX_VARIABLE, "1")
    _, *arguments = read_as_shell(approve(home, line))
    assert shlex.join(arguments) == " ".join(arguments)
    assert decode_arguments(arguments) == read_as_shell(line)[1:]


@pytest.mark.parametrize(
    ("words", "cause"),
    [("@stranger hi", "tasks of its list"), ("@vat --file x", "option --file"), ('@vat "`id`"', "shell syntax")],
)
@pytest.mark.usefixtures("home")
def test_refusal_names_its_cause_only_where_nobody_can_be_asked(monkeypatch, words, cause):
    call = {"tool_name": "Bash", "tool_input": {"command": f"sot-tui send {words}"}}
    event = parse_hook_input(json.dumps(call).encode())
    assert poll_permission.build_auto_approval(event, os.environ) is None
    monkeypatch.setenv(SANDBOX_VARIABLE, "1")
    answer = poll_permission.build_auto_approval(event, os.environ)["hookSpecificOutput"]
    assert answer["permissionDecision"] == "deny"
    assert cause in answer["permissionDecisionReason"]


@pytest.mark.parametrize(
    ("agent", "line", "is_allowed"),
    [
        ("claude", "make *", True),
        ("claude", "make all", False),
        ("claude", "make *; id", False),
        ("codex", "make *", False),
    ],
)
def test_plan_allows_exactly_the_check(home, agent, line, is_allowed):
    assert approve(home, line) == ""
    task = StoredTask(make_task(agent=agent, allowed_check="make *"), RUNNING, row="ws-tax")
    task_file.write_task_file(home, os.environ, TaskFileContents((task,)))
    assert approve(home, line) == (line if is_allowed else "")


def test_check_of_a_sandboxed_task_runs_under_the_name_of_a_shell(home, monkeypatch):
    monkeypatch.setenv(SANDBOX_VARIABLE, "1")
    task = StoredTask(make_task(allowed_check="CI=1 make"), RUNNING, row="ws-tax")
    task_file.write_task_file(home, os.environ, TaskFileContents((task,)))
    assert approve(home, "CI=1 make") == "/bin/sh -c 'CI=1 make'"


@pytest.mark.parametrize(
    "line",
    [
        "sot-tui send @stranger hi",
        "sot-tui send @shop/other hi",
        "sot-tui send @nobody hi",
        "sot-tui send vat hi",
        "sot-tui send --broadcast hi",
        "sot-tui send @vat --file notes.md",
        "sot-tui send @vat '--file' notes.md",
        "sot-tui send @vat $(cat notes.md)",
        'sot-tui send @vat "$HOME"',
        'sot-tui send @vat "`id`"',
        "sot-tui send @vat *",
        "sot-tui send @vat ~",
        r'sot-tui send @vat "\\`id`"',
        r"sot-tui send @vat 'a\'; id; '",
        "sot-tui send @vat '--file=my notes.md'",
        "sot-tui send --encoded 40766174 6869",
        "sot-tui ask @vat why --choice -- --wait",
        "sot-tui send @vat hi; touch x",
        "sot-tui send @vat hi && touch x",
        "sot-tui send @vat hi\ntouch x",
        "sot-tui send @vat hi > x",
        "sot-tui send @vat 'open",
        "X=1 sot-tui send @vat hi",
        "./sot-tui list",
        "sot-tui",
        "sot-tui list --json",
        "sot-tui context",
        "sot-tui send --help",
        "sot-tui show @vat",
        "sot-tui plan - <<'END'\n- More\nEND",
        "sot-tui status stop",
        "sot-tui ask @vat why --wait",
        "sot-tui answer 3fa9c210 1",
        "sot-tui merge @vat",
    ],
)
def test_nothing_else_is_allowed(home, line):
    assert approve(home, line) == ""


@pytest.mark.parametrize(("asker", "is_allowed"), [("vat", True), ("stranger", False)])
def test_task_may_answer_only_its_own_list(home, asker, is_allowed):
    question = questions.AgentToAgentQuestion("3fa9c210", asker, "tax", "Which name?", ())
    with open(home.inbox_path("tax"), "wb") as inbox:
        inbox.write(frames.encode_frame(asker, "tax", "shop", question.body, "2026-01-01T00:00:00Z"))
    assert bool(approve(home, "sot-tui answer 3fa9c210 --text 'total'")) is is_allowed


@pytest.mark.guard
def test_task_does_not_get_the_wider_limits_if_the_tasks_cannot_be_read(home, tmp_path):
    assert approve(home, "sot-tui list")
    (tmp_path / "state/sot/tui/tasks.json").write_text("{damaged")
    assert (approve(home, "sot-tui list"), approve(home, "sot-tui context")) == ("", "")


@pytest.mark.parametrize(
    ("settings", "is_allowed"),
    [
        ('{"permissions": {"deny": ["Bash(sot-tui send:*)"]}}', False),
        ('{"permissions": {"ask": ["Bash(sot-tui *)"]}}', False),
        ('{"permissions": {"deny": ["Bash(* @vat *)"]}}', False),
        ('{"permissions": {"deny": ["Bash"]}}', False),
        ("{damaged", False),
        ('{"permissions": {"deny": ["Bash(sot-tui merge:*)", "Bash(so:*)", "Read"]}}', True),
    ],
)
def test_rules_of_the_user_win(home, tmp_path, settings, is_allowed):
    (tmp_path / "claude").mkdir()
    (tmp_path / "claude/settings.json").write_text(settings)
    assert bool(approve(home, "sot-tui send @vat hi")) is is_allowed


@pytest.mark.parametrize(
    ("row", "words", "code"),
    [("ws-tax", "send @vat hi", 0), ("ws-tax", "send @stranger hi", 1), ("ws-by-hand", "context", 1)],
)
@pytest.mark.usefixtures("home")
@pytest.mark.slow  # CI runs the quick tests below the temporary folder, where nothing is approved
def test_helper_of_an_earlier_release_gets_only_the_approvals_of_a_task(monkeypatch, row, words, code):
    monkeypatch.setenv("SOT_WORKSPACE_ID", row)
    command = [sys.executable, "-P", "-m", "sot_tui.hooks.task_permission"]
    result = subprocess.run(command, input=f"{QUOTED_COMMAND} {words}", text=True, capture_output=True, check=False)
    assert (result.returncode, result.stderr) == (1 if IS_INSTALLED_IN_TEMPORARY_FOLDER else code, "")


def test_codex_is_briefed_after_the_users_own_instructions(home, tmp_path):
    (tmp_path / "codex").mkdir()
    (tmp_path / "codex/config.toml").write_text('developer_instructions = "Be brief."')
    option, setting, *_ = row_setup.build_launch_arguments(home, catalog.BUILT_IN["codex"], os.environ, str(tmp_path))
    text = tomllib.loads(setting)["developer_instructions"]
    assert option == "-c"
    assert text.startswith("Be brief.\n\nYou work on the task shop/tax")
    assert "status" not in text


@pytest.mark.guard
def test_codex_is_not_briefed_if_the_users_own_instructions_cannot_be_read(home, tmp_path):
    (tmp_path / "codex").mkdir()
    (tmp_path / "codex/config.toml").write_text('developer_instructions = "Be brief."\nnot TOML')
    arguments = row_setup.build_launch_arguments(home, catalog.BUILT_IN["codex"], os.environ, str(tmp_path))
    assert arguments == ("-c", "check_for_update_on_startup=false")


@pytest.mark.parametrize("project", ["shop", "customer-portal-api", "a-project-with-a-very-long-name-indeed"])
def test_worktrees_differ_from_their_project_and_from_each_other(project):
    folders = [project, f"{project}-wt-let-coupons-expire", f"{project}-wt-let-coupons-exceed"]
    handles = [names.derive_handle(f"/src/{folder}", "a host with a long name", 1) for folder in folders]
    assert len(set(handles)) == 3
    assert all(map(names.is_valid_handle, handles))
