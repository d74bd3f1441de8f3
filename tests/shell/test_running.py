"""Names, values and folders reach the user's shell as data, and a shell that misbehaves is stopped."""

import signal
import subprocess

import pytest

from sot_tui.git.shell import commands, running, variables
from tests.support.isolation import SYSTEM_PATH

pytestmark = [pytest.mark.guard, pytest.mark.shorten(running, TIME_LIMIT_SECS=120)]

ODD = 'it\'s $(echo a); "b"'


def test_odd_text_arrives_unchanged_in_a_command_that_needs_the_shell(environ, tmp_path):
    folder = tmp_path / ODD
    folder.mkdir()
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


def test_sh_runs_a_command_that_names_a_program_or_that_fish_rejects():
    for shell, defined in (("/bin/bash", "sh"), ("/no/such/fish", "show")):
        environ = {"SHELL": shell, "PATH": SYSTEM_PATH, running.COMMANDS_VARIABLE: defined}
        assert commands.prepare_command(defined, environ, "/")[0] == ("/bin/sh", "-c", defined)


def test_quotes_and_backslashes_are_escaped_for_fish():
    assert running.UserShell({"SHELL": "/bin/fish"}).quote("a\\'b") == r"'a\\\'b'"


def test_shell_that_hangs_or_floods_is_killed(monkeypatch):
    started = []
    start = subprocess.Popen
    monkeypatch.setattr(
        subprocess, "Popen", lambda *args, **options: started.append(start(*args, **options)) or started[-1]
    )
    monkeypatch.setattr(running, "_OUTPUT_LIMIT", 99)
    script = f"kill -0 -$$ && echo '{running.PART}\na\n{running.END}'; exec sleep 20"
    assert running.read_parts(["/bin/sh", "-c", script], {}, "/") == [b"a\n"]
    with pytest.raises(OSError, match="during its start-up"):
        running.read_parts(["/bin/sh", "-c", f"echo {'x' * 99}; exec sleep 20"], {}, "/")
    assert [process.returncode for process in started] == [-signal.SIGKILL] * 2
