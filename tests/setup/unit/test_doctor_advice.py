"""A command that `doctor` advises is safe to paste, whatever the names in it, and its report is inert."""

import errno
import shlex
from types import SimpleNamespace

import pytest

from sot_tui.client import rpc
from sot_tui.client.topology import NoRouteToMachine
from sot_tui.comm.home import CommHome
from sot_tui.comm.lock_inspection import LockFileState
from sot_tui.setup import services
from sot_tui.setup.doctor import daemon_checks, finding, home_checks, machine_checks
from sot_tui.setup.doctor.finding import PathReadError, PathStatResult

pytestmark = pytest.mark.guard


ODD = "/a; rm b"
HOME = CommHome(ODD, procs=SimpleNamespace(machine_id=str))
FILE = PathStatResult(mode=0o100600)


def lock(record):
    fields = {"age_s": 9999, "verdict": "", "recovery": "", "provable": False}
    return SimpleNamespace(state=LockFileState.UNPARSABLE, record=record, **fields)


def link(**fields):
    return SimpleNamespace(**{"hub": ODD, "since_s": 1, "up": False, "next_try_s": 0, "linked": (), **fields})


def test_name_with_shell_syntax_stays_one_word_in_advice():
    findings = [
        finding.report_broken_symlink("x", ODD, ODD),
        home_checks.assess_home_folder(ODD, FILE, 0),
        home_checks.assess_permissions(HOME, ["inbox"]),
        home_checks.assess_inboxes(HOME, [("api", PathReadError("", errno.EACCES))]),
        home_checks.assess_inboxes(HOME, [("api", PathReadError("", errno.EISDIR))]),
        home_checks.assess_registry_lock(ODD, lock(None), here=False),
        home_checks.assess_registry_lock("/lock", lock(SimpleNamespace(name=ODD, pid=1)), here=False),
        home_checks.assess_delivery_without_daemon(
            HOME, "a", SimpleNamespace(manager="b", writer="c"), hub=True, linux=True
        ),
        *home_checks.report_invalid_cursors(HOME, ["api"]),
        machine_checks.assess_user_address("", "", ODD),
        machine_checks.assess_state_folder(ODD, None, FILE),
        machine_checks.assess_command_on_path("sot-tui", "/other", ODD, ""),
        *machine_checks.assess_settings_file(ODD, ["odd"], there=True),
        *machine_checks.assess_snooze_file(ODD, "odd"),
        *daemon_checks.assess_hosts_file(ODD, "box", NoRouteToMachine("odd")),
        daemon_checks.assess_daemon(f"unix:{ODD}", (), rpc.NoResponse("", other_user=True)),
        daemon_checks.assess_hub_endpoint("", (), ODD, ODD),
        *daemon_checks.assess_machine_links(link(), link(why=rpc.HELLO_REFUSED), "", ""),
        *daemon_checks.assess_machine_links(link(hub=""), link(missing=[ODD]), "", ""),
    ]
    start = services.format_start_command(services.ServiceFile(services.ServiceManager.LAUNCHD, ODD, ""))
    for step in (start, *(one.step for one in findings)):
        assert "".join(word for word in shlex.split(step) if ODD in word).count(ODD) == step.count(ODD) > 0, step


def test_removing_a_broken_link_is_not_advised_if_it_is_a_parent_folder():
    assert finding.report_broken_symlink("x", "/disk/comm", "/disk").step == "ls -l /disk"


def test_report_escapes_control_characters_in_a_finding():
    assert "\x1b" not in finding.format_report([finding.fault("x", "a\x1b[2J", "b\x1b[2J")])
