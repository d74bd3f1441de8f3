"""The warnings about what a server lacks, in a project's copy or in a clone that the user has made there."""

from sot_tui.agents import catalog
from sot_tui.base.plurals import pluralize
from sot_tui.fleet.planned.agents import name_agent
from sot_tui.fleet.planned.warnings import project
from sot_tui.fleet.planned.warnings.values import PlanWarning, Solution, WarningKind

_NO_PHONE = "this night will not reach your phone"
_ADD_TO_COPIED_FILES = "Add it to the project's copied files here"

SERVER_LACKS = WarningKind("server lacks")
SECRETS = WarningKind(
    "secrets",
    Solution.SEND_SECRETS,
    "A plan in a terminal offers to send that; once you have declined, press s in the dashboard's plan",
)
DIVERGED = WarningKind(
    "diverged", Solution.KEEP_SERVERS_COMMITS, "A plan in a terminal offers to keep them on another branch there"
)
KINDS = (SERVER_LACKS, SECRETS, DIVERGED)


def warn_of_divergence(problem: str, branch: str) -> PlanWarning:
    return PlanWarning(DIVERGED.topic, problem, branch=branch)


def warn_of_secrets(machine: str, names: str, *, has_files: bool, has_phone: bool) -> PlanWarning:
    effects = []
    if has_files:
        effects.append("checks may fail")
    if has_phone:
        effects.append(_NO_PHONE)
    return PlanWarning(SECRETS.topic, f"{machine} lacks {names}, so {' and '.join(effects)}")


def warn_of_phone(machine: str) -> PlanWarning:
    """For an address that cannot be sent."""
    remedy = "Give it the same address: select one of its agents and press P"
    return PlanWarning(SERVER_LACKS.topic, f"{machine} lacks your phone's address, so {_NO_PHONE}", remedy)


def warn_of_unsendable_files(machine: str, names: str) -> PlanWarning:
    problem = f"{machine} lacks copied files that are too large, too many or denied to agents here: {names}"
    return PlanWarning(SERVER_LACKS.topic, problem, "Have the set-up make them, or copy them there yourself")


def warn_of_uncopied_files(machine: str, names: str) -> PlanWarning:
    """For a project that has never been set up."""
    remedy = f"{_ADD_TO_COPIED_FILES}: press = in the dashboard, or plan in a terminal without --yes"
    return PlanWarning(SERVER_LACKS.topic, f"{machine} will lack your ignored {names}", remedy)


def adapt_to_server(ignored_files: PlanWarning) -> PlanWarning:
    """Give home's warning about ignored files a remedy, since the key for solving would open the server's set-up."""
    return ignored_files.replace(remedy=_ADD_TO_COPIED_FILES)


def warn_of_submodules(machine: str, names: str) -> PlanWarning:
    remedy = "Have the set-up fetch them, if the tasks need them"
    return PlanWarning(SERVER_LACKS.topic, f"Submodules are not sent, so {machine} lacks {names}", remedy)


def warn_of_lfs(machine: str) -> PlanWarning:
    problem = f"Files in Git LFS are not sent, so {machine} has only their pointers"
    return PlanWarning(SERVER_LACKS.topic, problem, "Plan here the tasks that read, change or add such files")


def warn_of_signing(machine: str) -> PlanWarning:
    problem = f"Your signing key is not sent, so the commits from {machine} will not have your signature"
    return PlanWarning(SERVER_LACKS.topic, problem, "If they need it, land them on a new branch and sign that")


def warn_of_login(agent: str) -> PlanWarning:
    remedy = f"Start {catalog.get_agent_definition(agent).program} on that machine once, and log in"
    return PlanWarning(SERVER_LACKS.topic, f"{name_agent(agent)} seems not to be logged in", remedy, agent=agent)


def warn_of_branch_behind(machine: str, branch: str, upstream: str) -> PlanWarning:
    return project.warn_of_unpulled_commits(f"Your {branch} is behind {upstream}, and {machine} gets yours")


def warn_of_clones_commits(machine: str, base: str, count: int, own_branch: str) -> PlanWarning:
    return _warn_of_clone(machine, f"{base} on {machine} lacks {pluralize(count, 'commit')} of your {own_branch}")


def warn_of_clones_list(machine: str, list_path: str) -> PlanWarning:
    return _warn_of_clone(machine, f"{list_path} on {machine} differs from yours")


def _warn_of_clone(machine: str, problem: str) -> PlanWarning:
    remedy = f"To send your project with the list, choose {machine} in a plan of your own folder"
    return PlanWarning(SERVER_LACKS.topic, problem, remedy)
