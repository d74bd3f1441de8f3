"""Two machines work together only if they run the same release of sot-tui. The commit may differ."""

from sot_tui.base import about
from sot_tui.client.machines.status import MachineNeedsUpgrade, NotInstalledOnMachine
lazy from sot_tui.client.machines.stored import RemoteMachine


def find_mismatch(target: str, *, here: str, there: str) -> MachineNeedsUpgrade | None:
    """Return the error for the user of the version `here`, if the machine at the ssh `target` has another release."""
    ours = here.partition("+")[0]
    theirs = there.partition("+")[0]
    if ours == theirs:
        return None
    problem = f"it runs sot-tui {theirs or '(unknown)'} and this machine runs {ours}"
    if about.Build(ours).is_older_than(about.Build(theirs)):
        return MachineNeedsUpgrade(problem, "upgrade sot-tui on this machine")
    return NotInstalledOnMachine(problem, f"`sot-tui machine add {target}` upgrades it")


def require_same_release(machine: RemoteMachine, version: str) -> None:
    """Raise MachineNeedsUpgrade unless `version`, which the machine has reported, is of our release."""
    if mismatch := find_mismatch(machine.target, here=about.RELEASE, there=version):
        raise mismatch
