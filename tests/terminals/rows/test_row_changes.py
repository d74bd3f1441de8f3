"""Creating, removing and restarting a row either happens whole and is saved, or is refused and changes nothing."""

import asyncio
import os
import subprocess
from pathlib import Path
from types import SimpleNamespace

import pytest

from sot_tui.agents.conversations import PastConversation
from sot_tui.agents.sessions.session import Session
from sot_tui.base import paths
from sot_tui.comm import registry
from sot_tui.command_types.terminals import ListFolders, OpenShell, ResumeRow, StopAgentTerminal
from sot_tui.engine.client import CreateRow, SetPromptQueuePaused, StartRowResult
from sot_tui.engine.commands import HANDLERS
from sot_tui.engine.terminals import commands as row_commands, row_handles
from sot_tui.engine.terminals.capsule.capsule_client import CapsuleUnreachable
from sot_tui.engine.terminals.capsule.capsule_start import CapsuleStartFailure
from sot_tui.engine.terminals.row import TerminalPhase as Phase
from sot_tui.fleet.agent_keys import make_terminal_agent_id
from sot_tui.fleet.values.fleet import Fleet
from tests.support.simulated_engine import run_inline, settle
from tests.terminals.rows.fake_capsules import bench, monitored

__all__ = ["bench", "monitored"]

pytestmark = pytest.mark.guard


ID = "11111111-2222-4333-8444-555555555555"
SESSION = Session("claude", ID)


@pytest.fixture
def caller(bench):
    """The pid of a process whose environment has PROVIDER=caller."""
    environ = bench.environ | {"PROVIDER": "caller", "MORE": "1", "DISPLAY": ":7"}
    pipe = subprocess.PIPE
    with subprocess.Popen(["/bin/sh", "-c", "echo; read _"], env=environ, stdin=pipe, stdout=pipe) as process:
        process.stdout.readline()
        yield process.pid


def list_files(bench):
    folder = Path(paths.row_folder(bench.environ, ""))
    return sorted([*bench.row_file.parent.glob("*"), *folder.glob("*")])


async def test_creation_that_cannot_be_saved_or_started_leaves_nothing(bench):
    bench.disk.broken["replace"] = "shop.toml"
    assert (await bench.try_create()).code == "persist_failed"
    bench.disk.broken = {}
    bench.failure = CapsuleStartFailure("no room")
    assert (await bench.try_create()).code == "capsule_spawn_failed"
    assert (bench.rows.list_rows(), list_files(bench), bench.started) == ((), [], [])


async def test_creation_that_fails_over_a_saved_row_restores_that_row(bench):
    (await bench.create(task="first")).exit()
    await bench.restart_engine(monitors=False)
    saved = bench.row_file.read_text()
    bench.failure = CapsuleStartFailure("no room")
    assert (await bench.try_create(task="second")).code == "capsule_spawn_failed"
    assert (bench.row.task, bench.row_file.read_text()) == ("first", saved)


async def test_creation_that_would_share_a_folder_a_name_or_an_address_is_refused(bench):
    async def refuse(*args, **fields):
        return (await bench.try_create(*args, **fields)).code

    capsule = await bench.create()
    await bench.rows.assign_mail_address(bench.row.id, "docs-box")
    assert await refuse(label="other", replaces_ended=True) == "duplicate_root"
    assert await refuse("docs", agent_name="docs-box") == "handle_in_use"
    assert await refuse("docs", folder=str(bench.folder / "shop")) == "no_such_path"
    assert await refuse("docs", arguments=("-x",)) == "bad_arguments"
    assert await refuse("docs", agent="claude", arguments=("\0",)) == "bad_arguments"
    assert await refuse("home") == "state_root_inside_project"
    (bench.folder / "home/.claude-auth").mkdir()
    assert await refuse("docs", agent="claude", account="../.claude-auth") == "unknown_account"
    capsule.exit()
    await bench.poll()
    assert await refuse() == "label_in_use"
    assert await refuse(root=".") == "no_such_path"
    bench.row_file.with_name("docs.toml").write_text("[")
    assert await refuse("docs") == "label_in_use"
    await bench.restart_engine()
    assert ("docs.toml is not used" in bench.log[-1], len(bench.started)) == (True, 1)


async def test_creation_through_a_link_to_a_refused_folder_is_refused_too(bench):
    for name, target in (("a", "shop"), ("b", "shop"), ("c", "home"), ("docs/out", "home")):
        (bench.folder / name).symlink_to(bench.folder / target)
    capsule = await bench.create("a")
    assert (await bench.try_create("b")).code == "duplicate_root"
    assert (await bench.try_create("c")).code == "state_root_inside_project"
    assert (await bench.try_create("docs", folder=f"{bench.folder}/docs/out")).code == "no_such_path"
    await bench.rows.stop_agent("a", "enough")
    await bench.create("b", replaces_ended=True)
    assert (capsule.is_alive, [row.slug for row in bench.rows.list_rows()]) == (False, ["b"])


async def test_recreated_row_inherits_no_id_or_folder(bench):
    first = await bench.create()
    await bench.rows.stop_and_remove_terminal("shop")
    assert (await bench.create()).request.folder != first.request.folder


async def test_first_task_is_sent_once(bench, monkeypatch):
    async def start(*_):
        return StartRowResult(succeeded=True, message="", row="ws-1")

    async def send(_context, _key, task):
        sent.append(task)

    sent = []
    context = Context(bench)
    monkeypatch.setattr(row_commands, "start_terminal", start)
    monkeypatch.setattr(row_commands, "send_first_task", send)
    for task in (" ", "Go"):
        await context.handle(CreateRow("", "/shop", task=task))
    assert (sent, context.forgotten) == (["Go"], ["ws-1"] * 2)


async def test_switch_or_shell_fails_if_the_agent_is_gone(bench):
    context = Context(bench)
    assert not (
        await row_commands.switch_conversation(bench.rows, CreateRow("", "/shop", instead_of="gone"), {})
    ).succeeded
    assert not (await context.handle(OpenShell("gone"))).succeeded


async def test_replacing_an_ended_row_keeps_its_side_shell_and_does_not_reuse_its_id(bench):
    first = await bench.create()
    old = bench.row.id
    shell = await bench.create(beside=bench.row.id)
    first.exit()
    await bench.poll()
    await bench.create("docs", replaces_ended=True)
    assert bench.row.id == old
    bench.disk.broken["replace"] = ".toml"
    assert (await bench.try_create(replaces_ended=True)).code == "persist_failed"
    assert (bench.row.id, shell.is_alive) == (old, True)
    bench.disk.broken = {}
    await bench.create(replaces_ended=True)
    assert (bench.row.id != old, shell.is_alive) == (True, True)
    assert sorted(row.beside for row in bench.rows.list_rows()) == ["", "", bench.row.id]


async def test_ended_row_that_is_restarted_while_being_replaced_keeps_running(bench):
    (await bench.create()).exit()
    await bench.poll()
    async with bench.managed().lock:
        restart = asyncio.create_task(bench.rows.restarts.restart_agent("shop"))
        creation = asyncio.create_task(bench.try_create(replaces_ended=True))
        await settle()
    await restart
    assert "has just been started again" in (await creation).message
    assert [capsule.is_alive for capsule in bench.started] == [False, True]


async def test_removal_takes_only_the_rows_own_file_and_side_shell(bench):
    other = await bench.create("docs")
    agent = await bench.create()
    shell = await bench.create(beside=bench.row.id)
    await bench.rows.stop_agent("shop", "enough", keeps_shells=True)
    assert (agent.is_alive, shell.is_alive) == (False, True)
    bench.disk.broken["unlink"] = "shop.toml"
    assert (await bench.rows.stop_and_remove_terminal("shop")).code == "persist_failed"
    bench.disk.broken = {}
    Path(bench.home.registry_path).write_text("{")
    await bench.rows.stop_and_remove_terminal("shop")
    assert (bench.row_file.exists(), shell.is_alive, other.is_alive) == (False, False, True)
    assert sum("its registry entry stays" in line for line in bench.log) == 1
    shell = await bench.create("docs", beside=bench.rows.find_terminal("docs").id)
    await bench.rows.stop_agent("docs", "enough")
    assert not shell.is_alive


async def test_operations_waiting_for_a_removed_row_do_nothing(bench):
    await bench.create()
    rows = bench.rows
    events = []
    rows.subscribe_to_changes(lambda action, _: events.append(action))
    async with bench.managed().lock:
        calls = asyncio.gather(
            rows.stop_and_remove_terminal("shop"),
            rows.stop_and_remove_terminal("shop"),
            rows.restarts.change_account("shop", "work", 0, lambda _: None),
            rows.restarts.replace_agent("shop", {"agent": "none"}, 0, resumes=False),
        )
        managed = bench.managed()
        await settle()
    await calls
    rows._table.update(managed, ended="late")
    assert (events.count("destroyed"), events[-1], len(bench.started)) == (1, "destroyed", 1)
    assert not bench.row_file.exists()


async def test_only_one_running_agent_has_an_assigned_address(bench):
    await bench.create("docs", agent_name="mine")
    capsule = await bench.create()
    rows = bench.rows
    docs, shop = (row.id for row in rows.list_rows())
    await bench.create(beside=shop)
    assert (await rows.assign_mail_address(shop, "../x")).code == "bad_handle"
    assert (await rows.assign_mail_address(rows.list_rows()[-1].id, "mine")).code == "bad_handle"
    await rows.assign_mail_address(docs, "mine")
    bench.disk.broken["replace"] = "shop.toml"
    assert (await rows.assign_mail_address(shop, "mine")).code == "persist_failed"
    bench.disk.broken = {}
    await rows.assign_mail_address(shop, "mine")
    assert 'agent_handle = "mine"' in bench.row_file.read_text()
    assert [rows.addresses.find_row_id_by_handle(handle) for handle in ("mine", "")] == [shop, ""]
    capsule.exit()
    await bench.poll()
    assert (rows.addresses.find_row_id_by_handle("mine"), await rows.addresses.read_running_agent_addresses()) == (
        "",
        (),
    )


async def test_address_is_not_used_if_its_file_or_entry_is_not_ours(bench):
    await bench.create()
    Path(bench.home.path, f"self/box__{bench.row.id}.txt").write_text("../../x\n")
    assert await bench.rows.addresses.read_running_agent_addresses() == ()
    Path(bench.home.path, f"self/box__{bench.row.id}.txt").write_text("own\n")
    assert await bench.rows.addresses.read_running_agent_addresses() == ("own",)
    await bench.restart_engine()
    assert bench.rows.addresses.find_row_id_by_handle("own") == bench.row.id
    await bench.rows.assign_mail_address(bench.row.id, "mine")
    for host, expected in (("far", {}), ("box", {"mine": "ws-1"})):
        entry = {"mine": {"host": host, "workspace_id": "ws-1"}}
        registry.update_registry(
            bench.home,
            lambda current, entry=entry: current.entries_by_handle.update(entry) or True,
            row_handles.RegistryLockTimeout.RULED,
        )
        assert row_handles.read_registered_terminal_ids(bench.home, "box", [bench.row]) == expected


async def test_no_second_agent_starts_if_the_running_one_does_not_end(bench):
    (await bench.create()).obeys = False
    restarts = bench.rows.restarts
    assert (await restarts.restart_agent("shop")).code == "capsule_not_ready"
    assert (await restarts.change_account("shop", "work", 0, print)).code == "capsule_end_not_reached"
    assert (
        await restarts.replace_agent("shop", {"agent": "codex"}, 0, resumes=False)
    ).code == "capsule_end_not_reached"
    await restarts.rest_agent("shop", SESSION, lambda: True)
    assert (bench.row.account, bench.row.agent, bench.row.last_session) == ("", "none", None)
    assert len(bench.started) == 1


async def test_resting_an_agent_stops_it_only_if_it_is_still_finished_and_saved(bench):
    capsule = await bench.create()
    rest = bench.rows.restarts.rest_agent
    bench.disk.broken["replace"] = "session.json"
    await rest("shop", SESSION, lambda: True)
    bench.disk.broken = {}
    await rest("shop", SESSION, lambda: False)
    assert capsule.is_alive
    changes = []
    bench.rows.subscribe_to_changes(lambda _, row: changes.append((row.phase, row.last_session)))
    await rest("shop", SESSION, lambda: True)
    assert changes[0] == (Phase.READY, SESSION)
    await bench.restart_engine()
    assert (capsule.is_alive, bench.row.last_session) == (False, SESSION)


async def test_agent_resumes_in_the_old_account_if_the_conversation_cannot_be_copied(bench, caller):
    def fail(_):
        raise OSError(28, "No space left")

    await bench.create(caller_env=bench.environ | {"PROVIDER": "mine"})
    assert "keeps its account" in (await bench.rows.restarts.change_account("shop", "work", caller, fail)).message
    assert (bench.row.account, bench.started[-1].is_alive, bench.started[-1].request.resumes) == ("", True, True)
    assert await bench.rows.restarts.change_account("shop", "work", caller, lambda _: None) is None
    environ = bench.started[-1].request.environ
    assert ('account = "work"' in bench.row_file.read_text(), environ["PROVIDER"]) == (True, "mine")
    assert "MORE" not in environ
    assert environ["DISPLAY"] == ":7"


async def test_successor_of_another_kind_is_saved_first_and_keeps_the_provider(bench, caller):
    await bench.create(caller_env=bench.environ | {"PROVIDER": "mine"})
    bench.disk.broken["replace"] = "shop.toml"
    refused = await bench.rows.restarts.replace_agent("shop", {"agent": "codex"}, caller, resumes=False)
    assert (refused.code, bench.row.agent, len(bench.started)) == ("persist_failed", "none", 1)
    bench.disk.broken = {}
    await bench.rows.restarts.replace_agent("shop", {"agent": "codex"}, caller, resumes=False)
    environ = bench.started[-1].request.environ
    assert (bench.row.agent, environ["PROVIDER"], environ["MORE"]) == ("codex", "mine", "1")


async def test_shell_that_is_run_again_gets_the_callers_variables(bench, caller):
    await bench.create(caller_env=bench.environ | {"PROVIDER": "mine"})
    await bench.rows.stop_agent("shop", "enough")
    await bench.rows.restarts.restart_agent("shop", caller)
    assert bench.started[-1].request.environ["PROVIDER"] == "caller"


async def test_row_reports_an_unsupported_shell_at_the_start(bench):
    await bench.create(caller_env=bench.environ | {"SHELL": "/bin/odd\x1b[2J"}, command=("sh",))
    assert ("Your shell is odd" in bench.row.notes[0], "\x1b" in bench.row.notes[0]) == (True, False)
    await bench.create("docs", caller_env=bench.environ | {"SHELL": "/bin/odd"})
    assert bench.rows.find_terminal("docs").notes == ()


class Context:
    """What the command handlers use of the engine."""

    def __init__(self, bench):
        self.home = bench.home
        self.environ = bench.environ
        self.in_thread = run_inline
        self.core = SimpleNamespace(fleet=Fleet())
        self.opening_shell = asyncio.Lock()
        self.require_rows = lambda: bench.rows
        self.require_rows_once_loaded = lambda: run_inline(self.require_rows)
        self.forgotten = []
        self.commands = []
        self.forget_interrupted_turn = self.forgotten.append

    def get(self, _service):
        return self

    async def run_command(self, command):
        self.commands.append(command)

    async def handle(self, command):
        return await HANDLERS[type(command)].run(self, command)


async def test_commands_report_a_failure_if_the_row_refuses(bench):
    capsule = await bench.create()
    context = Context(bench)
    capsule.obeys = False
    for command in (StopAgentTerminal("docs", remove=True), StopAgentTerminal("shop", remove=True), ResumeRow("shop")):
        assert not (await context.handle(command)).succeeded
    capsule.obeys = True
    assert (await context.handle(StopAgentTerminal("shop", remove=False))).succeeded
    assert (bench.row.phase, context.forgotten) == (Phase.ENDED, ["shop"])


async def test_opening_a_side_shell_twice_gives_one_that_stays_in_the_project(bench, monkeypatch):
    elsewhere = SimpleNamespace(find_in_terminal=lambda _: SimpleNamespace(work_folder=str(bench.folder / "docs")))
    monkeypatch.setattr(row_commands, "get_roster", lambda _: elsewhere)
    await bench.create()
    first, second = [(await Context(bench).handle(OpenShell(bench.row.id))).row for _ in range(2)]
    assert (first == second != bench.row.id, bench.rows.find_terminal(first).cwd) == (True, bench.row.root)
    await bench.rows.stop_agent(first, "enough")
    assert (await Context(bench).handle(OpenShell(bench.row.id))).row != first


def write_conversation(bench, name=ID):
    path = bench.folder / f"home/.claude/projects/p/{name}.jsonl"
    path.parent.mkdir(parents=True, exist_ok=True)
    path.write_text("{}")
    return PastConversation(name, str(bench.folder / "home/.claude"))


async def test_running_agent_is_not_stopped_if_a_past_conversation_cannot_be_resumed(bench):
    async def refuse(past, root=""):
        command = CreateRow("", root or bench.row.root, past=past, instead_of=bench.row.id, task="Go")
        return (await context.handle(command)).message

    capsule = await bench.create()
    context = Context(bench)
    past = write_conversation(bench)
    assert "no conversation's id" in await refuse(write_conversation(bench, "--dangerously skip"))
    assert "no conversation's id" in await refuse(past.replace(folder="/a\nb"))
    assert "deleted or archived" in await refuse(past.replace(id=ID.replace("1", "9")))
    assert "does not exist" in await refuse(past, "/no/such/folder")
    capsule.obeys = False
    assert "has not ended" in await refuse(past)
    capsule.obeys = True
    os.mkdir(f"{capsule.request.folder}/{row_commands.conversations._ARGUMENTS}.claude.{ID}")
    assert "arguments could not be read" in await refuse(past)
    agents = bench.folder / "home/.config/sot/agents"
    agents.mkdir()
    (agents / "claude.toml").write_text('resume = ["--continue"]')
    assert "has no {id}" in await refuse(past)
    assert (capsule.is_alive, bench.row.agent, context.forgotten) == (True, "none", [])


async def test_switch_to_a_past_conversation_holds_queued_prompts_and_uses_its_folder(bench):
    await bench.create(agent="codex", program="codex")
    context = Context(bench)
    key = make_terminal_agent_id(bench.row.id)
    context.core.fleet = SimpleNamespace(queues={key})
    write_conversation(bench)
    (bench.folder / "home/.claude").rename(other := bench.folder / "other")
    past = PastConversation(ID, str(other))
    assert (await context.handle(CreateRow("", bench.row.root, past=past, instead_of=bench.row.id))).succeeded
    assert context.commands == [SetPromptQueuePaused(key)]
    await bench.rows.stop_agent("shop", "enough")
    await bench.rows.restarts.restart_agent("shop")
    for capsule in bench.started[1:]:
        assert capsule.request.argv[:3] == (f"{bench.folder}/bin/claude", "--resume", ID)
        assert capsule.request.environ["CLAUDE_CONFIG_DIR"] == str(other)


async def test_no_agent_starts_in_the_project_if_the_worktree_cannot_be_created(bench):
    for root in (str(bench.folder / "shop"), "shop"):
        result = await Context(bench).handle(CreateRow("", root, worktree="tax"))
        assert (type(result), result.code) == (StartRowResult, "no_such_path" if root == "shop" else "no_worktree")


async def test_ended_agent_stays_listed_when_a_side_shell_is_opened_beside_it(bench):
    (await bench.create()).exit()
    await bench.poll()
    await bench.create(beside=bench.row.id)
    assert bench.row.phase is Phase.ENDED


async def test_user_is_warned_if_a_worktree_step_failed(bench, monkeypatch):
    async def start(*_):
        return StartRowResult(succeeded=True, message="", row="ws-1")

    logged = []
    worktree = SimpleNamespace(path="/tax", base="main", errors=["no .env"])
    monkeypatch.setattr(row_commands, "start_terminal", start)
    monkeypatch.setattr(row_commands.new_row, "create_worktree", lambda *_: worktree)
    monkeypatch.setattr(row_commands, "log_warnings", lambda _, warnings: logged.extend(warnings))
    result = await Context(bench).handle(CreateRow("", "/shop", worktree="tax"))
    assert (result.warnings, logged) == (("no .env",), ["/tax: no .env"])


@pytest.mark.shorten(row_commands.new_row, LIST_SECS=0)
async def test_form_is_told_if_the_disk_of_the_folders_hangs(bench):
    context = Context(bench)
    context.origin = SimpleNamespace(machine="")
    context.in_thread = lambda _: asyncio.Event().wait()
    assert "could not be listed" in (await context.handle(ListFolders("/"))).error


async def test_shell_that_does_not_answer_is_not_closed_with_its_agent(bench):
    await bench.create()
    agent = bench.row
    shell = await bench.create(beside=agent.id)
    shell.error = CapsuleUnreachable("silent")
    await bench.rows.stop_and_remove_terminal(agent.id)
    assert shell.is_alive
    assert [row.beside for row in bench.rows.list_rows()] == [agent.cwd]
