"""Finds the kind of a warning, which may have come from another machine."""

from sot_tui.fleet.planned.warnings import agents, guards, lists, machine, project, servers, trials
from sot_tui.fleet.planned.warnings.values import PlanWarning, WarningKind

_SUBJECTS = (agents, guards, lists, machine, project, servers, trials)
_BY_TOPIC: dict[str, WarningKind] = {kind.topic: kind for subject in _SUBJECTS for kind in subject.KINDS}


def get_kind(warning: PlanWarning) -> WarningKind:
    """For an unknown topic, the kind only repeats the warning's own remedy."""
    return _BY_TOPIC.get(warning.topic) or WarningKind(warning.topic)
