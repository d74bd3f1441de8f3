"""Agents and a project's commands get what the user's real shell has in the project."""

import os
import subprocess
import time
from pathlib import Path

import pytest

from sot_tui.base import processes
from sot_tui.comm.home import get_current_comm_home
from sot_tui.engine.machines.caller_environments import CallerEnvironmentResolver
from sot_tui.engine.terminals.environment import environment_origin
from sot_tui.git.project_environment import is_set_by
from sot_tui.git.shell import running, variables
from sot_tui.git.shell.commands import prepare_command
from sot_tui.git.shell.running import SHELL_VARIABLE
from sot_tui.git.working_copy.environment import find_working_copy
from tests.reviews.repos import worktree
from tests.shell.environments import direnv_diff, dump
from tests.support.simulated_engine import simulation

__all__ = ["simulation"]

only_bash = pytest.mark.parametrize("user", ["bash"], indirect=True)
NVM = "nvm() { PATH=$HOME/node$(cat .nvmrc):$PATH; }", "function nvm; set -gx PATH ~/node(cat .nvmrc) $PATH; end"
CALLER, PARENT, GRANDPARENT, GREAT = range(5_000_001, 5_000_005)  # above any real pid


def run(user, tree, command):
    argv, environ = prepare_command(command, find_working_copy(str(tree)).build_environment(user.environ), str(tree))
    return subprocess.run(argv, env=environ, cwd=tree, capture_output=True, text=True, check=True).stdout.strip()


@pytest.mark.slow
def test_worktree_gets_the_direnv_of_its_project_but_runs_its_own_code(user):
    user.use_direnv("export DATABASE=shop ROOT=$PWD URL=sqlite:///$PWD/dev.db; PATH_add tools")
    tree = worktree(user.project, "tax")
    _, environ = user.start(tree)
    assert (environ["DATABASE"], environ["ROOT"], environ["URL"]) == ("shop", str(tree), f"sqlite:///{tree}/dev.db")
    assert environ["PATH"].split(":").count(f"{tree}/tools") == 1
    assert f"{user.project}/tools" not in environ["PATH"]
    assert run(user, tree, "echo $DATABASE $ROOT") == f"shop {tree}"


@pytest.mark.slow
def test_what_the_user_set_by_hand_wins_over_start_up_files(user):
    user.set_start_up(f"echo Welcome; export A=file B=file PATH={user.home}/shims:$PATH")
    by_hand = {"A": "hand", "PATH": f"/mine:{user.home}/shims:{user.environ['PATH']}"}
    found = user.ask(**by_hand).variables
    assert (found.environ["A"], found.environ["B"]) == ("hand", "file")
    assert found.environ["PATH"].startswith(f"/mine:{user.home}/shims:")


@only_bash
def test_start_up_files_may_name_another_projects_tools_but_the_caller_may_not(user):
    user.set_start_up("PATH=$PATH:/tools/node_modules/.bin")
    path = user.start(variables={"PATH": f"{user.environ['PATH']}:/web/node_modules/.bin"})[1]["PATH"]
    assert ("/tools/" in path, "/web/" in path) == (True, False)


@only_bash
def test_what_the_user_unset_at_their_prompt_stays_unset(user):
    user.set_start_up("export API_KEY=paid")
    os.utime(user.home / ".bashrc", (0, 0))
    pipe = subprocess.PIPE
    with subprocess.Popen(["bash", "-i"], env=user.environ, stdin=pipe, stdout=pipe, stderr=pipe) as shell:
        shell.stdin.write(b"unset API_KEY; sh -c 'echo $$; read x'\n")
        shell.stdin.flush()
        pid = int(shell.stdout.readline())
        environ = environment_origin.resolve_agent_environment(get_current_comm_home(), user.environ, pid)
    assert "API_KEY" not in user.ask(**environ).call.environ


@only_bash
async def test_dashboard_is_told_what_the_shell_would_not_give(user, simulation):
    user.use_direnv("export DATABASE=shop", allowed=False)
    core = simulation.make_core(environ=user.environ)
    resolver = CallerEnvironmentResolver(core)
    first, second = [await resolver.read_shell(0, str(user.project), "none", preview=True) for _ in range(2)]
    assert "direnv allow" in first.notes[0]
    assert second is first


@pytest.mark.slow
def test_command_runs_in_the_shell_only_if_it_needs_a_function(user):
    reset = "export PYTHONPATH=/theirs SOT_PORT=1; alias cat='cat -n'"
    user.set_start_up(*(f"echo Welcome\n{text}\n{reset}" for text in NVM))
    user.write_program("node22/node", 'echo v22 "$SOT_PORT"')
    tree = worktree(user.project, "tax")
    tree.joinpath(".nvmrc").write_text("22\n")
    port = run(user, tree, "cat /dev/null; echo ${SOT_PORT}").splitlines()[-1]
    assert int(port) > 1
    assert run(user, tree, "nvm use && node | cat").splitlines()[-1] == f"v22 {port}"
    with pytest.raises(subprocess.CalledProcessError) as failure:
        run(user, tree, "nvm use && sh -c 'exit 7'")
    assert failure.value.returncode == 7


@only_bash
def test_branch_that_names_another_version_gets_it_from_the_shells_hook(user):
    user.set_start_up(f"{NVM[0]}\nPROMPT_COMMAND='[ -e .nvmrc ] && nvm use'")
    for version in (20, 22):
        user.write_program(f"node{version}/node", f"echo v{version}.1.0")
    (user.project / ".nvmrc").write_text("20")
    tree = worktree(user.project, "tax")
    tree.joinpath(".nvmrc").write_text("22")
    assert run(user, tree, "node") == "v22.1.0"


@only_bash
@pytest.mark.slow
def test_what_cannot_be_honoured_is_said(user, monkeypatch):
    user.use_direnv("export DATABASE=shop", allowed=False)
    user.write_program("bin/node", "echo v20.1.0")
    (user.project / ".nvmrc").write_text("v22\n")
    blocked, node = user.ask().notes
    assert "direnv allow" in blocked
    assert "asks for Node 22, but your shell has v20.1.0" in node
    assert "Your shell is tcsh" in user.ask(SHELL="/bin/tcsh").notes[0]
    user.set_start_up("exit")
    assert "exited during its start-up" in user.ask().failure
    user.set_start_up("yes")
    monkeypatch.setattr(running, "TIME_LIMIT_SECS", 0.2)
    assert "took over 0.2 s" in (found := user.ask(A="1")).failure
    assert found.call.environ["A"] == "1"


@only_bash
def test_start_up_file_neither_enters_tmux_nor_loses_the_history(user):
    user.set_start_up(
        "[ -z \"$TMUX\" ] && exec false\nread answer\nPROMPT_COMMAND='history -c; history -w'\nexport A=1"
    )
    (user.home / ".bash_history").write_text("ls\n")
    _, environ = user.start()
    assert (environ["A"], "TMUX" in environ, "HISTFILE" in environ) == ("1", False, False)
    assert (user.home / ".bash_history").read_text() == "ls\n"


@pytest.fixture
def read(engine_environ, tmp_path, monkeypatch):
    """Read the variables of a shell that has `base` at its start, and `entered` after the folder's hooks."""

    def read(own, base, entered=None, started=None):
        in_project = [dump(base | (started or {})), dump(base if entered is None else entered), b"", b""]
        monkeypatch.setattr(
            running, "read_parts", lambda _, __, folder: in_project if folder == str(tmp_path) else [dump(base)]
        )
        return variables.read_shell_variables(
            engine_environ | {"SHELL": "/bin/zsh"} | own, str(tmp_path), str(tmp_path)
        )

    return read


@pytest.mark.guard
def test_only_the_folders_changes_win_if_the_shell_files_and_the_user_disagree(read):
    found = read(
        {"MODEL": "mine", "OLD": "1"}, {"MODEL": "file", "OLD": "1", "NEW": "1"}, {"MODEL": "file", "NEW": "1"}
    )
    assert [found.environ.get(name) for name in ("MODEL", "OLD", "NEW")] == ["mine", None, "1"]
    assert "UNSET" not in read({SHELL_VARIABLE: "/bin/zsh"}, {"UNSET": "1"}).environ
    environ = read(
        {"SSH_AUTH_SOCK": "mine"},
        {"SSH_AUTH_SOCK": "a"},
        {"SSH_AUTH_SOCK": "b", "HOME": "/x", "SOT_A": "1"},
        {"SSH_AUTH_SOCK": "b"},
    ).environ
    assert (environ["SSH_AUTH_SOCK"], environ["HOME"], "SOT_A" in environ) == ("mine", os.environ["HOME"], False)
    assert "GIT_DIR" not in read({"GIT_DIR": "/other"}, {}).environ


@pytest.mark.guard
def test_variable_set_by_direnv_is_not_the_users_own():
    environ = {"A": "1", "B": "mine", "DIRENV_DIFF": direnv_diff({}, {"A": "1", "B": "2"})}
    assert [is_set_by(environ, name) for name in "AB"] == [True, False]


@pytest.mark.parametrize(
    ("argv", "is_edited", "is_marked"),
    [(["zsh"], False, True), (["zsh"], True, False), (["zsh", "job.sh"], False, False)],
)
@pytest.mark.guard
def test_parent_shell_does_not_count_if_it_is_a_script_or_older_than_its_files(
    engine_environ, monkeypatch, argv, is_edited, is_marked
):
    start_up = Path(engine_environ["HOME"], ".zshrc")
    start_up.touch()
    os.utime(start_up, (0, time.time() * is_edited))
    monkeypatch.setattr(processes, "iter_ancestors", lambda _: iter([PARENT]))
    monkeypatch.setattr(processes, "read_arguments_or_process_name", lambda _: argv)
    monkeypatch.setattr(processes, "read_executable", lambda _: "/bin/zsh")
    monkeypatch.setattr(processes, "read_process_age_secs", lambda _: 86400)
    assert bool(variables.identify_parent_shell(CALLER, engine_environ)) == is_marked


@pytest.mark.guard
def test_user_is_told_if_a_projects_envrc_or_node_version_is_not_honoured(tmp_path, monkeypatch):
    def list_notes(direnv, node):
        output = {"direnv": f"Found RC allowed {direnv}", "node": node}
        monkeypatch.setattr(variables.runner, "run_and_capture_stdout", lambda argv, *_, **__: output[argv[0]])
        return list(variables.list_unmet_wishes({"DIRENV_DIR": "-/p", "PWD": "/p"}, str(tmp_path), str(tmp_path)))

    (tmp_path / ".nvmrc").write_text("v2\n")
    assert (list_notes("true", "v2.1.0"), len(list_notes("false", "v20.1.0"))) == ([], 2)
    assert variables.ask_for_other_versions(str(tmp_path), "/nowhere")
