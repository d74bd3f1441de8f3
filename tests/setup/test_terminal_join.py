"""Real hooks below a stand-in for Claude Code: own addresses in plain terminals, and hooks that are installed later."""

import json
import shlex
import subprocess
from contextlib import ExitStack
from pathlib import Path

import pytest

from tests.support.e2e.cli_sandbox import CliSandbox


@pytest.fixture
def box(comm_home):
    (Path.home() / ".claude").mkdir()
    (Path.home() / "claude").write_text(
        'export CLAUDE_PID=$$\nwhile read -r line; do eval "$line" 2>&1; echo "<end>"; done\n'
    )
    return CliSandbox(comm_home.parent)


class Claude:
    def __init__(self, process):
        self.process = process

    def run(self, line):
        self.process.stdin.write(f"{line}\n")
        self.process.stdin.flush()
        return "".join(iter(self.process.stdout.readline, "<end>\n"))

    def hook(self, event, **fields):
        return self.run(f"echo {shlex.quote(json.dumps(fields))} | sot-tui hook {event}")


@pytest.fixture
def claude(box):
    with ExitStack() as stack:

        def start(*words, attended="1", **variables):
            environ = {**box.env, "CLAUDE_CODE_SESSION_ATTENDED": attended, **variables}
            pipes = {"stdin": subprocess.PIPE, "stdout": subprocess.PIPE, "text": True}
            process = subprocess.Popen(["sh", Path.home() / "claude", *words], cwd=box.work, env=environ, **pipes)
            return Claude(stack.enter_context(process))

        yield start


@pytest.mark.local_disk
def test_each_session_has_its_own_address_until_it_ends_after_setup(box, claude):
    box.run("setup", "--yes")
    first = claude()
    second = claude(CLAUDE_ENV_FILE=f"{Path.home()}/env")
    assert "You are @alpha-term-box, " in first.hook("session-start", source="startup")
    assert "You are @alpha-term2-box, " in second.hook("session-start", source="startup")
    box.join()
    assert "filed" in first.run("sot-tui send @alpha-term2-box hello")
    second.hook("session-end", reason="clear")
    assert "[alpha-term-box:alpha] hello" in second.run(". ~/env; comm-poll.sh")
    first.hook("session-end", reason="prompt_input_exit")
    assert {"alpha-term-box", "alpha-term2-box"} & set(box.read_registry()["agents"]) == {"alpha-term2-box"}


def test_next_session_takes_the_address_of_a_killed_one(box, claude):
    box.run("setup", "--yes")
    killed = claude()
    killed.hook("session-start")
    killed.process.kill()
    killed.process.wait()
    assert "You are @alpha-term-box, " in claude().hook("session-start")
    assert len(list(Path(box.env["XDG_STATE_HOME"]).glob("sot/tui/terminals/*/*.txt"))) == 1


@pytest.mark.parametrize(("words", "attended"), [(("hooks", "install"), "1"), (("setup", "--yes"), "0")])
@pytest.mark.slow
def test_session_does_not_join_without_setup_or_if_it_is_not_interactive(box, claude, words, attended):
    box.run(*words)
    assert claude(attended=attended).hook("session-start") == ""
    assert b"alpha" not in box.run("list")[1]


def test_session_keeps_and_never_leaves_an_address_that_the_user_joined_before(box, claude):
    box.run("setup", "--yes")
    box.run("join", "--name", "mine")
    first = claude()
    assert "You are @mine, " in first.hook("session-start", session_id="a")
    assert "You are @alpha-term-box, " in claude().hook("session-start", session_id="b")
    first.hook("session-end")
    assert "mine" in box.read_registry()["agents"]


@pytest.mark.parametrize(
    ("event", "install", "variables"),
    [("stop-gently", ("--notify",), {}), ("prompt", (), {"CLAUDE_PLUGIN_ROOT": "/x/sot-hooks-claude"})],
)
def test_row_hook_steps_back_for_one_installed_later_under_another_command(box, claude, event, install, variables):
    def runs(session):
        return "its input is not the agent's" in session.run(f"echo x | sot-tui hook {event}")

    row, limited = (claude(*words, SOT_WORKSPACE_ID="ws-1", **variables) for words in ((), ("--setting-sources=",)))
    assert runs(row)
    box.run("hooks", "install", *install)
    assert (runs(row), runs(limited)) == (False, True)
