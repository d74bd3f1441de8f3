"""The user's own time-outs win, as the real ssh reads them. No connection is made."""

import os
import shutil

import pytest

from sot_tui.comm.home import CommHome
from sot_tui.wire.machines import ssh
from sot_tui.wire.machines.stored import RemoteMachine


@pytest.mark.skipif(not shutil.which("ssh"), reason="needs ssh")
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
