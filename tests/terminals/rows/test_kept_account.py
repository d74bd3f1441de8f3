"""Whatever starts an agent again gives it the account that it had, or holds it."""

import subprocess
from contextlib import ExitStack
from pathlib import Path

import pytest

from sot_tui.agents import conversations
from sot_tui.agents.sessions.session import Session
from sot_tui.base import paths
from sot_tui.base.errors import RefusedError
from sot_tui.engine.terminals.row import TerminalPhase
from tests.terminals.rows.fake_capsules import bench, monitored

__all__ = ["bench", "monitored"]

pytestmark = pytest.mark.guard

TOKEN = "ANTHROPIC_AUTH_TOKEN"
LACKS = f"it was started with {TOKEN}, which sot-tui does not store"


@pytest.fixture
def open_shell(bench):
    """Return a function that starts a process with more variables, and gives its pid."""

    def open_shell(**variables):
        pipe = subprocess.PIPE
        argv = ["/bin/sh", "-c", "echo; read _"]
        process = stack.enter_context(subprocess.Popen(argv, env=bench.environ | variables, stdin=pipe, stdout=pipe))
        process.stdout.readline()
        return process.pid

    with ExitStack() as stack:
        yield open_shell


async def start(bench, **variables):
    return await bench.create(caller_env=bench.environ | variables, agent="claude")


async def reboot(bench, **variables):
    bench.started[-1].kill()
    bench.environ = {name: value for name, value in bench.environ.items() if name != TOKEN} | variables
    await bench.restart_engine()


def get_token(bench):
    capsule = bench.started[-1]
    assert capsule.is_alive
    return capsule.request.environ.get(TOKEN)


def get_folder(bench):
    return Path(paths.row_folder(bench.environ, bench.row.id))


async def test_agent_gets_no_token_of_the_shell_that_starts_the_engine(bench):
    await start(bench)
    await reboot(bench, **{TOKEN: "client"})
    assert get_token(bench) is None


async def test_agent_is_held_until_an_engine_has_its_token(bench):
    await start(bench, **{TOKEN: "employer"})
    assert not [path for path in bench.folder.rglob("*") if path.is_file() and b"employer" in path.read_bytes()]
    for variables in ({}, {TOKEN: "client"}):
        await reboot(bench, **variables)
        assert (bench.row.is_held, bench.row.activation_error, len(bench.started)) == (True, f"held: {LACKS}", 1)
    await reboot(bench, **{TOKEN: "employer"})
    assert (get_token(bench), bench.row.is_held) == ("employer", False)


async def test_new_agent_does_not_replace_a_held_one(bench):
    await start(bench, **{TOKEN: "employer"})
    await reboot(bench)
    await bench.try_create(agent="claude", replaces_ended=True)
    assert bench.row.is_held


async def test_token_of_another_vendor_holds_an_agent_too(bench):
    """Codex's `env_key` can name any variable."""
    await bench.create(caller_env=bench.environ | {TOKEN: "employer"}, agent="codex")
    await reboot(bench)
    assert bench.row.activation_error == f"held: {LACKS}"


async def test_held_agent_runs_from_a_shell_that_has_its_token(bench, open_shell):
    await start(bench, **{TOKEN: "employer"})
    await reboot(bench)
    pid = open_shell(**{TOKEN: "employer", "OTHER": "1"})
    assert (await bench.rows.restarts.build_resume_command("shop", pid)).obstacle == ""
    await bench.rows.restarts.restart_agent("shop", pid, accepted="")
    assert get_token(bench) == "employer"
    assert "OTHER" not in bench.started[-1].request.environ


async def test_held_agent_runs_without_its_token_once_the_user_has_accepted_just_that(bench):
    await start(bench, **{TOKEN: "employer"})
    await reboot(bench)
    for accepted in (None, "", LACKS.replace(TOKEN, "OTHER")):
        assert LACKS in (await bench.rows.restarts.restart_agent("shop", accepted=accepted)).message
    await bench.rows.restarts.restart_agent("shop", accepted=LACKS)
    await reboot(bench)
    assert get_token(bench) is None


async def test_user_renews_a_token_from_a_shell_in_the_project_after_a_question(bench, open_shell):
    await start(bench, **{TOKEN: "expired"})
    restarts = bench.rows.restarts
    await bench.rows.stop_agent("shop", "enough")
    await restarts.restart_agent("shop", open_shell(**{TOKEN: "other", "PWD": f"{bench.folder}/docs"}), accepted="")
    assert get_token(bench) == "expired"
    await bench.rows.stop_agent("shop", "enough")
    pid = open_shell(**{TOKEN: "new", "PWD": bench.row.root})
    obstacle = (await restarts.build_resume_command("shop", pid)).obstacle
    assert f"your shell's {TOKEN}" in obstacle
    await restarts.restart_agent("shop", pid, accepted=obstacle)
    assert get_token(bench) == "new"


async def test_resting_agent_wakes_with_its_token_or_is_held(bench, open_shell):
    await start(bench, **{TOKEN: "employer"})
    await bench.rows.restarts.rest_agent("shop", Session("claude", "1"), lambda: True)
    await bench.rows.restarts.restart_agent("shop", open_shell(**{TOKEN: "client"}))
    assert get_token(bench) == "employer"
    await bench.rows.restarts.rest_agent("shop", Session("claude", "1"), lambda: True)
    await reboot(bench)
    await bench.rows.restarts.restart_agent("shop")
    assert (bench.row.is_held, bench.row.last_session) == (True, None)


async def test_nothing_runs_for_an_agent_whose_token_is_lost(bench):
    await start(bench, **{TOKEN: "employer"})
    await reboot(bench)
    with pytest.raises(RefusedError, match=LACKS):
        await bench.rows.require_environment("shop")
    restarts = bench.rows.restarts
    assert LACKS in (await restarts.replace_agent("shop", {"agent": "codex"}, 0, resumes=False)).message
    assert LACKS in (await restarts.change_account("shop", "work", 0, lambda _: None)).message
    assert len(bench.started) == 1


async def test_held_agent_can_be_ended(bench):
    await start(bench, **{TOKEN: "employer"})
    await reboot(bench)
    await bench.rows.stop_agent("shop", "enough")
    assert (bench.row.phase, bench.row.is_held, bench.row.activation_error) == (TerminalPhase.ENDED, False, "")


async def test_conversation_of_a_removed_terminal_needs_the_token_that_it_had(bench, open_shell):
    await start(bench, **{TOKEN: "employer"})
    first = conversations.read_conversation_id(bench.home, str(get_folder(bench)), "claude")
    conversations.store_reported_conversation_id(bench.home, str(get_folder(bench)), "claude", "second")
    root = bench.row.root
    await bench.rows.stop_and_remove_terminal("shop")
    require = bench.rows.capsules.require_conversation_environment
    client = open_shell(**{TOKEN: "client"})
    for conversation in (first, "second"):
        with pytest.raises(RefusedError, match=LACKS):
            await require("claude", conversation, root, client)
    assert (await require("claude", first, root, open_shell(**{TOKEN: "employer"})))[TOKEN] == "employer"
    assert (await require("claude", "never-here", root, client))[TOKEN] == "client"


async def test_agent_of_an_earlier_release_is_recorded_while_it_runs(bench, open_shell):
    capsule = await start(bench)
    for path in get_folder(bench).glob(f"{conversations.ENVIRONMENT}*"):
        path.unlink()
    capsule.pid = open_shell(**{TOKEN: "employer", "SOME_PORT": "1"})
    await bench.restart_engine()
    await reboot(bench)
    assert bench.row.activation_error == f"held: {LACKS}"


async def test_agent_whose_record_is_damaged_is_held(bench):
    await start(bench)
    (get_folder(bench) / f"{conversations.ENVIRONMENT}.claude").write_text("{")
    await reboot(bench)
    assert bench.row.is_held
    await bench.rows.restarts.restart_agent("shop", accepted=bench.row.activation_error.removeprefix("held: "))
    await reboot(bench)
    assert bench.started[-1].is_alive


async def test_what_we_add_for_an_agent_is_not_required_of_the_agents_that_it_starts(bench):
    parent = await bench.create("docs", agent="claude")
    await bench.create(caller_env=parent.request.environ, agent="codex")
    await reboot(bench)
    assert (bench.row.is_held, len(bench.started)) == (False, 3)
