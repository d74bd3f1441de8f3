"""The warnings about a plan's project: its set-up and check, the files that worktrees lack, and its base."""

from sot_tui.base.text import sanitize_line
from sot_tui.fleet.planned.warnings.values import PlanWarning, Solution, WarningKind


class _SettingsKind(WarningKind):
    """A command that may ask has already offered the project's settings."""

    def advise_in_shell(self, warning: PlanWarning, agent: str, *, will_ask: bool) -> str:
        del agent
        other_way = "" if will_ask else ", or plan in a terminal without --yes"
        return warning.remedy or f"To set it up, press = in the dashboard{other_way}"


_COMMIT_FIRST = "Commit it first"
_PULL_FIRST = "Pull first if the tasks need those commits"

SETUP = _SettingsKind("set-up", Solution.SET_UP_PROJECT)
CHECK = _SettingsKind("check", Solution.SET_UP_PROJECT)
FILES = WarningKind("files", Solution.ATTACH_FILES, _COMMIT_FIRST)
BASE_FAILS = WarningKind("base fails", Solution.REVIEW_COMMANDS, overrides_remedy=True)
BASE_LACKS = WarningKind("base lacks")
KINDS = (SETUP, CHECK, FILES, BASE_FAILS, BASE_LACKS)

NO_WORKTREE = PlanWarning(
    CHECK.topic,
    "Work outside a worktree is not checked",
    "Check it yourself. Watch its start too, since no trial shows whether its agent will ask",
)
SETUP_NOT_APPROVED = PlanWarning(SETUP.topic, "The set-up command is not approved, so every task will ask")
NO_SETUP = PlanWarning(SETUP.topic, "The worktrees will lack the project's dependencies or ignored files")
CHECK_NOT_APPROVED = PlanWarning(
    CHECK.topic, "The check is not approved, so nothing is tested, and no task that waits for another starts"
)
TEARDOWN_NOT_APPROVED = PlanWarning(CHECK.topic, "The teardown command is not approved, so every check is refused")
NOT_APPROVED = {"setup": SETUP_NOT_APPROVED, "check": CHECK_NOT_APPROVED, "teardown": TEARDOWN_NOT_APPROVED}
"""By the field of `ProjectRecipe`."""
NO_CHECK = PlanWarning(
    CHECK.topic, "The project has no check, so nothing is tested, even before another task builds on it"
)


def _join(names: set[str]) -> str:
    return sanitize_line(", ".join(sorted(names)), 200)


def warn_of_lacking_instructions(names: set[str], *, are_ignored: bool) -> PlanWarning:
    problem = f"The tasks will lack your instructions in {_join(names)}"
    if are_ignored:
        return PlanWarning(SETUP.topic, f"{problem} (ignored)")
    return PlanWarning(FILES.topic, f"{problem} (not committed)", _COMMIT_FIRST)


def warn_of_lacking_files(names: set[str], *, are_ignored: bool) -> PlanWarning:
    problem = f"The worktrees will lack what the tasks refer to: {_join(names)}"
    if are_ignored:
        return PlanWarning(SETUP.topic, f"{problem} (ignored)")
    return PlanWarning(FILES.topic, f"{problem} (not committed)")


def warn_of_uncommitted_edits(names: set[str]) -> PlanWarning:
    return PlanWarning(FILES.topic, f"The worktrees will lack your uncommitted edits of {_join(names)}")


def warn_of_failing_base(message: str, output: tuple[str, ...]) -> PlanWarning:
    return PlanWarning(BASE_FAILS.topic, message.rstrip("."), "Fix that first, or no task will pass", output=output)


def warn_of_unpulled_commits(problem: str) -> PlanWarning:
    return PlanWarning(BASE_LACKS.topic, problem, _PULL_FIRST)


def warn_of_unmerged_work(base: str, work: list[str]) -> PlanWarning:
    problem = f"{base} lacks the work of {' and '.join(work)}"
    return PlanWarning(BASE_LACKS.topic, problem, "Merge that first if the new tasks need it")
