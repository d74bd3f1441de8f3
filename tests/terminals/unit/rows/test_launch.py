"""An agent starts with the user's own arguments, mode and account, or is refused with the reason."""

import os
import re
from copy import replace
from pathlib import Path
from types import SimpleNamespace

import pytest

from sot_tui.agents import (
    arguments,
    catalog,
    claude,
    codex,
    conversations,
    custom_agents,
    permission_modes,
    start_options,
)
from sot_tui.agents.installed import AgentUnavailable
from sot_tui.agents.releases import program_help
from sot_tui.base import paths
from sot_tui.base.disk import Disk
from sot_tui.base.errors import RefusedError
from sot_tui.comm import registry
from sot_tui.comm.home import CommHome, ensure_comm_home
from sot_tui.engine.client import CreateRow
from sot_tui.engine.terminals import launch, new_row, start_checks
from sot_tui.engine.terminals.capsule import systemd_scope
from sot_tui.engine.terminals.environment.agent_shell import AgentShell
from sot_tui.engine.terminals.row import NewTerminalSpec, Row, TerminalPhase
from sot_tui.git.shell.agent_call import AgentCall
from sot_tui.git.shell.variables import ShellVariables
from tests.support.fake_system import JumpingClock
from tests.terminals.unit.rows.test_row_arguments import HERE, HOME, ID, TRANSCRIPTS, line, row_of, write

pytestmark = pytest.mark.guard


@pytest.fixture
def environ(tmp_path):
    for name in ("claude", "codex"):
        write(tmp_path / "bin" / name, "#!/bin/sh\n").chmod(0o755)
    (tmp_path / "home").mkdir()
    host = {"SOT_SELF_HOST": "box", "SOT_COMM_TEST_HOST": "box", "XDG_RUNTIME_DIR": os.environ["XDG_RUNTIME_DIR"]}
    return {"PATH": str(tmp_path / "bin"), "HOME": str(tmp_path / "home"), **host}


def plan(environ, row, *, resumes=False, **call):
    shell = AgentShell(ShellVariables(environ, definition="CLAUDE_CONFIG_DIR=/x"), AgentCall(environ, **call))
    return launch.plan_launch(HOME, row, shell, HERE, resumes=resumes)


def write_agent_file(environ, name, text):
    return write(Path(catalog.custom_agents_folder(environ), f"{name}.toml"), text)


@pytest.mark.parametrize(
    ("name", "text", "error"),
    [
        ("shell", "", "is taken"),
        ("my agent", "", "rename the file"),
        ("claude", 'woken = "yes"', "woken"),
        ("mine", "program = 1", "must be a string"),
        ("mine", 'start = ["\\u0000"]', "must be a list of strings"),
        ("mine", "environment = {A = 1}", "must be a table of strings"),
        ("mine", 'screen = {blocked = "(a+)+"}', "repeats a group"),
    ],
)
def test_agent_file_with_an_error_is_not_used(environ, name, text, error):
    write_agent_file(environ, name, text)
    known = custom_agents.load_agent_definitions(Disk(), environ)
    assert (error in known.errors[name], known.tables) == (True, catalog.BUILT_IN | {"qwen": known.tables["qwen"]})


def test_agent_does_not_start_with_defaults_if_its_file_or_conversation_is_unreadable(environ):
    os.makedirs(f"{paths.row_folder(environ, 'ws-api-1')}/{conversations.FILE}.claude")
    with pytest.raises(AgentUnavailable, match="which conversation it had"):
        plan(environ, row_of("claude"), resumes=True)
    file = write_agent_file(environ, "claude", "start = 1")
    with pytest.raises(AgentUnavailable, match="must be a list"):
        plan(environ, row_of("claude"))
    file.unlink()
    file.parent.rmdir()
    file.parent.touch()
    assert "could not be read" in custom_agents.load_agent_definitions(Disk(), environ).errors[""]


def test_program_is_not_used_if_it_is_only_in_the_current_folder_or_cannot_run(environ, tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)
    for shell in ("bin/claude", str(tmp_path), str(write(tmp_path / "text", ""))):
        assert plan(environ | {"SHELL": shell}, row_of("none")).argv == ("/bin/sh",)
    assert not program_help.program_supports_option("/no/such", "--x", {})
    script = catalog.SHELL.replace(key="mine", program="python", start=("agent.py",))
    assert arguments.find_interactive_agent_in_command(["python"], {"mine": script}) is None


def test_mode_of_an_alias_yields_to_the_chosen_one_and_its_prompt_is_not_repeated(environ):
    alias = ("--permission-mode", "auto", "Hello")
    assert line(plan(environ, row_of("claude"), arguments=alias)) == "--permission-mode auto Hello --session-id ID"
    resumed = plan(environ, row_of("claude", "--permission-mode plan"), resumes=True, arguments=alias)
    assert line(resumed) == "--permission-mode plan --session-id ID"


def test_chosen_account_wins_over_a_shell_functions_or_the_start_is_refused(environ):
    row = replace(row_of("claude"), account="work")
    assert plan(environ, row, script="/function").argv[0].endswith("/bin/claude")
    with pytest.raises(AgentUnavailable, match="cannot use another account"):
        plan(environ, row, script="/function", is_wrapped=True)


def test_unknown_mode_is_refused_and_one_that_the_user_allowed_is_restored():
    with pytest.raises(RefusedError, match="no permission mode"):
        permission_modes.apply_start_mode(claude.TABLE, (), "anything")
    chosen = permission_modes.apply_start_mode(claude.TABLE, ("--dangerously-skip-permissions",), "plan")
    assert chosen == ("--permission-mode", "plan")
    argv = permission_modes.build_resume_arguments(claude.TABLE, (claude.TABLE.allow_unchecked,), "bypassPermissions")
    assert argv[-1] == "bypassPermissions"


def test_launch_stores_its_conversation_and_arguments(environ, monkeypatch):
    def prepare(row, *, resumes=False):
        return launch.prepare_launch(HOME, row, AgentShell.without_shell(environ), HERE, resumes=resumes)

    done = []
    folder = paths.row_folder(environ, "ws-api-1")
    monkeypatch.setattr(launch, "find_working_copy", lambda _: None)
    monkeypatch.setattr(launch.earlier_changes, "record_earlier_changes", done.append)
    monkeypatch.setattr(launch.install_targets, "install_hooks_for_new_account", lambda *args: done.append(args[-1]))
    started = prepare(replace(row_of("claude", "--model opus"), account="work")).conversation
    assert conversations.read_conversation_id(HOME, folder, "claude") == started
    assert conversations.read_last_used_extra_arguments(HOME, os.path.dirname(folder), "claude", started) == (
        "--model",
        "opus",
    )
    prepare(row_of("claude"), resumes=True)
    assert done == ["/src/api", "work"]
    assert os.listdir(start_options.skills_folder(environ))
    write(Path(environ["HOME"], TRANSCRIPTS["claude"]), "{}")
    permission_modes.store_permission_mode(Disk(), folder, claude.TABLE, "auto")
    past = conversations.PastConversation(ID, f"{environ['HOME']}/.claude", fork=True)
    fork = prepare(replace(row_of("claude"), past=past))
    assert fork.conversation not in {"", ID}
    assert "auto" not in fork.agent_argv


def test_claude_is_forked_again_from_a_snapshot_until_it_has_saved_the_fork(environ):
    def prepare(row, *, resumes):
        return launch.prepare_launch(HOME, row, AgentShell.without_shell(environ), HERE, resumes=resumes)

    row = replace(row_of("claude"), root=environ["HOME"])
    original = write(Path(environ["HOME"], TRANSCRIPTS["claude"]), '{"permissionMode": "plan"}\n{"unfinis')
    past = conversations.PastConversation(ID, f"{environ['HOME']}/.claude", fork=True)
    fork = prepare(replace(row, past=past), resumes=False).conversation
    original.write_text("{}\n")

    for _ in range(2):
        *options, snapshot, switch, _, same_id = prepare(row, resumes=True).agent_argv
        assert options[-3:] == ["--permission-mode", "plan", "--resume"]
        assert Path(snapshot).read_text() == '{"permissionMode": "plan"}\n'
        assert (switch, same_id) == ("--fork-session", fork)

    write(original.with_stem(fork), "{}\n")
    assert prepare(row, resumes=True).agent_argv[-2:] == ("--resume", fork)
    assert not os.path.exists(snapshot)


def test_codex_is_not_started_if_it_cannot_fork(environ):
    past = conversations.PastConversation(ID, f"{environ['HOME']}/.codex", fork=True)
    row = replace(row_of("codex"), root=environ["HOME"], past=past)
    with pytest.raises(AgentUnavailable, match="could not fork"):
        launch.prepare_launch(HOME, row, AgentShell.without_shell(environ), HERE, resumes=False)


def test_only_the_agent_of_a_worktree_runs_its_pending_set_up(environ, monkeypatch):
    monkeypatch.setattr(
        launch, "find_working_copy", lambda _: SimpleNamespace(adapt_environment=lambda own: own | {"PWD": "/"})
    )
    monkeypatch.setattr(launch.setup_command, "build_command_prefix", lambda _: ("set-up",))
    rows = (row_of("none"), replace(row_of("none"), beside="ws-1"))
    shell = AgentShell.without_shell(environ)
    assert [launch.prepare_launch(HOME, row, shell, HERE, resumes=False).argv[0] for row in rows] == [
        "set-up",
        "/bin/sh",
    ]


@pytest.fixture
def home(tmp_path):
    home = CommHome(str(tmp_path / "comm"), clock=JumpingClock())
    ensure_comm_home(home)
    (tmp_path / "shop").mkdir()
    return home


def test_new_row_gets_its_own_address_and_id_if_another_has_them(home, environ, tmp_path):
    def validate(*existing, **fields):
        spec = replace(NewTerminalSpec("shop", str(tmp_path / "shop"), "codex"), **fields)
        return start_checks.validate_new_terminal(home, AgentShell.without_shell(environ), HERE, existing, spec)

    first = validate()
    other = replace(first, root="/other/shop", slug="other")
    assert (first.agent_name, bool(validate(other).agent_name), validate(other).id != first.id) == ("", True, True)
    assert validate(first, replaces_ended=True).code == "label_in_use"
    ended = replace(first, phase=TerminalPhase.ENDED, beside="ws-1")
    assert start_checks.find_ended_terminal_of_project([ended], first.root) is None
    assert validate(runtime="tmux").code == "bad_runtime"
    request = CreateRow("", first.root)
    assert new_row.build_terminal_spec(new_row.plan_new_terminal(home, environ, request), request).replaces_ended
    Path(environ["HOME"], ".local").symlink_to(first.root)
    assert validate().code == "state_root_inside_project"


def test_only_a_side_shell_beside_a_row_is_unneeded_once_its_agent_is_gone():
    shells = [
        Row("a", "a", "a", "/", 0, beside=beside, phase=TerminalPhase.READY) for beside in ("ws-1", "ws-gone", "/shop")
    ]
    assert [shell.is_unneeded_companion_shell({"ws-1"}) for shell in shells] == [False, True, False]


def test_plan_with_an_unusable_folder_label_or_address_is_refused(home, environ, tmp_path):
    def refuse(label="", root=f"{tmp_path}/shop", **fields):
        return new_row.plan_new_terminal(home, environ, CreateRow(label, root, **fields)).code

    registry.update_registry(
        home, lambda current: current.entries_by_handle.update(api={}) or True, registry.RegistryLockTimeout.RULED
    )
    assert [refuse(root="shop"), refuse("Fix it"), refuse(agent_name="api")] == [
        "no_such_path",
        "task_named_label",
        "handle_in_use",
    ]
    assert new_row.list_branches(environ, f"{tmp_path}/shop").error
    assert "does not exist" in new_row.list_branches(environ, "shop").error
    Path(home.registry_path).write_text("{")
    assert refuse() == "registry_unread"


def test_busy_remote_or_unprintable_folder_is_not_suggested(home, environ, tmp_path, monkeypatch):
    def agent(name, host="box"):
        folder = tmp_path / "shop" / name
        folder.mkdir()
        return SimpleNamespace(
            root=str(folder), host=host, is_registered=True, is_user=False, entry=SimpleNamespace(last_seen=0)
        )

    def suggest():
        result = new_row.list_folder_completions(environ, fleet, f"{tmp_path}/shop/")
        return new_row.suggest_project_and_unused_worktrees(home, environ, fleet, result, f"{tmp_path}/shop")

    free, busy, odd, _ = agents = [agent("free"), agent("busy"), agent("odd\x1b"), agent("far", "far")]
    fleet = SimpleNamespace(host="box", rows={"1": SimpleNamespace(root=f"{busy.root}/.", beside="", phase="ready")})
    monkeypatch.setattr(new_row, "get_roster", lambda _: agents)
    monkeypatch.setattr(new_row.worktrees, "list_created_worktrees", lambda _: [free.root, busy.root, odd.root])
    monkeypatch.setattr(new_row, "LIST_SECS", 600)
    assert (suggest().recent, odd.root in suggest().names) == ((free.root,), False)
    monkeypatch.setattr(new_row, "LIST_SECS", -1)
    assert "too many files" in suggest().error
    monkeypatch.setattr(
        new_row.start_defaults,
        "read_start_defaults",
        lambda *_: permission_modes.apply_start_mode(claude.TABLE, (), "?"),
    )
    assert "no permission mode" in suggest().error


def test_scope_under_a_user_manager_keeps_the_login_and_uses_no_stale_bus(tmp_path, monkeypatch):
    def request(_name, _pid, bus_env):
        steps.append(sorted(bus_env))

    steps = []
    environ = {"XDG_RUNTIME_DIR": str(tmp_path), "DBUS_SESSION_BUS_ADDRESS": "old"}
    monkeypatch.setattr(systemd_scope, "_request_systemd_scope", request)
    monkeypatch.setattr(systemd_scope, "_keep_login_session_open", lambda: steps.append("keep"))
    for _ in range(2):
        systemd_scope.enter_systemd_scope(
            SimpleNamespace(read=lambda _: b"/session-1.scope"), JumpingClock(), environ, "ws-1"
        )
        (tmp_path / "bus").touch()
    assert steps == ["keep", ["XDG_RUNTIME_DIR"]]


def test_refusal_escapes_the_argument_that_it_quotes():
    assert "\x1b" not in arguments.find_agent_start_argument_error(claude.TABLE, ["\x1b[2J"], from_user=False)


def test_default_account_keeps_the_usual_folder_if_the_shell_names_another():
    assert claude.TABLE.default_folder({"HOME": "/h", "CLAUDE_CONFIG_DIR": "/work"}) == "/h/.claude"


def test_real_path_of_our_worktree_is_trusted_if_it_is_reached_through_a_link(environ, tmp_path, monkeypatch):
    (tmp_path / "link").symlink_to(tree := str(tmp_path / "tree"))
    monkeypatch.setattr(launch.paths, "split_worktree_path", lambda _: ("tree", "/shop"))
    monkeypatch.setattr(launch.sandboxing.worktrees, "list_created_worktrees", lambda _: [tree])
    monkeypatch.setattr(
        launch,
        "get_adapter",
        lambda _: SimpleNamespace(find_sandbox=lambda _: None, pass_on_trust=lambda *args: args[-1]),
    )
    assert tree in plan(environ, replace(row_of("claude"), root=str(tmp_path / "link"))).argv


@pytest.mark.parametrize("table", [claude.TABLE, codex.TABLE])
def test_start_adds_no_permission_mode_and_offers_none_without_checks(environ, table):
    argv = plan(environ, row_of(table.key)).agent_argv[1:]
    assert not arguments.has_option_or_subcommand(table, argv, table.options.modes)
    assert not re.search("bypass|danger|yolo", repr(table.start_modes))
