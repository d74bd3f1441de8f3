"""Installing on a machine where an earlier release runs on a Python that is now too old."""

import os
import subprocess

import msgspec
import pytest

from sot_tui.base import about
from sot_tui.base.errors import RefusedError
from sot_tui.client.machines import adding
from sot_tui.comm.home import get_current_comm_home

OLD_PYTHON = "#!/bin/sh\nexit 1\n"
"""Fails the test of its version, and can do nothing else."""


@pytest.fixture
def atlas(other_machines):
    machine = other_machines.add("atlas", listed=False)
    machine.set_login(PIP_NO_INDEX="1")
    return machine


def add_old_installation(atlas, folder):
    commands = atlas.home / folder / "bin"
    commands.mkdir(parents=True)
    for name in ("python", "python3", "sot-tui"):
        (commands / name).write_text(OLD_PYTHON)
        (commands / name).chmod(0o755)
    link = atlas.home / ".local/bin/sot-tui"
    link.parent.mkdir()
    link.symlink_to(commands / "sot-tui")
    return link


def install(atlas):
    return adding.install_this_version(get_current_comm_home(), os.environ, atlas.machine, may_prompt=False)


def test_old_environment_is_kept_after_a_failed_install_and_replaced_by_a_good_one(atlas):
    link = add_old_installation(atlas, ".local/share/sot-tui")
    with pytest.raises(RefusedError, match="No matching distribution"):
        install(atlas)
    assert link.read_text() == OLD_PYTHON

    atlas.set_login(PIP_NO_DEPS="1")
    assert install(atlas) == str(link)
    (libraries,) = atlas.home.glob(".local/share/sot-tui/lib/*/site-packages")
    (libraries / "msgspec").symlink_to(msgspec.__path__[0])  # the one dependency that every command needs
    assert about.get_package_version() in subprocess.check_output([link, "--version"], text=True)
    assert os.listdir(atlas.home / ".local/share") == ["sot-tui"]


def test_environment_that_an_interrupted_install_set_aside_is_removed_by_the_next(atlas):
    add_old_installation(atlas, ".local/share/sot-tui.old")
    atlas.set_login(PIP_NO_DEPS="1")
    install(atlas)
    assert os.listdir(atlas.home / ".local/share") == ["sot-tui"]


def test_old_installation_by_pipx_is_left_alone_with_advice(atlas):
    link = add_old_installation(atlas, ".local/share/pipx/venvs/sot-tui")
    with pytest.raises(RefusedError, match="first run this there: pipx uninstall sot-tui"):
        install(atlas)
    assert link.read_text() == OLD_PYTHON
