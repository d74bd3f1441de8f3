"""The warnings about guards that are weaker than the user's usual ones. `fleet/planned/guards.py` finds those."""

from sot_tui.agents.adapters.lookup import get_adapter
from sot_tui.base.text import sanitize_line
from sot_tui.fleet.planned.agents import name_agent
from sot_tui.fleet.planned.warnings.agents import MODE
from sot_tui.fleet.planned.warnings.values import PlanWarning, Solution, WarningKind

_SETTING_CHARS = 120
_SETTING_NAMES = {"copy": "list of copied files", "setup": "set-up", "check": "check", "teardown": "teardown"}

OTHER_SETTINGS = WarningKind(
    "other settings", Solution.USE_OWN_SETTINGS, "A plan in a terminal, without --yes, offers to use yours there"
)
WEAKER = WarningKind("weaker")
KINDS = (OTHER_SETTINGS, WEAKER)

RAN_WITHOUT_SANDBOX = "It ran without your usual sandbox"
RAN_WITHOUT_ASKING = "It may have run commands without asking, unlike your usual mode"
"""What a task's landing repeats."""


def warn_of_other_setting(machine: str, key: str, usual: str, actual: str | None) -> PlanWarning:
    """`key` is a field of `ProjectRecipe`. `actual` is the machine's value, or None if that may not run there."""
    name = _SETTING_NAMES[key]
    yours = _quote(usual)
    if actual is not None:
        problem = f"The {name} on {machine} differs: it is {_quote(actual)}, and yours is {yours}"
    elif key == "check":
        problem = f"Your check {yours} is not approved on {machine}, so nothing is tested there"
    else:
        problem = f"Your {name} {yours} is not approved on {machine}"
    return PlanWarning(OTHER_SETTINGS.topic, problem)


def _quote(setting: str) -> str:
    return f"`{sanitize_line(setting, _SETTING_CHARS)}`" if setting else "empty"


def describe_lacking_files(machine: str, names: str) -> str:
    """For a landing. A plan warns of these files with the other secrets."""
    return f"The check on {machine} runs without {names}"


def warn_of_lost_sandbox(agent: str) -> PlanWarning:
    name = name_agent(agent)
    if get_adapter(agent).load_sandbox():
        return PlanWarning(
            MODE.topic, f"{name} would run without the sandbox that this project's plans use", agent=agent
        )
    problem = f"{name} has no sandbox that sot-tui can use, so its tasks run without one"
    return PlanWarning(MODE.topic, problem, "To confine them, give them to another agent")


def warn_of_unguarded_mode(agent: str, usual_agent: str, *, is_known: bool) -> PlanWarning:
    runs = "would run" if is_known else "may run"
    usual = "on your own machine" if agent == usual_agent else f"{name_agent(usual_agent)}, your usual agent"
    problem = f"{name_agent(agent)} {runs} any command without asking, unlike {usual}"
    return PlanWarning(WEAKER.topic, problem, "Choose another mode or agent, unless you want that", agent=agent)
