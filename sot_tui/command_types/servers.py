"""Commands for a project that runs its tasks on a server.

`git/merges/pending/offers.py` explains copy, home and offer.
"""

from sot_tui.client.command import READS, Command, CommandOutcome, ResultWithErrorField
from sot_tui.command_types.arrival_values import Arrival
from sot_tui.command_types.copy_values import BranchUpdate, CopyLocation, Secrets, Survey, SurveyQuestion
from sot_tui.command_types.terminals import UsesCallerEnvironment
from sot_tui.fleet.planned.warnings.values import PlanWarning

# -- from a dashboard to the engine at home ----------------------------------------------------------------------------


class SentProject(ResultWithErrorField):
    folder: str | None = None
    """None if the server's folder is no copy of a project here."""
    error: str = ""
    branches: tuple[str, ...] = ()
    """The project's branches here, on which the work could land."""
    deleted_branches: tuple[str, ...] = ()
    """The branches that were sent, and have been deleted here since."""


class FindSentProject(Command[SentProject], name="find_sent_project", access=READS):
    """Return the folder here that a server's folder stands for. The server is not asked."""

    machine: str
    folder: str


class LocatedCopy(ResultWithErrorField):
    proposal: CopyLocation | None = None
    error: str = ""


class LocateCopy(UsesCallerEnvironment, Command[LocatedCopy], name="propose_copy", if_refused=""):
    """Find the project's copy on a machine, or a folder for one. Nothing is sent."""

    root: str
    machine: str
    base: str = ""


class SendProject(UsesCallerEnvironment, Command[CommandOutcome], name="send_project", if_refused="nothing was sent"):
    """Create the project's copy in a machine's `folder`, and send it the branch `base`."""

    root: str
    machine: str
    folder: str
    base: str = ""


class SendSecrets(UsesCallerEnvironment, Command[CommandOutcome], name="send_secrets", if_refused="nothing was sent"):
    """Send the secrets that the user has agreed to. With none, only record that they were offered."""

    root: str
    machine: str
    secrets: Secrets


class SecretsTakenBack(ResultWithErrorField):
    removed: tuple[str, ...] = ()
    """What was deleted, in a phrase for each copy."""
    remaining: tuple[str, ...] = ()
    """What stays, or may stay, with the reason."""
    error: str = ""


class TakeBackSecrets(UsesCallerEnvironment, Command[SecretsTakenBack], name="take_back_secrets", if_refused=""):
    """Delete the secrets that were sent to a machine, which is about to be removed."""

    machine: str


class SentBranches(ResultWithErrorField):
    error: str = ""
    way_on: str = ""
    """If a branch has diverged: what `sets_own_work_aside` would do about that."""


class SendBranches(UsesCallerEnvironment, Command[SentBranches], name="send_branches", if_refused="nothing was sent"):
    """Send the newest commits of `branch`, or else of the branches for which the copy has open tasks."""

    root: str
    machine: str
    branch: str = ""
    sets_own_work_aside: bool = False


class FetchedArrival(ResultWithErrorField):
    arrival: Arrival | None = None
    error: str = ""


class FetchOffer(UsesCallerEnvironment, Command[FetchedArrival], name="fetch_offer", if_refused="nothing has landed"):
    """Fetch what a copy offers into a private ref, and describe it. No branch moves here."""

    root: str
    machine: str
    into: str = ""
    """A new branch, in place of the offer's target."""


class LandOffer(UsesCallerEnvironment, Command[CommandOutcome], name="land_offer", if_refused="nothing has landed"):
    """Fast-forward the branch to the fetched `commit`, and have the server clean up."""

    root: str
    machine: str
    commit: str
    into: str = ""


class CloneWarnings(ResultWithErrorField):
    warnings: tuple[PlanWarning, ...] = ()
    error: str = ""


class CompareWithClone(UsesCallerEnvironment, Command[CloneWarnings], name="compare_with_clone", if_refused=""):
    """Say what a server's folder lacks, if it is a clone of the project that `root` is in."""

    root: str
    machine: str
    clone: str
    base: str
    list_path: str = ""


# -- from home to the server's engine ----------------------------------------------------------------------------------


class FolderSurvey(ResultWithErrorField):
    survey: Survey | None = None
    error: str = ""


class SurveyFolder(Command[FolderSurvey], name="survey_folder", access=READS):
    """Say what is in a folder: nothing, a clone or a copy, with its commits, tasks and offer."""

    question: SurveyQuestion


class CreateCopy(Command[CommandOutcome], name="create_copy", if_refused="nothing was created"):
    """Create an empty repository as the copy of the folder `project` on the machine `home`."""

    folder: str
    home: str
    project: str
    object_format: str = "sha1"


class DiscardEmptyCopy(Command[CommandOutcome], name="discard_empty_copy", if_refused="nothing was removed"):
    """Take back `create_copy` after a first transfer has failed. A copy that holds anything stays."""

    folder: str
    home: str
    project: str


class ReceiveBranch(UsesCallerEnvironment, Command[CommandOutcome], name="receive_branch", if_refused="nothing moved"):
    """Move a copy's branch to where it is at home. Finish, withdraw or undo the landings that this decides."""

    update: BranchUpdate


class RemovedSecrets(CommandOutcome):
    removed: Secrets | None = None
    kept: tuple[str, ...] = ()
    """Each path that stays, with the reason."""
    keeps_phone: bool = False
    """Whether a phone's address is still stored."""


class RemoveSecrets(Command[RemovedSecrets], name="remove_secrets", if_refused="nothing was removed"):
    """Delete what `save_secrets` has stored for a copy, also in its worktrees. A file that was edited here stays."""

    folder: str


class SaveSecrets(Command[CommandOutcome], name="save_secrets", if_refused="nothing was saved"):
    """Store a copy's ignored files and the phone's address. Only a file that was sent before is replaced."""

    folder: str
    files: tuple[tuple[str, str], ...] = ()
    """Each file's name, and its contents in base64."""
    phone: str = ""
