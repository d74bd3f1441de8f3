"""Which programs may run in a row, with which arguments and environment."""

import os
import subprocess
from copy import replace
from pathlib import Path

import pytest

from sot_tui.agents import catalog, conversations
from sot_tui.agents.doors import own_server
from sot_tui.agents.installed import AgentUnavailable
from sot_tui.base import paths
from sot_tui.comm.home import CommHome
from sot_tui.engine.terminals import launch
from sot_tui.engine.terminals.environment import agent_environment
from sot_tui.engine.terminals.environment.agent_shell import AgentShell
from sot_tui.engine.terminals.row import Row, generate_run_id

HERE = agent_environment.EngineLocations("/h/.sot-comm", "box", "/run/user/1/sot/sessions/sot.sock", "/opt/sot/bin")
ROW = Row("ws-api-1", "api", "api", "/src/api", 1, agent="claude", agent_name="api-box")


@pytest.fixture
def programs(private_folder: Path) -> dict[str, str]:
    """Return an environment whose PATH holds a claude and a codex."""
    folder = private_folder / "bin"
    folder.mkdir()
    for name in ("claude", "codex"):
        (folder / name).write_text("#!/bin/sh\n")
        (folder / name).chmod(0o755)
    return {"PATH": f"relative:{folder}", "HOME": str(private_folder / "home")}


HOME = CommHome("/nowhere")
MINE = "11111111-2222-4333-8444-555555555555"
OTHER = "99999999-2222-4333-8444-555555555555"


def argv(row, environ, *, resumes):
    return launch.plan_launch(HOME, row, AgentShell.without_shell(environ), HERE, resumes=resumes).argv


def conversation(config, name, text=""):
    """Put a conversation where Claude Code keeps those of a folder."""
    kept = Path(config, "projects", "-src-api")
    kept.mkdir(parents=True, exist_ok=True)
    (kept / f"{name}.jsonl").write_text(text)


def test_restarted_claude_resumes_only_its_own_conversation(programs):
    first = launch.prepare_launch(HOME, ROW, AgentShell.without_shell(programs), HERE, resumes=False)
    assert first.agent_argv[1:] == ("--session-id", first.conversation), "no permission mode and no prompt of ours"
    conversation(f"{programs['HOME']}/.claude", OTHER)
    anew = argv(ROW, programs, resumes=True)
    assert anew[1] == "--session-id", "nothing was said in its own"
    assert anew[2] not in {first.conversation, OTHER}
    conversation(f"{programs['HOME']}/.claude", first.conversation)
    assert argv(ROW, programs, resumes=True)[1:3] == ("--resume", first.conversation)


@pytest.mark.parametrize("reported", ["--help", "../x", "*", "a b", ""])
def test_row_keeps_its_conversation_if_the_reported_one_is_not_an_id(programs, reported):
    folder = paths.row_folder(programs, ROW.id)
    conversations.store_conversation_id(HOME, folder, "claude", MINE)
    conversations.store_reported_conversation_id(HOME, folder, "claude", reported)
    assert conversations.read_conversation_id(HOME, folder, "claude") == MINE


def test_conversation_is_sought_in_the_agents_folder_even_if_changed_or_unreadable(programs, tmp_path):
    conversations.store_conversation_id(HOME, paths.row_folder(programs, ROW.id), "claude", MINE)
    conversation(f"{programs['HOME']}/.claude-auth/work", MINE)
    conversation(tmp_path, MINE)
    assert MINE not in argv(ROW, programs, resumes=True)
    assert MINE in argv(replace(ROW, account="work"), programs, resumes=True)
    assert MINE in argv(ROW, {**programs, "CLAUDE_CONFIG_DIR": str(tmp_path)}, resumes=True)
    Path(programs["HOME"], ".claude").touch()
    assert MINE in argv(ROW, programs, resumes=True), "what cannot be read is not absent"


def test_codex_that_never_started_does_not_resume_its_folders_newest_conversation(programs):
    log = Path(programs["HOME"], f".codex/sessions/2026/01/01/rollout-x-{OTHER}.jsonl")
    log.parent.mkdir(parents=True)
    log.write_text('{"cwd":"/src/api"}')
    assert OTHER not in argv(replace(ROW, agent="codex"), programs, resumes=True)


def test_codex_joins_by_name_first_when_it_starts(programs: dict[str, str]) -> None:
    """NAM-09: a Codex row's default handle has `-cx-` between the repository and the host."""
    row = replace(ROW, agent="codex", agent_name="", root="/src/My Repo")
    words = argv(row, programs, resumes=True)
    assert words[:2] == ("/bin/sh", "-c")
    environ = agent_environment.build_environment(row, catalog.DEFAULT, programs, HERE)
    server = own_server.build_private_server_argv_prefix(
        "codex", paths.answer_socket_path(paths.row_folder(programs, row.id))
    )
    codex = (*server, f"{programs['PATH'][9:]}/codex", "-c", f"shell_environment_policy.set.PATH={environ['PATH']}")
    assert words[4 : 7 + len(codex)] == ("/opt/sot/bin/sot-tui", "My-Repo-cx-box", *codex, "-c")
    assert words[-1].startswith('developer_instructions="You are @My-Repo-cx-box, ')
    named = argv(replace(row, agent_name="mine"), programs, resumes=False)
    assert named[5 : 6 + len(codex)] == ("mine", *codex)


def test_missing_agent_program_is_refused_with_the_places_searched(programs: dict[str, str]) -> None:
    (Path(programs["PATH"][9:]) / "claude").chmod(0o644)  # there, but no program
    with pytest.raises(AgentUnavailable) as raised:
        argv(ROW, programs, resumes=False)
    words = str(raised.value)
    assert words.startswith(f"claude not found (searched: {programs['PATH'][9:]}, ")
    assert words.endswith("/.claude/local)")
    assert "relative" not in words


def test_shell_falls_back_to_sh_if_the_users_is_not_a_program(programs: dict[str, str]) -> None:
    row = replace(ROW, agent="none")
    assert argv(row, {**programs, "SHELL": "/no/such"}, resumes=False) == ("/bin/sh",)
    assert argv(row, {**programs, "SHELL": "/bin/sh"}, resumes=True) == ("/bin/sh",)


def test_command_that_the_user_names_runs_as_given(programs: dict[str, str]) -> None:
    row = replace(ROW, agent="none", command=("codex", "--model", "x y"))
    assert argv(row, programs, resumes=False) == (f"{programs['PATH'][9:]}/codex", "--model", "x y")


def test_starting_agent_gets_the_protocols_variables(programs: dict[str, str]) -> None:
    """An agent starts with exactly these `SOT` and `CLAUDE` variables."""
    told = agent_environment.build_environment(ROW, catalog.DEFAULT, programs, HERE)
    assert {name: value for name, value in told.items() if name.startswith(("SOT", "CLAUDE"))} == {
        "SOT_SESSION": "1",
        "SOT_SOCKET": "/run/user/1/sot/sessions/sot.sock",
        "SOT_WORKSPACE": "api",
        "SOT_WORKSPACE_ID": "ws-api-1",
        "SOT_WORKSPACE_ROOT": "/src/api",
        "SOT_COMM_NAME": "api-box",
        "SOT_COMM_HOME": "/h/.sot-comm",
        "SOT_COMM_SELF_FILE": "/h/.sot-comm/self/box__ws-api-1.txt",
        "SOTD_BIN": "/opt/sot/bin/sotd",
        "CLAUDE_CODE_DISABLE_FEEDBACK_SURVEY": "1",
        "CLAUDE_CODE_DISABLE_AGENT_VIEW": "1",
    }
    assert told["PATH"].split(":") == [
        f"{programs['HOME']}/.local/bin",
        *programs["PATH"].split(":"),
        f"{paths.tui_state_folder(programs)}/bin",
        "/opt/sot/bin",
    ]
    assert told["PWD"] == "/src/api"
    assert "SOT_COMM_NAME" not in agent_environment.build_environment(
        replace(ROW, agent_name=""), catalog.DEFAULT, programs, HERE
    )
    again = agent_environment.build_environment(ROW, catalog.DEFAULT, told, HERE)
    assert again["PATH"] == told["PATH"]


@pytest.mark.parametrize(
    "name",
    [
        "STEWARD_NTFY_TOKEN", "NOTIFY_SOCKET", "LISTEN_FDS", "LISTEN_PID", "SOT_TUI_TOKEN", "SOT_COMM_ROW_HANDLE",
        "SOT_SPAWN_ENDPOINT", "CLAUDECODE", "CLAUDE_CODE_SESSION_ID", "AI_AGENT", "NO_COLOR", "TMUX", "TERM_PROGRAM",
        "COLUMNS", "PYTHONHOME", "VIRTUAL_ENV", "TEXTUAL_DRIVER", "KITTY_WINDOW_ID", "WATCHDOG_USEC",
    ],
)  # fmt: skip
def test_variable_that_is_not_meant_for_an_agent_is_not_inherited(name: str) -> None:
    told = agent_environment.build_environment(
        ROW, catalog.DEFAULT, {"PATH": "/bin", "HOME": "/h", name: "secret", "LANG": "C.UTF-8"}, HERE
    )
    assert "secret" not in told.values()
    assert told["LANG"] == "C.UTF-8"


@pytest.mark.needs("tmux")
def test_start_up_file_of_a_shell_cannot_attach_to_the_dashboards_tmux(tmp_path) -> None:
    socket = tmp_path / "tmux"
    subprocess.run(["tmux", "-S", socket, "-f", os.devnull, "new", "-d", "sleep 60"], check=True)
    try:
        shell = next(agent for agent in catalog.BUILT_IN.values() if not agent.program)
        environ = agent_environment.build_environment(ROW, shell, {**os.environ, "TMUX": f"{socket},1,0"}, HERE)
        start_up = '[ -z "$TMUX" ] || tmux has-session'
        assert subprocess.run(["sh", "-c", start_up], env=environ, check=False).returncode
    finally:
        subprocess.run(["tmux", "-S", socket, "kill-server"], check=True)


def test_claude_row_with_an_account_names_its_folder() -> None:
    told = agent_environment.build_environment(replace(ROW, account="work"), catalog.DEFAULT, {"HOME": "/h"}, HERE)
    assert told["CLAUDE_CONFIG_DIR"] == "/h/.claude-auth/work"
    assert "CLAUDE_CONFIG_DIR" not in agent_environment.build_environment(
        replace(ROW, account="work", agent="codex"), catalog.BUILT_IN["codex"], os.environ, HERE
    )


def test_run_id_is_a_version_7_uuid_that_sorts_by_time() -> None:
    one = generate_run_id(1_780_000_000.0, bytes(10))
    two = generate_run_id(1_780_000_000.001, b"\xff" * 10)
    assert one[:13].replace("-", "") == f"{1_780_000_000_000:012x}"
    assert one < two
    assert (two[14], two[19]) == ("7", "b")
    assert len(one) == 36
