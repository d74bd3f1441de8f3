"""Names, values and folders reach the user's shell as data, and a shell that misbehaves is stopped."""

import os
import shutil
import signal
import subprocess

import pytest

from sot_tui.comm.home import get_current_comm_home
from sot_tui.engine.rows import agent_shell
from sot_tui.work.shell import agent_call, commands, running, variables

pytestmark = [pytest.mark.guard, pytest.mark.shorten(running, TIME_LIMIT_SECS=120)]

ODD = 'it\'s $(echo a); "b"'


@pytest.fixture
def environ():
    own = {name: os.environ[name] for name in variables.LOCATION_VARIABLES}
    return own | {
        "PATH": os.defpath,
        "PWD": own["HOME"],
        running.SHELL_VARIABLE: shutil.which("bash") or pytest.skip("no bash"),
    }


def test_command_when_it_needs_the_shell_then_odd_text_arrives_unchanged(environ, tmp_path):
    (folder := tmp_path / ODD).mkdir()
    with open(f"{environ['HOME']}/.bashrc", "w") as file:
        file.write('show() { printf "%s\\n" "$@"; }')
    environ |= {"VALUE": ODD, "x; exit 1; y": "1", running.COMMANDS_VARIABLE: "show", variables.NOTES_VARIABLE: ODD}
    argv, used = commands.prepare_command("""show "$(printenv VALUE)" "$PWD" 'a  $b'""", environ, str(folder))
    output = subprocess.run(argv, env=used, capture_output=True, text=True, check=True, start_new_session=True).stdout
    assert output.splitlines() == [ODD, ODD, str(folder), "a  $b"]
    with open(f"{environ['HOME']}/.bashrc", "w") as file:
        file.write("PROMPT_COMMAND='export ENTERED=1'")
    found = variables.read_shell_variables(environ, str(folder), "", "x; exit")
    assert (found.notes, found.environ["ENTERED"]) == ((), "1")


def test_command_when_it_names_a_program_or_fish_rejects_it_then_sh_runs_it():
    for shell, defined in (("/bin/bash", "sh"), ("/no/such/fish", "show")):
        environ = {"SHELL": shell, "PATH": os.defpath, running.COMMANDS_VARIABLE: defined}
        assert commands.prepare_command(defined, environ, "/")[0] == ("/bin/sh", "-c", defined)


def test_fish_when_given_a_quote_or_backslash_then_both_are_escaped():
    assert running.UserShell({"SHELL": "/bin/fish"}).quote("a\\'b") == r"'a\\\'b'"


def test_shell_when_it_stays_or_floods_then_it_is_killed(monkeypatch):
    started, start = [], subprocess.Popen
    monkeypatch.setattr(
        subprocess, "Popen", lambda *args, **options: started.append(start(*args, **options)) or started[-1]
    )
    monkeypatch.setattr(running, "_OUTPUT_LIMIT", 99)
    script = f"kill -0 -$$ && echo '{running.PART}\na\n{running.END}'; exec sleep 20"
    assert running.read_parts(["/bin/sh", "-c", script], {}, "/") == [b"a\n"]
    with pytest.raises(OSError, match="during its start-up"):
        running.read_parts(["/bin/sh", "-c", f"echo {'x' * 99}; exec sleep 20"], {}, "/")
    assert [process.returncode for process in started] == [-signal.SIGKILL] * 2


def test_function_when_it_names_the_program_by_its_path_then_a_stand_in_is_called_instead(environ, tmp_path):
    (tmp_path / "claude").touch()
    call = agent_call.try_agent_call("claude", f'claude ()\n{{\n{tmp_path}/claude -x "$@"\n}}', environ)
    assert (call.program, call.arguments, call.script) == (f"{tmp_path}/claude", ("-x",), "")


@pytest.mark.parametrize(
    ("definition", "works", "is_wrapped", "needs_shell"),
    [
        ("alias claude='claude -x'", True, False, False),
        ("alias claude='claude -x'", False, True, True),
        ("alias claude='nice claude'", True, True, True),
        ("alias claude='/no/such/claude'", True, True, True),
        ("claude ()\n{\ncommand claude -x\n}", True, True, True),
        ('claude ()\n{\ncommand claude "$@"\necho done\n}', True, False, True),
        ('claude ()\n{\ncd /\ncommand claude "$@"\n}', True, False, True),
    ],
)
def test_definition_when_it_does_more_than_add_arguments_then_the_shell_runs_it(
    tmp_path, monkeypatch, definition, works, is_wrapped, needs_shell
):
    def call_stand_in(_argv, trial, _folder):
        seen = "".join(f"{name}={value}\0" for name, value in (trial | {"ADDED": "1"}).items())
        return [seen.encode(), b"-x\0--version\0", b""] if works else os.stat("/no/such/shell")

    environ = {"HOME": str(tmp_path), "PATH": "/bin", "PWD": "/", "SHELL": "/bin/bash"}
    monkeypatch.setattr(running, "read_parts", call_stand_in)
    call = agent_call.try_agent_call("claude", definition, environ)
    assert (call.is_wrapped, bool(call.script), call.program) == (is_wrapped, needs_shell, "")
    assert (call.arguments, call.environ) == ((("-x",), environ | {"ADDED": "1"}) if works else ((), environ))
    monkeypatch.setattr(variables, "_ask_shell", lambda *_: [b"", b"", b"", b"", definition.encode()])
    shell = agent_shell.read_agent_shell(get_current_comm_home(), environ, str(tmp_path), "claude")
    assert ("ADDED" in shell.call.environ) == (not is_wrapped)
