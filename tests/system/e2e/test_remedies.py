"""A refusal says what to do next, after the protocol's sentence if there is one."""

import subprocess

import pytest

from tests.support.e2e.cli_sandbox import CliSandbox

pytestmark = pytest.mark.e2e


@pytest.fixture
def shell(tmp_path):
    return CliSandbox(tmp_path)


@pytest.mark.parametrize(
    ("joined", "command", "remedy"),
    [
        (False, "status done", b"sot-tui join"),
        (True, "send @nobody hi", b"sot-tui list"),
        (True, "send @operator hi", b"open the dashboard"),
    ],
)
def test_fixed_refusal_is_followed_by_a_remedy(shell, joined, command, remedy):
    if joined:
        assert shell.run("join")[0] == 0
    code, _, alone = shell.run(*command.split())
    merged = shell.run(*command.split(), stderr=subprocess.STDOUT)[1]
    typed = alone.replace(b"comm-status.sh", b"sot-tui status")
    for output, expected in ((merged, alone), (shell.run_on_terminal(*command.split())[1], typed)):
        sentence, advice = output.splitlines()
        assert (code, expected) == (1, sentence + b"\n")
        assert remedy in advice


@pytest.mark.parametrize(
    ("command", "remedy"),
    [
        ("merge", b"no agent, start one there"),
        ("merge zzz", b"no agent, start one there"),
        ("changes zzz", b"sot-tui list"),
    ],
)
def test_refusal_for_a_missing_agent_names_the_next_step(shell, command, remedy):
    assert shell.run("join")[0] == 0
    assert remedy in shell.run(*command.split())[2].splitlines()[0]


def test_only_mail_commands_mention_another_projects_address_and_do_so_plainly(shell, tmp_path):
    assert shell.run("join")[0] == 0
    shell.work = tmp_path / "other"
    shell.work.mkdir()
    assert b"alpha" not in shell.run("merge", "--undo")[2]
    assert shell.run("poll")[2].startswith(b"comm-context: self-file identity 'alpha-box'")
    assert shell.run_on_terminal("poll")[1].startswith(b"note: @alpha-box is the address of another project")
