"""The command line that ssh gets: quoting, options, time-outs and the shared socket. No connection is made."""

import os
import shutil
import subprocess

import pytest

from sot_tui.base import paths
from sot_tui.base.program import NO_PROGRAMS_VARIABLE
from sot_tui.client.machines import ssh
from sot_tui.client.machines.status import MachineUnreachable
from sot_tui.client.machines.stored import RemoteMachine
from sot_tui.comm.home import CommHome
from tests.machines.scripted_ssh import ATLAS, TIMEOUTS, home

__all__ = ["home"]


@pytest.mark.needs("ssh")
@pytest.mark.parametrize(
    ("config", "expected"),
    [
        ("Host other\nConnectTimeout 60", (10, 5, 2)),
        ("Host atlas\nConnectTimeout 1m", (60, 5, 2)),
        ("ServerAliveInterval 30", (10, 30, 3)),
        ("ServerAliveCountMax 9", (10, 5, 9)),
        ("BatchMode yes", (10, 5, 2)),
        ("Nonsense", (10, 5, 2)),
    ],
)
def test_ssh_gets_our_timeouts_only_where_the_user_has_set_none(comm_home, config, expected):
    folder = comm_home.parent
    (folder / "ssh_config").write_text(config)
    (folder / "ssh").write_text(f'#!/bin/sh\nexec {shutil.which("ssh")} -F {folder}/ssh_config "$@"\n')
    (folder / "ssh").chmod(0o700)
    environ = {**os.environ, "PATH": str(folder)}
    command = ssh.build_ssh_command(CommHome(str(comm_home)), environ, RemoteMachine("atlas", "atlas"), "true")
    assert "ConnectTimeout={} -o ServerAliveInterval={} -o ServerAliveCountMax={} ".format(*expected) in " ".join(
        command
    )


@pytest.mark.guard
def test_remote_shell_runs_no_odd_argument_or_stored_path_as_code():
    word = "a'; echo run; '$HOME"
    assert subprocess.check_output(["sh", "-c", f"printf %s {ssh.quote_for_login_shell(word)}"], text=True) == word
    assert "reboot" not in ssh.build_remote_command(ATLAS.replace(program="/bin/$(reboot)"), ["list"])


@pytest.mark.guard
def test_background_ssh_asks_nothing_and_forwards_nothing(home, tmp_path):
    program = tmp_path / "ssh"
    program.write_text('#!/bin/sh\necho "askpass=$SSH_ASKPASS_REQUIRE" "$@"\n')
    program.chmod(0o700)
    environ = {**os.environ, "PATH": str(tmp_path)}
    with ssh.start_ssh(home, environ, ATLAS, "true", timeouts=TIMEOUTS) as process:
        words = process.stdout.read().decode().split()
    assert {"askpass=never", "BatchMode=yes", "ForwardAgent=no", "ForwardX11=no", "ClearAllForwardings=yes"} < {*words}
    assert words[-3:] == ["--", "atlas", "true"]
    with pytest.raises(MachineUnreachable, match="sandbox"):
        ssh.start_ssh(home, {**environ, NO_PROGRAMS_VARIABLE: "1"}, ATLAS, "true", timeouts=TIMEOUTS).communicate()


@pytest.mark.parametrize(("name", "mode", "is_shared"), [("r", 0o700, True), ("r", 0o755, False), ("%h", 0o700, False)])
@pytest.mark.guard
def test_connection_is_not_shared_if_its_socket_would_be_exposed_or_misread(
    home, private_folder, name, mode, is_shared
):
    paths.make_folder(home.disk, str(folder := private_folder / name / "sot"))
    folder.chmod(mode)
    environ = {**os.environ, "XDG_RUNTIME_DIR": str(folder.parent)}
    assert ("ControlMaster=auto" in ssh.build_ssh_command(home, environ, ATLAS, "true", timeouts=TIMEOUTS)) == is_shared
