"""What a person asks of a row, carried out by the engine on real capsules: made, ended, run again, answered."""

import asyncio
import json
import os
import subprocess
from collections.abc import AsyncIterator
from contextlib import asynccontextmanager
from copy import replace
from pathlib import Path

import pytest

from sot_tui.comm.home import CommHome
from sot_tui.engine.client import (
    AnswerDialog,
    CommandOutcome,
    CreateRow,
    EventTopic,
    GetResumeCommand,
    ListFolders,
    ReadEventLog,
    ReadTerminalDialog,
    ResumeRow,
    StartRowResult,
    StopAgentTerminal,
    TerminalDialogContent,
)
from sot_tui.engine.service import Engine
from tests.support.polling import eventually
from tests.terminals.rows.real_rows import DEADLINE_S, RowManagerFactory

pytestmark = pytest.mark.e2e
SHELL = ("/bin/sh", "-c", "echo up; read x")
ASKING = r"""
stty -icanon -echo min 1
printf 'Allow Bash?\n\n  rm -r build\n\n❯ 1. Yes\n  2. No\n'
key=$(dd bs=1 count=1 2>/dev/null)
clear
echo "chosen $key"
read x
"""
ASKS = ("/bin/sh", "-c", ASKING)


@pytest.fixture(autouse=True)
def ended_rows(start_row_manager: RowManagerFactory, monkeypatch: pytest.MonkeyPatch) -> None:
    """Have every row ended that a test starts."""
    del start_row_manager
    monkeypatch.setenv("SOT_SELF_HOST", "box")
    monkeypatch.setenv("SOT_COMM_TEST_HOST", "box")


@asynccontextmanager
async def engine_on(comm_home: Path) -> AsyncIterator[Engine]:
    async with Engine(CommHome(str(comm_home)), os.environ) as engine:
        await eventually(lambda: engine.rows is not None and engine.fleet.operator in engine.fleet.registry_entries)
        yield engine


def project(comm_home: Path, name: str = "api") -> Path:
    folder = comm_home.parent / name
    (folder / ".git").mkdir(parents=True)
    (folder / ".git/HEAD").write_text("ref: refs/heads/main\n")
    return folder


async def started(engine: Engine, folder: Path, command: tuple[str, ...] = SHELL) -> str:
    done = await engine.run_command(CreateRow("", str(folder), "none", command=command))
    assert done.succeeded, done
    await eventually(lambda: engine.fleet.rows[done.row].phase == "ready")
    return done.row


async def asked(engine: Engine, row: str) -> TerminalDialogContent:
    """Return the dialog of a row, once it is drawn."""
    found = TerminalDialogContent()
    for _ in range(100):
        found = await engine.run_command(ReadTerminalDialog(row))
        if found.lines:
            break
    assert found.lines, found
    return found


async def shown(engine: Engine, row: str) -> str:
    assert engine.rows is not None
    seen = await engine.rows.screens.read_screen(row)
    return "\n".join("".join(cell.data for cell in line).rstrip() for line in seen.screen.rows)  # type: ignore[union-attr]


async def test_row_created_in_a_subfolder_belongs_to_the_project(comm_home: Path) -> None:
    folder = project(comm_home)
    (folder / "src").mkdir()
    async with engine_on(comm_home) as engine:
        done = await engine.run_command(CreateRow("", str(folder / "src"), "none", command=SHELL))
        assert done == StartRowResult(succeeded=True, message=f"started agent 'api' in {folder}/src", row=done.row)
        assert engine.fleet.rows[done.row].label == "api"
        assert engine.fleet.rows[done.row].handle == ""
        (line,) = [one for one in (await engine.run_command(ReadEventLog())).lines if one.text == done.message]
        assert line.topic is EventTopic.ROW


@pytest.mark.parametrize(
    ("asked", "code", "words"),
    [
        (CreateRow("fix the login", "{api}"), "task_named_label", "never after its task"),
        (CreateRow("", "{api}/nowhere"), "no_such_path", "project_root does not exist: "),
        (CreateRow("", "{api}/file"), "not_a_directory", "project_root is not a directory: "),
        (CreateRow("", "api"), "no_such_path", "project_root does not exist: api"),
        (
            CreateRow("", "{api}", "vi"),
            "bad_agent",
            "unknown agent kind 'vi' (want claude | codex | gemini | copilot | opencode | pi | none)",
        ),
        (CreateRow("", "{api}", "none", "a b"), "bad_agent_name", 'invalid agent_name "a b"'),
        (CreateRow("", "{api}", "none", command=("nope",)), "unsupported_agent_on_this_host", "nope not found"),
        (CreateRow("", "{api}", "none", "peer-box"), "handle_in_use", "@peer-box has a registry entry"),
        (CreateRow("", "{api}", "none", account="work"), "unknown_account", "there is no account 'work'"),
    ],
    ids=lambda one: one if isinstance(one, str) and " " not in one else "",
)
async def test_refused_create_says_why_and_makes_nothing(
    comm_home: Path, asked: CreateRow, code: str, words: str
) -> None:
    folder = project(comm_home)
    (folder / "file").touch()
    wish = CreateRow(
        asked.label,
        asked.root.replace("{api}", str(folder)),
        asked.agent,
        asked.agent_name,
        asked.task,
        asked.account,
        asked.command,
    )
    async with engine_on(comm_home) as engine:
        book = json.loads((comm_home / "registry.json").read_text())
        book["agents"]["peer-box"] = {"host": "box", "last_seen": "2020-01-01T00:00:00Z"}
        (comm_home / "registry.json").write_text(json.dumps(book))
        done = await engine.run_command(wish)
        assert (done.succeeded, done.code, done.row) == (False, code, "")
        assert words in done.message
        assert not engine.fleet.rows
        last = (await engine.run_command(ReadEventLog())).lines[-1]
        assert (last.topic, last.text, last.succeeded) == (EventTopic.ROW, done.message, False)


@pytest.mark.guard
async def test_cause_of_a_refused_create_does_not_depend_on_its_message(comm_home: Path) -> None:
    script = "git init -q shop; cd shop; git -c user.name=a -c user.email=a@b commit -q --allow-empty -m a"
    await asyncio.to_thread(subprocess.check_call, ["sh", "-ec", f"{script}; git branch wt/go"], cwd=comm_home.parent)
    request = CreateRow("", str(comm_home.parent / "shop"), "none", command=SHELL)
    async with engine_on(comm_home) as engine:
        for changes, expected in (
            ({"worktree": "go"}, (True, False, "")),
            ({"worktree": "new", "base": "gone"}, (False, True, "")),
            ({"command": ("nope",)}, (False, False, "nope")),
        ):
            result = replace(await engine.run_command(replace(request, **changes)), message="reworded")
            assert (result.is_name_taken, result.is_base_missing, result.missing_program) == expected


async def test_project_with_a_row_gets_no_second_one(comm_home: Path) -> None:
    folder = project(comm_home)
    async with engine_on(comm_home) as engine:
        row = await started(engine, folder)
        done = await engine.run_command(CreateRow("", str(folder), "none", command=SHELL))
        assert done.code == "label_in_use"
        assert list(engine.fleet.rows) == [row]


async def test_create_announces_the_derived_handle_of_the_agent(
    comm_home: Path, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    """REG-08: an entry's `status` is either `spawning` or `idle`."""
    programs = tmp_path / "bin"
    programs.mkdir()
    (programs / "claude").write_text("#!/bin/sh\necho hello\nread x\n")
    (programs / "claude").chmod(0o755)
    monkeypatch.setenv("PATH", f"{programs}:{os.environ['PATH']}")
    folder = project(comm_home)
    async with engine_on(comm_home) as engine:
        done = await engine.run_command(CreateRow("API", str(folder), task="look at the login\nand so on"))
        assert done.message == f"started agent 'API' of @api-box in {folder}"
        entry = json.loads((comm_home / "registry.json").read_text())["agents"]["api-box"]
        assert (entry["status"], entry["workspace_id"], entry["root"]) == ("spawning", done.row, str(folder))
        assert engine.rows is not None
        made = engine.rows.find_terminal(done.row)
        assert made is not None
        assert made.task == "look at the login"
        again = await engine.run_command(CreateRow("", str(project(comm_home, "other")), agent_name="api-box"))
        assert again.code == "handle_in_use"


async def test_ended_row_that_is_kept_shows_its_end_and_can_run_again(comm_home: Path) -> None:
    folder = project(comm_home)
    async with engine_on(comm_home) as engine:
        row = await started(engine, folder)
        ended = await engine.run_command(StopAgentTerminal(row, remove=False))
        assert ended == CommandOutcome(succeeded=True, message="agent 'api' has ended; it stays in the list")
        assert engine.fleet.rows[row].phase == "ended_no_respawn"
        line = await engine.run_command(GetResumeCommand(row))
        assert line.text == "/bin/sh -c 'echo up; read x'"
        again = await engine.run_command(ResumeRow(row))
        assert again == CommandOutcome(succeeded=True, message="agent 'api' is running again")
        await eventually(lambda: engine.fleet.rows[row].phase == "ready")
        twice = await engine.run_command(ResumeRow(row))
        assert twice == CommandOutcome(succeeded=False, message="agent 'api' has not ended (phase: ready)")
        gone = await engine.run_command(StopAgentTerminal(row, remove=True))
        assert gone == CommandOutcome(succeeded=True, message="agent 'api' is removed")
        assert not engine.fleet.rows
        said = [one.text for one in (await engine.run_command(ReadEventLog())).lines if one.topic is EventTopic.ROW]
        assert [ended.message, again.message, twice.message, gone.message] == [
            text for text in said if text in {ended.message, again.message, twice.message, gone.message}
        ]


async def test_answer_is_typed_and_logged_if_the_same_dialog_is_still_open(comm_home: Path) -> None:
    folder = project(comm_home)
    async with engine_on(comm_home) as engine:
        row = await started(engine, folder, ASKS)
        dialog = await asked(engine, row)
        assert dialog == TerminalDialogContent(
            ("Allow Bash?", "", "  rm -r build", "", "❯ 1. Yes", "  2. No"), ("1", "2"), effects=("allow", "deny")
        )
        other = await engine.run_command(AnswerDialog(row, "1", ("Allow Edit?", *dialog.lines[1:])))
        assert (other.succeeded, other.message) == (
            False,
            "api: too late: that question is no longer on its screen; nothing was typed",
        )
        assert "api".join(other.around_name) == other.message
        beyond = await engine.run_command(AnswerDialog(row, "3", dialog.lines))
        assert (beyond.succeeded, beyond.message) == (False, "api: its dialog has no option 3; nothing was typed")
        assert "api".join(beyond.around_name) == beyond.message
        assert "chosen" not in await shown(engine, row)
        done = await engine.run_command(AnswerDialog(row, "2", dialog.lines))
        assert (done.succeeded, done.message) == (True, "Answered “No” in api: Allow Bash?")
        assert "api".join(done.around_name) == done.message
        async with asyncio.timeout(DEADLINE_S):
            while "chosen 2" not in await shown(engine, row):  # noqa: ASYNC110  (a fact of another process)
                await asyncio.sleep(0.02)
        late = await engine.run_command(AnswerDialog(row, "2", dialog.lines))
        assert not late.succeeded
        assert "nothing was typed" in late.message
        lines = [
            (one.text, one.succeeded)
            for one in (await engine.run_command(ReadEventLog())).lines
            if one.topic is EventTopic.ROW
        ]
        assert (f"in the first dashboard: {done.message}", True) in lines
        assert (f"in the first dashboard: {other.message}", False) in lines


async def test_zero_presses_the_dialogs_own_no(comm_home):
    async with engine_on(comm_home) as engine:
        row = await started(engine, project(comm_home), ASKS)
        dialog = await asked(engine, row)
        assert not (await engine.run_command(AnswerDialog(row, "0", ("Allow Edit?", *dialog.lines[1:])))).succeeded
        assert (
            await engine.run_command(AnswerDialog(row, "0", dialog.lines))
        ).message == "Answered “No” in api: Allow Bash?"
        async with asyncio.timeout(DEADLINE_S):
            while "chosen 2" not in await shown(engine, row):  # noqa: ASYNC110  (a fact of another process)
                await asyncio.sleep(0.02)


async def test_row_commands_say_why_nothing_is_hosted_here(comm_home: Path) -> None:
    project(comm_home)
    async with Engine(CommHome(str(comm_home)), os.environ, read_only_reason="it only looks") as engine:
        assert (await engine.run_command(CreateRow("", "/"))).message == "it only looks; nothing was started"
        for command in (StopAgentTerminal("a", remove=True), ResumeRow("a"), AnswerDialog("a", "1", ())):
            assert (await engine.run_command(command)).message == "it only looks; nothing was changed"
        assert (await engine.run_command(GetResumeCommand("a"))).error == "it only looks"
        assert (await engine.run_command(ReadTerminalDialog("a"))).error == "it only looks"


async def test_folders_that_match_a_partial_path_are_returned(comm_home: Path) -> None:
    parent = comm_home.parent / "src"
    for name in ("Api", "api-tools", "web", ".hidden"):
        (parent / name).mkdir(parents=True)
    (parent / "apple").touch()
    async with Engine(CommHome(str(comm_home)), os.environ, read_only_reason="it only looks") as engine:
        found = await engine.run_command(ListFolders(f"{parent}/ap"))
        assert found.names == (f"{parent}/Api", f"{parent}/api-tools")
        assert (await engine.run_command(ListFolders(f"{parent}/"))).names[-1] == f"{parent}/web"
        assert (await engine.run_command(ListFolders(f"{parent}/."))).names == (f"{parent}/.hidden",)
        assert (await engine.run_command(ListFolders(f"{parent}/no/x"))).error.endswith("No such file or directory")
        assert found.accounts == ("default",)
        (Path(os.environ["HOME"]) / "mine").mkdir(parents=True)
        (Path(os.environ["HOME"]) / ".claude-auth" / "work").mkdir(parents=True)
        (Path(os.environ["HOME"]) / ".claude-auth" / "no account").mkdir()
        (Path(os.environ["HOME"]) / ".claude-auth" / "notes").touch()
        assert (await engine.run_command(ListFolders("~/mi"))).accounts == ("default", "work")
        assert (await engine.run_command(ListFolders("~/mi"))).names == (f"{os.environ['HOME']}/mine",)
