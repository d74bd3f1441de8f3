"""The files through which a session learns of mail, and its plugin reports an error."""

import os
from pathlib import Path

import pytest

from sot_tui.agents.channels import plugin_errors, signal_files
from sot_tui.comm.home import CommHome
from tests.support.fake_system import FakeMachine, JumpingClock

pytestmark = pytest.mark.guard


def test_no_signal_file_is_touched_if_the_session_id_is_a_path(tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)
    Path(".turn").write_text("mine")
    signal = signal_files.get_signal_file(CommHome(str(tmp_path)), os.environ, "../../notes")
    assert not signal.path
    signal.create_flag_file("turn")
    signal.delete_flag_file("turn")
    assert Path(".turn").read_text() == "mine"


def test_cleanup_keeps_recent_signal_files_and_those_of_open_sessions(tmp_path):
    home = CommHome(str(tmp_path), clock=JumpingClock())
    for name, changed in (("ended", 0), ("open.turn", 0), ("recent", home.clock.now())):
        (tmp_path / name).touch()
        os.utime(tmp_path / name, (changed, changed))
    signal_files.remove_ended_session_files(home, {}, {"open"}, str(tmp_path))
    assert {path.name for path in tmp_path.iterdir()} == {"open.turn", "recent"}


def test_plugin_error_is_not_blamed_on_another_process_with_the_same_pid(tmp_path):
    machine = FakeMachine()
    home = CommHome(str(tmp_path), procs=machine.start(7))
    plugin_errors.save_plugin_error(home, environ := {"XDG_STATE_HOME": str(tmp_path)}, 7, b'{"reason": "refused"}')
    assert plugin_errors.read_plugin_error(home, environ, 7) == "refused"
    machine.end(7)
    machine.start(7)
    assert plugin_errors.read_plugin_error(home, environ, 7) == ""
