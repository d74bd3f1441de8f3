"""`doctor`'s checks of the machines that the user has added, and of another program named `sotd`."""

import os
lazy from threading import Thread

from sot_tui.base import about, program
from sot_tui.base.errors import SotError
from sot_tui.client.machines import ssh, stored
from sot_tui.client.machines.status import MachineNeedsUpgrade, NotInstalledOnMachine
from sot_tui.client.machines.stored import RemoteMachine
from sot_tui.setup import other_sotd
from sot_tui.setup.doctor.finding import DoctorCheckInputs, DoctorFinding, fault, ok, quote_for_shell, warn
lazy from sot_tui.client.machines import git_access
lazy from sot_tui.client.machines.daemon_connection import RemoteDaemonConnection
lazy from sot_tui.comm.home import CommHome


def check_for_other_sotd_on_path(_subject: DoctorCheckInputs) -> list[DoctorFinding]:
    """Report a second program named `sotd` on PATH, and which of the two runs when the user types `sotd`."""
    other = other_sotd.find_other_sotd(os.environ)
    if other is None:
        return []
    if other.comes_first:
        fact = f"`sotd` runs {other.path}, which is not sot-tui's; ours is {program.install_folder()}/sotd"
        step = f'export PATH={quote_for_shell(program.install_folder())}:"$PATH"'
        return [warn("other sotd", fact, step)]
    fact = f"{other.path} has the same name as ours; `sotd comm` passes the verbs that sot-tui lacks on to it"
    return [ok("other sotd", fact)]


def check_machines(subject: DoctorCheckInputs) -> list[DoctorFinding]:
    """Try to connect to each machine that the user has added, without starting a daemon on it."""
    try:
        added = [machine for machine in stored.list_machines(subject.home, os.environ) if not machine.is_hub]
    except SotError as error:
        step = f"cat {quote_for_shell(stored.machines_file_path(os.environ))}"
        return [fault("machines", error.message, step)]
    if not added:
        return []
    findings: dict[RemoteMachine, list[DoctorFinding]] = {}

    def check(machine: RemoteMachine) -> None:
        findings[machine] = _check_machine(subject.home, machine)

    # In parallel, so that the time-outs of unreachable machines do not add up.
    threads = [Thread(target=check, args=(machine,), daemon=True) for machine in added]
    for thread in threads:
        thread.start()
    for thread in threads:
        thread.join()
    return [finding for machine in added for finding in findings[machine]]


def _check_machine(home: CommHome, machine: RemoteMachine) -> list[DoctorFinding]:
    add = f"sot-tui machine add {quote_for_shell(machine.target)}"
    try:
        with RemoteDaemonConnection(home, os.environ, machine, serve_command=ssh.SERVE_IF_RUNNING) as session:
            version = session.connect().version
    except NotInstalledOnMachine as error:
        return [fault("machines", f"{machine.name}: {error.problem}", add)]
    except MachineNeedsUpgrade as error:
        return [fault("machines", f"{machine.name}: {error.message}", "")]
    except SotError as error:
        return [warn("machines", f"{machine.name}: {error.message}", add)]
    same = (
        "" if version == about.get_package_version() else f", which works with this one's {about.get_package_version()}"
    )
    return [ok("machines", f"{machine.name} answers, with sot-tui {version}{same}"), *_check_sending(home, machine)]


def _check_sending(home: CommHome, machine: RemoteMachine) -> list[DoctorFinding]:
    """Ask the machine what a first plan asks, and report why that would be refused."""
    refusal = f"no project can be sent to {machine.name}"
    try:
        git_access.require_git(home, os.environ, machine)
    except git_access.RestrictedKeyError as error:  # the user's own choice
        return [ok("machines", f"{refusal}: {error.message}")]
    except SotError as error:
        return [warn("machines", f"{refusal}: {error.message}")]
    return []
