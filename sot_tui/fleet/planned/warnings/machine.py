"""The warnings about the machine on which a plan runs: what would refuse a start, and what a reboot would do."""

from sot_tui.fleet.planned.warnings.values import PlanWarning, WarningKind

_DOCTOR = "Run sot-tui doctor"
_WAITS_FOR_DASHBOARD = "After a reboot, the tasks wait until you open sot-tui"

MACHINE = WarningKind("machine")
REFUSAL = WarningKind("refusal")
SHELL = WarningKind("shell")
KINDS = (MACHINE, REFUSAL, SHELL)

NEEDS_OPEN_DASHBOARD = PlanWarning(
    MACHINE.topic, 'Nothing starts once you quit, as on_leave is "never"', "Keep the dashboard open"
)
NO_SERVICE = PlanWarning(MACHINE.topic, _WAITS_FOR_DASHBOARD, "To avoid that: sot-tui service install")
FOLDER_IN_USE = PlanWarning(
    REFUSAL.topic, "Its folder is in use, so it cannot start there", "End that agent, or use a worktree"
)
FOLDER_HAS_OUR_FILES = PlanWarning(
    REFUSAL.topic, "Its folder holds sot-tui's own files, so it cannot start there", "Choose another"
)
REGISTRY_UNREADABLE = PlanWarning(REFUSAL.topic, "The address book is unreadable, so no agent can start", _DOCTOR)


def warn_of_disabled_service(start_command: str) -> PlanWarning:
    return PlanWarning(MACHINE.topic, _WAITS_FOR_DASHBOARD, f"To avoid that: {start_command}")


def warn_of_failed_service(message: str) -> PlanWarning:
    return PlanWarning(REFUSAL.topic, f"Tasks may fail to start or to be checked: {message}", _DOCTOR)


def warn_of_shell(note: str) -> PlanWarning:
    return PlanWarning(SHELL.topic, note, "Otherwise the tasks run without it")
