"""An agent gets the variables of the user who asked for it, and none of another project, agent or account."""

import base64
import json
import os
import time
import zlib
from itertools import permutations
from pathlib import Path
from types import SimpleNamespace

import pytest

from sot_tui.base import processes
from sot_tui.comm.home import get_current_comm_home
from sot_tui.engine.rows import agent_shell, environment_origin, planned_environment
from sot_tui.fleet.planned import task_file
from sot_tui.fleet.planned.values import PlannedTask
from sot_tui.work.project_environment import is_set_by, strip_other_project_variables
from sot_tui.work.shell import running, variables
from sot_tui.work.shell.running import COMMANDS_VARIABLE, SHELL_VARIABLE

pytestmark = pytest.mark.guard

CALLER, PARENT, GRANDPARENT, GREAT = range(5_000_001, 5_000_005)  # above any real pid


def dump(environ):
    return "".join(f"{name}={value}\0" for name, value in environ.items()).encode()


def direnv_diff(before, after):
    return base64.urlsafe_b64encode(
        zlib.compress(json.dumps({"p": before, "n": after}, separators=",:").encode())
    ).decode()


@pytest.fixture
def engine():
    return {name: os.environ[name] for name in variables.LOCATION_VARIABLES} | {"PATH": os.defpath, "WHO": "engine"}


@pytest.fixture
def resolve(engine, monkeypatch):
    """Resolve the environment for a caller and its ancestors, each given by what it adds to the engine's."""

    def resolve(*lineage):
        table = {pid: engine | extra for pid, extra in enumerate(lineage, CALLER)}
        monkeypatch.setattr(processes, "read_environment", table.get)
        monkeypatch.setattr(processes, "iter_ancestors", lambda _: iter(list(table)[1:]))
        return environment_origin.resolve_agent_environment(get_current_comm_home(), engine, CALLER)

    return resolve


def test_caller_when_it_is_an_agents_tool_or_has_another_home_then_its_variables_are_not_used(resolve):
    tool = {"CLAUDECODE": "1", "WHO": "tool"}
    assert resolve({"WHO": "user"})["WHO"] == "user"
    assert resolve({"WHO": "stranger", "HOME": "/elsewhere"})["WHO"] == "engine"
    assert resolve(tool, tool, {"WHO": "stranger", "HOME": "/elsewhere"}, {"WHO": "agent"})["WHO"] == "agent"


def test_caller_when_it_runs_in_a_row_then_its_account_and_our_locations_are_not_passed_on(resolve, engine):
    own = {"CLAUDE_CONFIG_DIR": "/work", "CLAUDE_CODE_DISABLE_AGENT_VIEW": "1"}
    assert resolve(own) == engine | own
    assert resolve(own | {"SOT_WORKSPACE_ID": "ws-1", "XDG_STATE_HOME": "/elsewhere"}) == engine


@pytest.mark.parametrize("mark", ["NOTIFY_SOCKET", "SSH_CONNECTION"])
def test_caller_when_it_has_had_no_login_then_the_profile_completes_it_if_it_works(resolve, monkeypatch, mark):
    monkeypatch.setattr(running, "read_parts", lambda *_: [dump({"PATH": "/mine", "WHO": "profile"})])
    environ = resolve({mark: "x"})
    assert (environ["WHO"], environ["PATH"]) == ("profile", f"/mine:{os.defpath}")
    monkeypatch.setattr(running, "read_parts", lambda *_: os.stat("/no/such/shell"))
    assert resolve({mark: "x"})["WHO"] == "engine"


def test_key_agent_when_its_login_has_ended_then_a_live_one_is_taken_from_tmux(resolve, monkeypatch):
    def find(own, in_tmux):
        monkeypatch.setattr(
            environment_origin.runner, "run_and_capture_stdout", lambda *_, **__: f"SSH_AUTH_SOCK={in_tmux}"
        )
        return resolve({"TMUX": "x", "SSH_AUTH_SOCK": own})["SSH_AUTH_SOCK"]

    assert [find("/gone", "/tmp"), find("/", "/tmp"), find("/gone", "/gone/too")] == ["/tmp", "/", "/gone"]


@pytest.mark.parametrize(
    ("given", "left"),
    [
        ({"GIT_DIR": "/p/other/.git", "npm_package_name": "other", "A": "1"}, {"A": "1"}),
        ({"DIRENV_DIR": "-/p"}, None),
        ({"DIRENV_DIR": "-/p/shop/api"}, None),
        ({"DIRENV_DIR": "-/p/other", "DIRENV_DIFF": "?", "PATH": "/p/other/bin:/bin"}, {"PATH": "/bin"}),
        (
            {"DIRENV_DIR": "-/p/other", "DIRENV_DIFF": direnv_diff({"A": "0"}, {"A": "1", "B": "1"}), "B": "1"},
            {"A": "0"},
        ),
        ({"DIRENV_DIR": "-/h", "HOME": "/h/me", "PATH": "/h/me/bin"}, {"HOME": "/h/me", "PATH": "/h/me/bin"}),
        ({"VIRTUAL_ENV": "/p/shop/.venv"}, None),
        ({"VIRTUAL_ENV": "/p/other/.venv", "PATH": "/p/other/.venv/bin:/bin"}, {"PATH": "/bin"}),
        ({"CONDA_PREFIX": "/h", "HOME": "/h/me"}, {"HOME": "/h/me"}),
        ({"CONDA_PREFIX": "/conda", "CONDA_DEFAULT_ENV": "base"}, None),
        ({"PATH": "/p/shop/node_modules/.bin:/p/other/node_modules/.bin"}, {"PATH": "/p/shop/node_modules/.bin"}),
    ],
)
def test_variables_when_they_belong_to_another_project_then_only_those_are_removed(given, left):
    assert strip_other_project_variables(given, "/p/shop") == (given if left is None else left)


def test_shared_python_when_the_callers_folder_is_unknown_then_it_is_not_the_projects():
    assert strip_other_project_variables({"CONDA_PREFIX": "/conda/envs/a"}, os.getcwd()) == {}


@pytest.fixture
def read(engine, tmp_path, monkeypatch):
    """Read the variables of a shell that has `base` at its start, and `entered` after the folder's hooks."""

    def read(own, base, entered=None, started=None):
        in_project = [dump(base | (started or {})), dump(base if entered is None else entered), b"", b""]
        monkeypatch.setattr(
            running, "read_parts", lambda _, __, folder: in_project if folder == str(tmp_path) else [dump(base)]
        )
        return variables.read_shell_variables(engine | {"SHELL": "/bin/zsh"} | own, str(tmp_path), str(tmp_path))

    return read


def test_shell_when_its_files_and_the_user_disagree_then_only_the_folders_changes_win(read):
    found = read(
        {"MODEL": "mine", "OLD": "1"}, {"MODEL": "file", "OLD": "1", "NEW": "1"}, {"MODEL": "file", "NEW": "1"}
    )
    assert ([found.environ.get(name) for name in ("MODEL", "OLD", "NEW")], found.overridden) == (
        ["mine", None, "1"],
        {"MODEL"},
    )
    assert "UNSET" not in read({SHELL_VARIABLE: "/bin/zsh"}, {"UNSET": "1"}).environ
    environ = read(
        {"SSH_AUTH_SOCK": "mine"},
        {"SSH_AUTH_SOCK": "a"},
        {"SSH_AUTH_SOCK": "b", "HOME": "/x", "SOT_A": "1"},
        {"SSH_AUTH_SOCK": "b"},
    ).environ
    assert (environ["SSH_AUTH_SOCK"], environ["HOME"], "SOT_A" in environ) == ("mine", os.environ["HOME"], False)
    assert "GIT_DIR" not in read({"GIT_DIR": "/other"}, {}).environ


def test_variable_when_direnv_set_it_then_it_is_not_the_users_own():
    environ = {"A": "1", "B": "mine", "DIRENV_DIFF": direnv_diff({}, {"A": "1", "B": "2"})}
    assert [is_set_by(environ, name) for name in "AB"] == [True, False]


@pytest.mark.parametrize(
    ("argv", "is_edited", "is_marked"),
    [(["zsh"], False, True), (["zsh"], True, False), (["zsh", "job.sh"], False, False)],
)
def test_parent_shell_when_it_is_a_script_or_older_than_its_files_then_it_does_not_count(
    engine, monkeypatch, argv, is_edited, is_marked
):
    (start_up := Path(engine["HOME"], ".zshrc")).touch()
    os.utime(start_up, (0, time.time() * is_edited))
    monkeypatch.setattr(processes, "iter_ancestors", lambda _: iter([PARENT]))
    monkeypatch.setattr(processes, "read_arguments_or_process_name", lambda _: argv)
    monkeypatch.setattr(processes, "read_executable", lambda _: "/bin/zsh")
    monkeypatch.setattr(processes, "read_process_age_secs", lambda _: 86400)
    assert bool(variables.identify_parent_shell(CALLER, engine)) == is_marked


def test_project_when_its_envrc_or_node_version_is_not_honoured_then_the_user_is_told(tmp_path, monkeypatch):
    def list_notes(direnv, node):
        output = {"direnv": f"Found RC allowed {direnv}", "node": node}
        monkeypatch.setattr(variables.runner, "run_and_capture_stdout", lambda argv, *_, **__: output[argv[0]])
        return list(variables.list_unmet_wishes({"DIRENV_DIR": "-/p", "PWD": "/p"}, str(tmp_path), str(tmp_path)))

    (tmp_path / ".nvmrc").write_text("v2\n")
    assert (list_notes("true", "v2.1.0"), len(list_notes("false", "v20.1.0"))) == ([], 2)
    assert variables.ask_for_other_versions(str(tmp_path), "/nowhere")


def test_agents_program_when_only_another_project_has_it_then_it_stays_on_the_path(engine, tmp_path):
    (tools := tmp_path / "other/node_modules/.bin").mkdir(parents=True)
    (tools / "claude").touch(0o700)
    (tools / "codex").touch(0o700)
    (project := tmp_path / "shop").mkdir()
    environ = engine | {"PATH": f"{tools}:/nowhere"}
    shell = agent_shell.read_agent_shell(get_current_comm_home(), environ, str(project), "claude")
    assert shell.call.environ["PATH"] == f"/nowhere:{tools}"
    shell = agent_shell.read_agent_shell(get_current_comm_home(), engine | {"SHELL": "/bin/zsh"}, "shop", "claude")
    assert (shell.notes, shell.failure) == ((), "")


def test_shell_when_it_or_the_alias_cannot_be_tried_then_the_user_is_told(engine, tmp_path, monkeypatch):
    def ask():
        return agent_shell.read_agent_shell(
            get_current_comm_home(), engine | {"SHELL": "/bin/zsh"}, str(tmp_path), "claude"
        )

    monkeypatch.setattr(running, "read_parts", lambda *_: os.stat("/no/such/shell"))
    assert "aliases are not used" in ask().failure
    monkeypatch.setattr(variables, "_ask_shell", lambda *_: [b"", b"", b"", b"", b"alias claude='claude -x'"])
    Path(engine["XDG_STATE_HOME"], "sot").touch()
    assert "Your alias or function claude is not used" in ask().notes[0]


@pytest.fixture
def restore(engine, tmp_path, monkeypatch):
    """Restore a planned task's variables. `keeper` is what its keeper's pid has now, and `shell` what a new one has."""

    def restore(kept, keeper, shell, overridden=()):
        def read_shell(_home, environ, *_):
            found = environ | (shell if variables.NEW_VARIABLE in environ else {})
            return SimpleNamespace(variables=variables.ShellVariables(found, overridden=frozenset(overridden)))

        monkeypatch.setattr(processes, "read_environment", {CALLER: keeper}.get)
        monkeypatch.setattr(agent_shell, "read_agent_shell", read_shell)
        task = PlannedTask("1", "Go", str(tmp_path), str(tmp_path), str(tmp_path), "go", "claude")
        stored = task_file.StoredTask(task, row="ws-1", environment=task_file.KeptEnvironment(CALLER, "token", **kept))
        monkeypatch.setattr(task_file, "read_task_file", lambda *_: SimpleNamespace(tasks=[stored], finished=[]))
        assert planned_environment.find_for_terminal(get_current_comm_home(), engine, "ws-2") is None
        return planned_environment.restore_environment(get_current_comm_home(), engine, stored)

    return restore


def test_planned_task_when_its_keeper_is_gone_then_no_other_variables_pass_for_its_own(restore):
    kept, keeper = {"names": ("KEY",)}, {"KEY": "planned", "_SOT_KEEPER": "token"}
    environ, lack = restore(kept, keeper, {})
    assert (environ["KEY"], lack) == ("planned", "")
    environ, lack = restore(kept, keeper | {"_SOT_KEEPER": "other"}, {"PROVIDER": "new", "LANG": "C"})
    assert (environ.keys() & {"KEY", "PROVIDER", "LANG"}, "lack KEY" in lack) == ({"LANG"}, True)
    assert restore(kept, {}, {"KEY": "file"})[1] == ""
    assert "lack KEY" in restore(kept | {"set_by_hand": ("KEY",)}, {}, {"KEY": "file"})[1]
    assert restore(kept | {"shell": "/bin/zsh"}, keeper, {})[1] == "your shell cannot be asked"


def test_planned_task_when_stored_then_it_has_names_but_no_secret(engine, monkeypatch):
    keeper = SimpleNamespace(pid=CALLER, communicate=int)
    monkeypatch.setattr(
        planned_environment.subprocess, "Popen", lambda *_, start_new_session, **__: start_new_session and keeper
    )
    environ = {"KEY": "secret", "CLAUDECODE": "1", "LANG": "C", SHELL_VARIABLE: "/bin/zsh", COMMANDS_VARIABLE: ""}
    with planned_environment.keep_environment(
        engine, variables.ShellVariables(environ), [task_file.StoredTask(None)]
    ) as (task,):
        assert (task.environment.names, task.environment.shell, "secret" in repr(task)) == (("KEY",), "/bin/zsh", False)


def test_project_when_reached_through_a_link_then_its_variables_and_its_users_home_still_count(resolve, tmp_path):
    (tmp_path / "home").symlink_to(os.environ["HOME"])
    assert resolve({"WHO": "user", "HOME": str(tmp_path / "home")})["WHO"] == "user"
    for loaded, root in permutations((f"{tmp_path}/home", os.environ["HOME"])):
        environ = {"VIRTUAL_ENV": f"{loaded}/.venv"}
        assert strip_other_project_variables(environ, root) == environ


def test_planned_task_when_rebuilt_then_it_gets_no_variable_of_the_engines_project(restore, engine):
    engine["GIT_DIR"] = "/other/.git"
    assert "GIT_DIR" not in restore({}, {}, {})[0]
