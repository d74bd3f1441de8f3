"""Which programs may run in a row, with which arguments and environment."""

from __future__ import annotations

import os
from dataclasses import replace
from pathlib import Path

import pytest

from sot_tui.agents import catalog, conversations
from sot_tui.agents.doors import own_server
from sot_tui.base import paths
from sot_tui.comm.home import CommHome
from sot_tui.engine.rows import launch
from sot_tui.engine.rows.agent_shell import AgentShell
from sot_tui.engine.rows.row import Row, generate_run_id

HERE = launch.EngineLocations("/h/.sot-comm", "box", "/run/user/1/sot/sessions/sot.sock", "/opt/sot/bin")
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
MINE, OTHER = "11111111-2222-4333-8444-555555555555", "99999999-2222-4333-8444-555555555555"


def argv(row, environ, *, resumes):
    return launch.plan_launch(HOME, row, AgentShell.without_shell(environ), HERE, resumes=resumes).argv


def conversation(config, name, text=""):
    """Put a conversation where Claude Code keeps those of a folder."""
    kept = Path(config, "projects", "-src-api")
    kept.mkdir(parents=True, exist_ok=True)
    (kept / f"{name}.jsonl").write_text(text)


def test_claude_when_run_again_then_takes_up_its_own_conversation_and_no_other(programs):
    first = launch.prepare_launch(HOME, ROW, AgentShell.without_shell(programs), HERE, resumes=False)
    assert first.agent_argv[1:] == ("--session-id", first.conversation), "no permission mode and no prompt of ours"
    conversation(f"{programs['HOME']}/.claude", OTHER)
    anew = argv(ROW, programs, resumes=True)
    assert anew[1] == "--session-id", "nothing was said in its own"
    assert anew[2] not in {first.conversation, OTHER}
    conversation(f"{programs['HOME']}/.claude", first.conversation)
    assert argv(ROW, programs, resumes=True)[1:3] == ("--resume", first.conversation)


@pytest.mark.parametrize("reported", ["--help", "../x", "*", "a b", ""])
def test_conversation_when_what_is_reported_is_no_id_then_the_row_keeps_its_own(programs, reported):
    folder = paths.row_folder(programs, ROW.id)
    conversations.store_conversation_id(HOME, folder, "claude", MINE)
    conversations.store_reported_conversation_id(HOME, folder, "claude", reported)
    assert conversations.read_conversation_id(HOME, folder, "claude") == MINE


def test_conversation_when_the_agents_folder_is_another_or_unreadable_then_it_is_looked_for_there(programs, tmp_path):
    conversations.store_conversation_id(HOME, paths.row_folder(programs, ROW.id), "claude", MINE)
    conversation(f"{programs['HOME']}/.claude-auth/work", MINE)
    conversation(tmp_path, MINE)
    assert MINE not in argv(ROW, programs, resumes=True)
    assert MINE in argv(replace(ROW, account="work"), programs, resumes=True)
    assert MINE in argv(ROW, {**programs, "CLAUDE_CONFIG_DIR": str(tmp_path)}, resumes=True)
    Path(programs["HOME"], ".claude").touch()
    assert MINE in argv(ROW, programs, resumes=True), "what cannot be read is not absent"


def test_row_when_of_stored_format_1_then_it_takes_up_the_conversation_that_began_as_a_rows_does(programs):
    config = f"{programs['HOME']}/.claude"
    conversation(config, OTHER, '{"cwd":"/src/api","content":"by claude -p"}')
    assert "--resume" not in argv(ROW, programs, resumes=True)
    conversation(config, MINE, '{"cwd":"/src/api","content":"/sot-session-start"}')
    assert argv(ROW, programs, resumes=True)[1:3] == ("--resume", MINE)
    assert "--resume" not in argv(replace(ROW, root="/src/web"), programs, resumes=True)
    assert "--resume" not in argv(replace(ROW, created=1 << 40), programs, resumes=True)


def test_codex_when_started_then_joins_by_name_first(programs: dict[str, str]) -> None:
    """NAM-09: a Codex row's default handle has `-cx-` between the repository and the host."""
    row = replace(ROW, agent="codex", agent_name="", root="/src/My Repo")
    words = argv(row, programs, resumes=True)
    assert words[:2] == ("/bin/sh", "-c")
    path = launch.build_environment(row, catalog.DEFAULT, programs, HERE)["PATH"]
    server = own_server.build_private_server_argv_prefix(
        "codex", paths.answer_socket_path(paths.row_folder(programs, row.id))
    )
    codex = (*server, f"{programs['PATH'][9:]}/codex", "-c", f"shell_environment_policy.set.PATH={path}")
    assert words[4:] == ("/opt/sot/bin/sot-tui", "My-Repo-cx-box", *codex)
    named = argv(replace(row, agent_name="mine"), programs, resumes=False)
    assert named[5:] == ("mine", *codex)


def test_agent_when_its_program_is_nowhere_then_is_refused_with_what_was_searched(programs: dict[str, str]) -> None:
    (Path(programs["PATH"][9:]) / "claude").chmod(0o644)  # there, but no program
    with pytest.raises(launch.AgentUnavailable) as raised:
        argv(ROW, programs, resumes=False)
    words = str(raised.value)
    assert words.startswith(f"claude not found (searched: {programs['PATH'][9:]}, ")
    assert words.endswith("/.claude/local)")
    assert "relative" not in words


def test_shell_when_the_persons_is_no_program_then_is_sh(programs: dict[str, str]) -> None:
    row = replace(ROW, agent="none")
    assert argv(row, {**programs, "SHELL": "/no/such"}, resumes=False) == ("/bin/sh",)
    assert argv(row, {**programs, "SHELL": "/bin/sh"}, resumes=True) == ("/bin/sh",)


def test_command_when_the_person_names_one_then_runs_as_given(programs: dict[str, str]) -> None:
    row = replace(ROW, agent="none", command=("codex", "--model", "x y"))
    assert argv(row, programs, resumes=False) == (f"{programs['PATH'][9:]}/codex", "--model", "x y")


def test_environment_when_an_agent_starts_then_has_the_wires_variables(programs: dict[str, str]) -> None:
    """An agent starts with exactly these `SOT` and `CLAUDE` variables."""
    told = launch.build_environment(ROW, catalog.DEFAULT, programs, HERE)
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
    assert "SOT_COMM_NAME" not in launch.build_environment(replace(ROW, agent_name=""), catalog.DEFAULT, programs, HERE)
    again = launch.build_environment(ROW, catalog.DEFAULT, told, HERE)
    assert again["PATH"] == told["PATH"]


@pytest.mark.parametrize(
    "name",
    [
        "STEWARD_NTFY_TOKEN", "NOTIFY_SOCKET", "LISTEN_FDS", "LISTEN_PID", "SOT_TUI_TOKEN", "SOT_COMM_ROW_HANDLE",
        "SOT_SPAWN_ENDPOINT", "CLAUDECODE", "CLAUDE_CODE_SESSION_ID", "AI_AGENT", "NO_COLOR", "TMUX", "TERM_PROGRAM",
        "COLUMNS", "PYTHONHOME", "VIRTUAL_ENV", "TEXTUAL_DRIVER", "KITTY_WINDOW_ID", "WATCHDOG_USEC",
    ],
)  # fmt: skip
def test_environment_when_a_variable_is_not_for_an_agent_then_is_not_inherited(name: str) -> None:
    told = launch.build_environment(
        ROW, catalog.DEFAULT, {"PATH": "/bin", "HOME": "/h", name: "secret", "LANG": "C.UTF-8"}, HERE
    )
    assert "secret" not in told.values()
    assert told["LANG"] == "C.UTF-8"


def test_account_when_a_claude_row_has_one_then_its_folder_is_named() -> None:
    told = launch.build_environment(replace(ROW, account="work"), catalog.DEFAULT, {"HOME": "/h"}, HERE)
    assert told["CLAUDE_CONFIG_DIR"] == "/h/.claude-auth/work"
    assert "CLAUDE_CONFIG_DIR" not in launch.build_environment(
        replace(ROW, account="work", agent="codex"), catalog.BUILT_IN["codex"], os.environ, HERE
    )


def test_run_id_when_made_later_then_sorts_later_and_is_a_uuid_of_version_7() -> None:
    one, two = generate_run_id(1_780_000_000.0, bytes(10)), generate_run_id(1_780_000_000.001, b"\xff" * 10)
    assert one[:13].replace("-", "") == f"{1_780_000_000_000:012x}"
    assert one < two
    assert (two[14], two[19]) == ("7", "b")
    assert len(one) == 36
