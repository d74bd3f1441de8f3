"""A planned task gets the variables of the user who planned it, and none of them is stored."""

from types import SimpleNamespace

import pytest

from sot_tui.base import processes
from sot_tui.comm.home import get_current_comm_home
from sot_tui.engine.terminals.environment import agent_shell, kept_environment, planned_environment
from sot_tui.fleet.planned import task_file
from sot_tui.fleet.planned.values import PlannedTask
from sot_tui.git.shell import variables
from sot_tui.git.shell.running import COMMANDS_VARIABLE, SHELL_VARIABLE

pytestmark = pytest.mark.guard

CALLER, PARENT, GRANDPARENT, GREAT = range(5_000_001, 5_000_005)  # above any real pid


@pytest.fixture
def restore(engine_environ, tmp_path, monkeypatch):
    """Restore a planned task's variables. `keeper` is what its keeper's pid has now, and `shell` what a new one has."""

    def restore(kept, keeper, shell):
        def read_shell(_home, environ, *_):
            found = environ | (shell if variables.NEW_VARIABLE in environ else {})
            return SimpleNamespace(variables=variables.ShellVariables(found))

        monkeypatch.setattr(processes, "read_environment", {CALLER: keeper}.get)
        monkeypatch.setattr(agent_shell, "read_agent_shell", read_shell)
        task = PlannedTask("1", "Go", str(tmp_path), str(tmp_path), str(tmp_path), "go", "claude")
        stored = task_file.StoredTask(task, row="ws-1", environment=task_file.KeptEnvironment(CALLER, "token", **kept))
        monkeypatch.setattr(
            task_file, "TASK_FILE", SimpleNamespace(load=lambda *_: SimpleNamespace(tasks=[stored], finished=[]))
        )
        assert planned_environment.find_task_in_terminal(get_current_comm_home(), engine_environ, "ws-2") is None
        return planned_environment.restore_environment(get_current_comm_home(), engine_environ, stored)

    return restore


def test_planned_task_takes_no_other_variables_for_its_own_once_its_keeper_is_gone(restore):
    kept = {"names": ("KEY",)}
    keeper = {"KEY": "planned", "_SOT_KEEPER": "token"}
    environ, lack = restore(kept, keeper, {})
    assert (environ["KEY"], lack) == ("planned", "")
    environ, lack = restore(kept, keeper | {"_SOT_KEEPER": "other"}, {"PROVIDER": "new", "LANG": "C"})
    assert (environ.keys() & {"KEY", "PROVIDER", "LANG"}, "with KEY" in lack) == ({"LANG"}, True)
    assert restore(kept, {}, {"KEY": "file"})[1] == ""
    assert "with KEY" in restore(kept | {"set_by_hand": ("KEY",)}, {}, {"KEY": "file"})[1]
    assert restore(kept | {"shell": "/bin/zsh"}, keeper, {})[1] == "your shell cannot be asked"


def test_stored_planned_task_has_variable_names_but_no_secret(engine_environ, monkeypatch):
    monkeypatch.setattr(kept_environment, "read_new_shell", lambda *_: variables.ShellVariables({}))
    keeper = SimpleNamespace(pid=CALLER, communicate=int)
    monkeypatch.setattr(
        planned_environment.subprocess, "Popen", lambda *_, start_new_session, **__: start_new_session and keeper
    )
    environ = {"KEY": "secret", "CLAUDECODE": "1", "LANG": "C", SHELL_VARIABLE: "/bin/zsh", COMMANDS_VARIABLE: ""}
    record = kept_environment.record_environment(get_current_comm_home(), environ, "/")
    with planned_environment.keep_environment(engine_environ, environ, record, [task_file.StoredTask(None)]) as (task,):
        assert (task.environment.names, task.environment.shell, "secret" in repr(task)) == (("KEY",), "/bin/zsh", False)


def test_rebuilt_planned_task_gets_no_variable_of_the_engines_project(restore, engine_environ):
    engine_environ["GIT_DIR"] = "/other/.git"
    assert "GIT_DIR" not in restore({}, {}, {})[0]
