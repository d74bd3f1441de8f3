"""Commands that plan, queue, cancel and undo merges. All text in their results is untrusted."""

from sot_tui.base.records import Record
from sot_tui.client.command import READS, USER_ONLY, Command, CommandOutcome, ResultWithErrorField
from sot_tui.command_types.terminals import UsesCallerEnvironment
from sot_tui.git.merges.pending.expectation import LandingForecast


class UserConfirmedMergePlan(Record):
    """The details of a merge, such as its branch and target, that the user saw and confirmed.

    The merge is refused if any of them has changed by the time it runs.
    """

    agent: str
    name: str
    folder: str
    repository: str
    branch: str
    head: str
    target: str
    commit_count: int = 0
    check: str = ""
    setup: str = ""
    uncommitted: str = ""
    """A fingerprint of the uncommitted work; empty if there is none."""
    rows: tuple[str, ...] = ()
    """The agent terminals that the clean-up may end."""
    ignored: tuple[str, ...] = ()
    """The ignored files that the clean-up may delete, although they exist only in the worktree."""
    files: tuple[str, ...] | None = None
    """In the main checkout, the uncommitted files that the user chose."""
    task_subject: str = ""
    """The planned task in one line. `MergeVariantPreview.added_subject` shows it wherever a commit may get it."""
    request: str = ""
    """The fingerprint of the combined pull request's plan. This field and the next are empty for a local merge."""
    agent_folder: str = ""


class UncommittedFile(Record):
    """A file of the main checkout that could be committed."""

    name: str
    is_chosen: bool
    is_earlier: bool
    """Whether the file had changes before the agent started."""
    is_shared: bool = False
    """Whether the file has also changed since then, so that it may hold the work of both."""
    edited_by: tuple[str, ...] = ()
    """The ids of the agents that are known to have edited it. Others may have done so too."""


class UserMergeOptions(Record):
    """How the user wants one branch merged."""

    method: str
    clean: bool = True
    """Afterwards end the agent, and remove its worktree and branch."""
    commit_message: str = ""
    """Commit the uncommitted work with this message first. If empty, that work is left out."""
    message: str = ""
    """The message of the merge or squash commit, instead of the default."""
    removal_shown: bool = False
    """The plan said that the worktree would be removed. Otherwise it stays, even if it could go by then."""


class MergeDigest(Record):
    """What a dialog needs to summarise a plan. The numbers are positions in the plan's `facts`."""

    added: tuple[str, str] | None = None
    """The commits and their size, such as `1 commit` and `3 files, +61 -18`."""
    ends: str = ""
    """The names of the agents that the clean-up ends."""
    is_in_place: bool = False
    routine: tuple[int, ...] = ()
    commands: tuple[int, ...] = ()
    conflicts: tuple[int, ...] = ()
    warnings: tuple[int, ...] = ()


_NO_DIGEST = MergeDigest()


class MergeVariantPreview(Record):
    """A preview of a merge with one combination of the user's options.

    The options are the merge method, whether to clean up afterwards, and whether to commit uncommitted work first.
    """

    method: str
    clean: bool
    commits_leftovers: bool
    title: str
    facts: tuple[tuple[str, str], ...] = ()
    """Labels and their texts."""
    has_commits: bool = True
    removes_worktree: bool = False
    blocker: str = ""
    """Why the merge cannot go ahead."""
    fix_prompt: str = ""
    """A prompt that asks the agent to resolve the conflicts or commit its work."""
    has_conflicts: bool = False
    digest: MergeDigest = _NO_DIGEST
    added_subject: str = ""
    """The words that the merge adds to those of the commits. The dialog must show all of them."""


class MethodForecast(Record):
    """What becomes of one branch if all of a landing use one method."""

    method: str
    forecast: LandingForecast
    forecast_if_committed: LandingForecast


class MergePreview(Record):
    """What merging one agent's branch would do under each combination of options, or why it cannot be merged."""

    agent: str
    name: str
    folder: str = ""
    shown: UserConfirmedMergePlan | None = None
    error: str = ""
    descriptions: tuple[MergeVariantPreview, ...] = ()
    default_method: str = ""
    commit_message: str = ""
    """A suggested message for the uncommitted work."""
    commit_message_if_shown: str | None = None
    """A better one, from the report line or the conversation. It may be used only if the user sees all of it."""
    uncommitted_count: int = 0
    branches: tuple[str, ...] = ()
    """The local branches that could be the target, most recently changed first."""
    can_open_pull_request: bool = False
    unsent_comments: int = 0
    warning: str = ""
    """Why this branch will not land with the others. The dashboard words that itself, from the forecasts."""
    warning_if_committed: str = ""
    """The same, if the uncommitted work of every agent in the queue is committed first."""
    has_edits_since_failed_check: bool = False
    """The last check or set-up failed on this commit, and the uncommitted files have changed since."""
    passed_with_uncommitted_files: bool = False
    doubts: str = ""
    """What the last check and review found, if the user should look before merging."""
    headline: str | None = None
    """What the agent's report line says."""
    ignored_files: tuple[str, ...] = ()
    """The ignored files that keep the worktree unless the user agrees to delete them."""
    files: tuple[UncommittedFile, ...] = ()
    forecast: LandingForecast | None = None
    """What becomes of this branch in a joint landing. None if it is planned alone."""
    forecast_if_committed: LandingForecast | None = None
    method_forecasts: tuple[MethodForecast, ...] = ()
    """The same two for each method."""
    check_secs: int = 0
    """How long the set-up and check took last time, if that is known."""
    are_commands_approved: bool = False
    can_combine: bool = False
    """Whether the branch can go into a combined pull request."""
    uses_gh: bool = True
    """Whether the branch can get a pull request of its own. Otherwise only a combined one is possible."""
    request_facts: tuple[tuple[str, str], ...] = ()
    request_blocker: str = ""
    is_accepted: bool = False
    """Its files, with the uncommitted ones, are the version that the user has accepted."""
    needs_review: bool = False
    """It has changed since it was accepted, or it has rejected work."""
    follows: str | None = None
    """The branch of the task that it builds on."""
    blocker_if_carried: str | None = None
    """Why it may not go along unasked when another task of its pull request is updated."""
    stray_work: tuple[str, ...] = ()
    has_files_to_commit: bool = False
    """Whether this is a main checkout with uncommitted files that the user has not left out."""


class MergePreviews(ResultWithErrorField):
    """The merge previews for several agents' branches, in the order in which the branches would be merged."""

    previews: tuple[MergePreview, ...] = ()
    error: str = ""


class PreviewMerges(UsesCallerEnvironment, Command[MergePreviews], name="plan_merges", access=USER_ONLY, if_refused=""):
    """Work out what landing these agents' branches together would do. No file or branch changes."""

    agents: tuple[str, ...]
    """Keys of list entries."""
    into: str = ""
    """The target branch; by default each branch's base."""
    delete_ignored: bool = False
    """Plan to delete the ignored files that would keep a worktree."""
    files: tuple[str, ...] | None = None
    """The main checkout's files to commit; by default those that changed since its agent started."""
    for_request: bool = False
    """Plan a combined pull request, whose method is `pr`, in place of a local landing."""


class ConfirmedMergeRequest(Record):
    """One confirmed merge: the plan that was shown, and the user's choices."""

    shown: UserConfirmedMergePlan
    choices: UserMergeOptions


class QueueMerges(UsesCallerEnvironment, Command[CommandOutcome], name="queue_merges", if_refused="nothing was merged"):
    """Add confirmed merges to the queue, and return once they are stored. `Fleet.merges` shows their progress."""

    batch: str
    """Chosen by the sender, so that repeating a command whose reply was lost queues nothing twice."""
    requests: tuple[ConfirmedMergeRequest, ...]


class CancelMerges(Command[CommandOutcome], name="cancel_merges", access=USER_ONLY, if_refused="nothing was cancelled"):
    """Cancel waiting merges and stop running ones. A merge that is already updating its target branch is completed."""

    ids: tuple[str, ...]


class RememberLeftOutFiles(Command[CommandOutcome], name="leave_out_files", access=USER_ONLY):
    """Replace the list of a main checkout's files that later plans leave out, unless the user chooses them."""

    folder: str
    files: tuple[str, ...]


class DismissFinishedMerge(Command[CommandOutcome], name="dismiss_merge", access=USER_ONLY):
    """Remove a finished merge from the merge queue that the dashboard shows."""

    id: str
    handed_back: bool = False
    """Keep it listed instead, as a failure that its agent has been asked to fix."""


class MergeOutputTail(ResultWithErrorField):
    """The last part of the output of a merge's git hooks, set-up command and check command."""

    lines: tuple[str, ...] = ()
    fix_prompt: str = ""
    """After a failure, a prompt that asks the agent to fix it. The engine never sends it by itself."""
    error: str = ""
    ran_without_uncommitted_files: bool = False
    """The check or set-up failed, and the worktree had uncommitted files that it did not see."""
    is_project_at_fault: bool = False
    """The check or set-up failed for a reason that is not the agent's work."""
    is_conflict: bool = False


class ReadMergeOutput(Command[MergeOutputTail], name="read_merge_output", access=READS):
    """Return the output of a running or finished merge."""

    id: str


class TaskToSendBack(Record):
    """One task that did not land, and what to tell its agent."""

    agent: str
    prompt: str = ""
    """Asks the agent to fix what stopped the merge. Empty if the task only follows another of the tasks."""
    is_conflict: bool = False


class SendBackTasks(Command[CommandOutcome], name="send_back", if_refused="nothing was sent"):
    """Prompt the agents of tasks that did not land. Those that change the same files build on one another."""

    id: str
    """Chosen by the sender, so that repeating a command whose reply was lost sends nothing twice."""
    tasks: tuple[TaskToSendBack, ...]
    method: str = ""
    """How they are to be merged; by default as in their last merge."""


class MergeUndoPreview(ResultWithErrorField):
    """A description of what undoing the last merge would do. If it cannot be undone, `error` holds the reason."""

    title: str = ""
    facts: tuple[tuple[str, str], ...] = ()
    repository: str = ""
    commit: str = ""
    """The commit that the merge moved the target to."""
    error: str = ""
    button: str = "Undo"


class PlanMergeUndo(UsesCallerEnvironment, Command[MergeUndoPreview], name="plan_merge_undo", if_refused=""):
    """Work out whether the last merge in a folder's repository can be undone. No file or branch changes.

    If the folder's work is in a combined pull request, the plan is to withdraw that.
    """

    folder: str


class UndoMerge(UsesCallerEnvironment, Command[CommandOutcome], name="undo_merge", if_refused="nothing was undone"):
    """Undo a repository's last merge.

    Refused unless that merge produced `commit`, has not been pushed, and is not followed by later commits. The
    commit of a combined pull request, or of a server's offer, withdraws that instead.
    """

    repository: str
    commit: str
    is_for_home: bool = False
    """In a server's copy: the project's own machine has undone this landing."""


class DiscardPreview(ResultWithErrorField):
    """Whether a worktree can be discarded, and which files would be lost with it."""

    blocker: str = ""
    """Why the worktree would stay."""
    ignored: tuple[str, ...] = ()
    """The ignored files that exist only there. They are not saved."""
    error: str = ""


class PlanDiscard(Command[DiscardPreview], name="plan_discard", access=READS):
    """Work out whether a worktree could be discarded once its agent and these terminals are removed."""

    folder: str
    handle: str = ""
    rows: tuple[str, ...] = ()


class DiscardWorktree(
    UsesCallerEnvironment, Command[CommandOutcome], name="discard_worktree", if_refused="nothing was discarded"
):
    """Remove a worktree and its branch although they are not merged. The work is saved under a git ref.

    Refused while an agent or any other process is in the folder, or if it has ignored files that exist only there
    and are not in `ignored`.
    """

    folder: str
    ignored: tuple[str, ...] = ()
