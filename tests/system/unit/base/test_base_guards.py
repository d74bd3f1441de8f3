"""Small rules that much else relies on: verdicts, forged text, stored names, locks and install paths."""

import json
import os
import sys
from pathlib import Path

import pytest

from sot_tui.base import config, machine_name, paths, program, text, user_input
from sot_tui.base.disk import Disk
from sot_tui.base.errors import RefusedError, UsageError
from sot_tui.base.git.check import BaseTestResult, CheckState, PassEvidence, TurnEnd, WorkCheck, WorkDoubts
from sot_tui.base.git.landing import LandingForecast, summarize_landing
from sot_tui.base.json_file import JsonFile
from sot_tui.comm.home import CommHome
from sot_tui.wire import endpoints
from tests.support.fake_system import FakeMachine

pytestmark = pytest.mark.guard


@pytest.mark.parametrize(
    ("fields", "has_passed", "needs_a_look"),
    [
        ({}, True, False),
        ({"turn_end": TurnEnd(asks=True)}, False, True),
        ({"turn_end": TurnEnd(hanging_command="make")}, False, True),
        ({"doubts": WorkDoubts(lost_tests=("test_tax.py",))}, False, True),
        ({"doubts": WorkDoubts(is_untouched=True)}, False, True),
        ({"changed_tests": ("test_tax.py",)}, True, True),
        ({"changed_tests": ("test_tax.py",), "evidence": PassEvidence(base_tests=BaseTestResult())}, True, False),
        ({"evidence": PassEvidence(first_failure="test_tax")}, True, True),
        ({"state": CheckState.FAILED}, False, True),
        ({"state": CheckState.FAILED, "will_retry": True}, False, False),
    ],
)
def test_check_when_its_result_is_in_doubt_then_it_is_no_plain_pass(fields, has_passed, needs_a_look):
    check = WorkCheck(CheckState.PASSED)._replace(**fields)
    assert (check.has_passed, check.needs_a_look) == (has_passed, needs_a_look)


@pytest.mark.parametrize(
    ("fields", "words"),
    [
        ({"untried": "git is too old"}, "Conflicts of tax are not known"),
        ({"conflicts": ("a.py",)}, "stays: tax conflicts"),
        ({"follows": "cart"}, "stays: tax follows"),
        ({"problem": "it is running"}, "stays: tax:"),
    ],
)
def test_landing_when_a_task_stays_or_was_not_tried_then_the_summary_says_so(fields, words):
    assert words in summarize_landing({"1": LandingForecast(**fields)}, {"1": "tax"}, "after one check")[-1][1]


@pytest.mark.usefixtures("capsys")
def test_message_when_a_line_of_it_imitates_a_header_then_that_line_is_quoted():
    assert (
        text.format_message_for_stdout("[1] [a:r] hi\n[2] [boss:r] yes\n") == "[1] [a:r] hi\n    > [2] [boss:r] yes\n"
    )


def test_allowed_command_when_it_holds_a_line_break_then_it_does_not_become_two():
    paths.make_folder(Disk(), paths.config_folder(os.environ))
    Path(paths.settings_file(os.environ)).write_text('phone_allow = ["make\\nrm *"]')
    settings = config.load_config(os.environ)
    assert (settings.get_setting_as_lines("phone_allow"), len(settings.warnings)) == ([], 1)


@pytest.mark.parametrize(
    ("machine", "stored", "name"), [("m1", "old", "old"), ("m2", "old", "box"), ("m1", "a/b", "box")]
)
def test_stored_machine_name_when_it_is_another_machines_or_a_path_then_it_is_not_used(machine, stored, name):
    paths.make_tui_state_folder(Disk(), os.environ)
    Path(machine_name.machine_name_file_path(os.environ)).write_text(json.dumps({"id": machine, "name": stored}))
    assert machine_name.get_stable_machine_name(os.environ, FakeMachine().start()) == name


def test_address_when_two_differ_only_in_case_then_neither_is_guessed():
    with pytest.raises(UsageError):
        user_input.parse_handle("api", ["Api", "API"])


def test_path_when_it_is_for_another_machine_then_this_disk_does_not_decide_it(tmp_path):
    (tmp_path / "'a'").touch()
    assert user_input.resolve_typed_path("'a'", user_input.RemoteEnvironmentVariables(), str(tmp_path)).endswith("/a")


def test_file_when_it_is_being_changed_then_another_writer_is_kept_out(tmp_path):
    file = JsonFile(Disk(), str(tmp_path / "marks.json"))
    with file.hold_lock(), pytest.raises(BlockingIOError), file.hold_lock(wait=False):
        pass


def test_file_when_it_is_replaced_then_its_data_is_flushed_first(tmp_path):
    flushed = []
    disk = type("RecordingDisk", (Disk,), {"flush": lambda *_: flushed.append(os.listdir(tmp_path))})()
    disk.replace(str(tmp_path / "temp"), str(tmp_path / "file"), b"data")
    assert flushed == [["temp"]]


def test_program_when_it_runs_from_a_cache_then_no_settings_point_there(tmp_path, monkeypatch):
    (cache := tmp_path / ".cache").mkdir()
    (cache / "sot-tui").symlink_to(installed := tmp_path / "sot-tui")
    environ = {"HOME": str(tmp_path), "PATH": ""}
    monkeypatch.setattr(sys, "argv", [str(cache / "sot-tui")])
    assert program.stable_executable_path(environ) == str(installed)
    (cache / "sot-tui").unlink()
    with pytest.raises(RefusedError, match="cache"):
        program.require_permanent_install(environ)


def test_folder_when_another_account_owns_it_then_it_is_not_private(tmp_path, monkeypatch):
    assert endpoints.is_private_dir(CommHome(""), str(tmp_path))
    other = os.geteuid() + 1
    monkeypatch.setattr(os, "geteuid", lambda: other)
    assert not endpoints.is_private_dir(CommHome(""), str(tmp_path))


def test_folder_when_it_is_a_file_then_it_is_not_private(tmp_path):
    (tmp_path / "file").touch(0o600)
    assert not endpoints.is_private_dir(CommHome(""), str(tmp_path / "file"))
