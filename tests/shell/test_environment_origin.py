"""An agent gets the variables of the user who asked for it, and none of another project, agent or account."""

import os
from itertools import permutations

import pytest

from sot_tui.base import processes
from sot_tui.comm.home import get_current_comm_home
from sot_tui.engine.terminals.environment import environment_origin
from sot_tui.git.project_environment import strip_other_project_variables
from sot_tui.git.shell import running
from tests.shell.environments import direnv_diff, dump
from tests.support.isolation import SYSTEM_PATH

pytestmark = pytest.mark.guard

CALLER, PARENT, GRANDPARENT, GREAT = range(5_000_001, 5_000_005)  # above any real pid


@pytest.fixture
def resolve(engine_environ, monkeypatch):
    """Resolve the environment for a caller and its ancestors, each given by what it adds to the engine's."""

    def resolve(*lineage):
        table = {pid: engine_environ | extra for pid, extra in enumerate(lineage, CALLER)}
        monkeypatch.setattr(processes, "read_environment", table.get)
        monkeypatch.setattr(processes, "iter_ancestors", lambda _: iter(list(table)[1:]))
        return environment_origin.resolve_agent_environment(get_current_comm_home(), engine_environ, CALLER)

    return resolve


def test_variables_of_an_agents_tool_or_a_caller_with_another_home_are_not_used(resolve):
    tool = {"CLAUDECODE": "1", "WHO": "tool"}
    assert resolve({"WHO": "user"})["WHO"] == "user"
    assert resolve({"WHO": "stranger", "HOME": "/elsewhere"})["WHO"] == "engine"
    assert resolve(tool, tool, {"WHO": "stranger", "HOME": "/elsewhere"}, {"WHO": "agent"})["WHO"] == "agent"


def test_caller_in_a_row_does_not_pass_on_its_account_or_our_locations(resolve, engine_environ):
    own = {"CLAUDE_CONFIG_DIR": "/work", "CLAUDE_CODE_DISABLE_AGENT_VIEW": "1"}
    assert resolve(own) == engine_environ | own
    assert resolve(own | {"SOT_WORKSPACE_ID": "ws-1", "XDG_STATE_HOME": "/elsewhere"}) == engine_environ


@pytest.mark.parametrize("mark", ["NOTIFY_SOCKET", "SSH_CONNECTION"])
def test_working_profile_completes_the_variables_of_a_caller_without_a_login(resolve, monkeypatch, mark):
    monkeypatch.setattr(running, "read_parts", lambda *_: [dump({"PATH": "/mine", "WHO": "profile"})])
    environ = resolve({mark: "x"})
    assert (environ["WHO"], environ["PATH"]) == ("profile", f"/mine:{SYSTEM_PATH}")
    monkeypatch.setattr(running, "read_parts", lambda *_: os.stat("/no/such/shell"))
    assert resolve({mark: "x"})["WHO"] == "engine"


def test_live_ssh_agent_is_taken_from_tmux_if_the_callers_login_has_ended(resolve, monkeypatch):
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
def test_only_the_variables_of_another_project_are_removed(given, left):
    assert strip_other_project_variables(given, "/p/shop") == (given if left is None else left)


def test_shared_python_is_not_the_projects_if_the_callers_folder_is_unknown():
    assert strip_other_project_variables({"CONDA_PREFIX": "/conda/envs/a"}, os.getcwd()) == {}


def test_project_reached_through_a_link_keeps_its_variables_and_its_users_home(resolve, tmp_path):
    (tmp_path / "home").symlink_to(os.environ["HOME"])
    assert resolve({"WHO": "user", "HOME": str(tmp_path / "home")})["WHO"] == "user"
    for loaded, root in permutations((f"{tmp_path}/home", os.environ["HOME"])):
        environ = {"VIRTUAL_ENV": f"{loaded}/.venv"}
        assert strip_other_project_variables(environ, root) == environ
