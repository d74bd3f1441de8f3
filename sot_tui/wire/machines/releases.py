"""Two machines work together only if they run the same release of sot-tui. The commit may differ."""

from __future__ import annotations

import re

from sot_tui.base import about
from sot_tui.base.light_typing import TYPE_CHECKING
from sot_tui.wire.machines.status import MachineNeedsUpgrade, NotInstalledOnMachine

if TYPE_CHECKING:
    from sot_tui.wire.machines.stored import RemoteMachine


def find_mismatch(target: str, *, here: str, there: str) -> MachineNeedsUpgrade | None:
    """Return the error for the user of the version `here`, if the machine at the ssh `target` has another release."""
    problem = f"it runs sot-tui {_strip_commit(there) or '(unknown)'} and this machine runs {_strip_commit(here)}"
    if _parse_release(there) < _parse_release(here):
        return NotInstalledOnMachine(problem, f"`sot-tui machine add {target}` upgrades it")
    if _parse_release(there) > _parse_release(here):
        return MachineNeedsUpgrade(problem, "upgrade sot-tui on this machine")
    return None


def require_same_release(machine: RemoteMachine, version: str) -> None:
    """Raise MachineNeedsUpgrade unless `version`, which the machine has reported, is of our release."""
    if mismatch := find_mismatch(machine.target, here=about.RELEASE, there=version):
        raise mismatch


def _strip_commit(version: str) -> str:
    return version.partition("+")[0]


def _parse_release(version: str) -> list[int]:
    return [int(number) for number in re.findall(r"[0-9]+", _strip_commit(version))]
