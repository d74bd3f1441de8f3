"""What the user exports in one project stays there, and an agent gets back what it had. The shells are real."""

import subprocess
import sys

import pytest

from sot_tui.comm.home import get_current_comm_home
from sot_tui.engine.terminals.environment import kept_environment
from sot_tui.engine.terminals.environment.kept_environment import EnvironmentRecord
from sot_tui.git.shell.running import EXPORTS_VARIABLE
from tests.reviews.repos import repository

pytestmark = pytest.mark.slow

PRINT_EXPORTS = f"""
import os
from sot_tui.engine.terminals.environment.environment_origin import mark_exports
print("exports:", mark_exports(os.getpid(), os.environ)["{EXPORTS_VARIABLE}"], ".")
"""


def export(folder, **variables):
    """Return the variables of a terminal's first shell, in which the user has exported some."""
    return variables | {"PWD": str(folder), "SHLVL": "1", EXPORTS_VARIABLE: " ".join(variables)}


def record(user, **variables):
    environ = user.ask(**variables).variables.environ
    return kept_environment.record_environment(get_current_comm_home(), environ, str(user.project))


def restore(user, kept, caller=(), **options):
    caller = user.environ | dict(caller)
    return kept_environment.restore_environment(get_current_comm_home(), kept, str(user.project), caller, **options)


def test_exports_are_told_from_what_the_shell_has_inherited(user):
    user.write_program("bin/show", f'exec {sys.executable} -c "$SHOW"')
    environ = user.environ | {"SHOW": PRINT_EXPORTS, "DESKTOP": "1"}
    typed = "export MINE=1\nshow\nexit\n"
    argv = [environ["SHELL"], "-i"]
    shell = subprocess.run(
        argv, input=typed, env=environ, capture_output=True, text=True, check=False, start_new_session=True
    )
    names = shell.stdout.partition("exports:")[2].partition(" .")[0].split()
    assert "MINE" in names
    assert "DESKTOP" not in names


def test_new_agent_gets_no_export_of_another_project(user, tmp_path):
    user.set_start_up("export API_KEY=own EDITOR=vi")
    exports = {"API_KEY": "client", "GATEWAY": "client", "EDITOR": "vi"}
    shell = user.ask(DESKTOP="1", **export(repository(tmp_path / "client"), **exports))
    environ = shell.call.environ
    assert [environ.get(name) for name in (*exports, "DESKTOP")] == ["own", None, "vi", "1"]
    assert shell.notes == ("Exported in another project, so not passed on: API_KEY, GATEWAY",)


def test_new_agent_gets_the_exports_of_its_own_repository_or_of_no_project(user, tmp_path):
    tree = tmp_path / "tree"
    subprocess.run(["git", "worktree", "add", "-q", tree], cwd=user.project, check=True)
    for folder in (user.project, tree, user.home):
        shell = user.ask(**export(folder, GATEWAY="mine"))
        assert (shell.call.environ["GATEWAY"], shell.notes) == ("mine", ())


def test_user_who_exports_nothing_is_not_asked(user):
    user.set_start_up("export API_KEY=old ROLLING=$$", "export API_KEY=old ROLLING=$fish_pid")
    kept = record(user, FROM_AN_EDITOR="1", **export(user.project, ROLLING="1"))
    user.set_start_up("export API_KEY=new ROLLING=$$", "export API_KEY=new ROLLING=$fish_pid")
    restored = restore(user, kept)
    assert (restored.describe_obstacle(), restored.environ["API_KEY"]) == ("", "new")


def test_variables_of_direnv_come_back_by_themselves(user):
    user.use_direnv("export API_KEY=project")
    restored = restore(user, record(user))
    assert (restored.describe_obstacle(), restored.environ["API_KEY"]) == ("", "project")


def test_default_of_a_start_up_file_does_not_replace_an_export(user):
    user.set_start_up("export PROFILE=${PROFILE:-private}", "set -q PROFILE; or export PROFILE=private")
    kept = record(user, **export(user.project, PROFILE="work"))
    assert restore(user, kept).missing == ("PROFILE",)


def test_export_comes_back_from_any_shell_only_with_the_same_value(user, tmp_path):
    client = repository(tmp_path / "client")
    kept = record(user, **export(user.project, DATABASE="test"))
    restored = restore(user, kept, export(client, DATABASE="test"))
    assert (restored.describe_obstacle(), restored.environ["DATABASE"]) == ("", "test")
    for folder in (client, user.home):
        restored = restore(user, kept, export(folder, DATABASE="live"))
        assert (restored.missing, restored.environ.get("DATABASE")) == (("DATABASE",), None)


def test_new_variable_of_a_start_up_file_comes_only_when_the_user_asks(user):
    user.set_start_up("export UNWANTED=1")
    environ = user.ask().variables.environ
    del environ["UNWANTED"]
    kept = kept_environment.record_environment(get_current_comm_home(), environ, str(user.project))
    user.set_start_up("export UNWANTED=1 NEW=1")
    assert restore(user, kept).environ.keys() & {"UNWANTED", "NEW"} == set()
    assert restore(user, kept, by_user=True).environ.keys() & {"UNWANTED", "NEW"} == {"NEW"}


def test_agent_without_a_record_is_held_only_by_a_token_that_it_might_get(user, tmp_path):
    user.set_start_up("export API_KEY=own")
    unknown = EnvironmentRecord()
    assert restore(user, unknown, export(user.home, API_KEY="own")).describe_obstacle() == ""
    assert restore(user, unknown, export(user.home, API_KEY="client")).replaced == ("API_KEY",)
    restored = restore(user, unknown, export(repository(tmp_path / "client"), API_KEY="client"))
    assert (restored.describe_obstacle(), restored.environ.get("API_KEY")) == ("", None)
