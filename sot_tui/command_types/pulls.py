"""Commands that open, update and merge pull requests, and read their failed checks and review comments.

These commands can be slow, as they wait for the network and for the project's check command. So each starts a
background job and returns at once. The caller then repeats `WaitForPullRequestJob` until the job is done.
"""

from typing import Self

from msgspec import field

from sot_tui.base.records import Record
from sot_tui.client.command import USER_ONLY, WRITES, Command, CommandOutcome, CommandResult
from sot_tui.command_types.terminals import UsesCallerEnvironment

NO_GITHUB_REMOTE = "no_github_remote"
"""A value of `PullRequestJobProgress.cause`."""

MAX_PLAN_LINES = 1000
"""The longest plan that the dashboard accepts. A plan is never shortened, because it must list every commit."""


class PullRequestPreview(Record):
    """The next step for a pull request (open, update, merge or clean up), for display. All of its text is untrusted."""

    fingerprint: str
    """Identifies this plan in `RunPlannedPullRequestStep`."""
    heading: str
    button: str
    details: tuple[tuple[str, str], ...]
    """(label, text) pairs that say everything that the step will do."""
    details_if_kept: tuple[tuple[str, str], ...] = ()
    """The same without the clean-up; empty if the user has no such choice."""
    opens: bool = False
    """The step opens a pull request, so it takes a title and a body."""
    title: str = ""
    body: str = ""
    merge_methods: tuple[str, ...] = ()
    """The methods to choose from, the default first; empty if the step does not merge."""
    is_merged: bool = False
    blocker: str = ""
    fix_prompt: str = ""
    quoted_lines: int = 0
    """How many lines at the start of `body` come from the conversation."""


class PullRequestFeedbackPreview(Record):
    """A prompt that quotes a pull request's feedback, for the user to read before it is sent."""

    number: int
    text: str
    feedback_ids: tuple[str, ...]
    notes: tuple[str, ...] = ()


class PullRequestJobProgress(CommandResult):
    """The progress of a background pull request command, and its result once it is done."""

    id: str = ""
    done: bool = False
    succeeded: bool = field(default=True, name="good")
    message: str = field(default="", name="sentence")
    """What the job is doing, or how it ended."""
    output: tuple[str, ...] = ()
    """The last lines printed by the check, a hook or the server."""
    fix_prompt: str = ""
    plan: PullRequestPreview | None = None
    feedback: PullRequestFeedbackPreview | None = None
    cause: str = ""

    OMITTED_IF_EMPTY = ("cause",)

    @property
    def is_not_on_github(self) -> bool:
        return self.cause == NO_GITHUB_REMOTE

    @classmethod
    def failure(cls, reason: str) -> Self:
        return cls(done=True, succeeded=False, message=reason)


class PlanNextPullRequestStep(
    UsesCallerEnvironment, Command[PullRequestJobProgress], name="plan_pull_request", access=USER_ONLY
):
    """Ask GitHub about an agent's branch, and plan the next step: open, update or merge a pull request, or clean up."""

    agent: str
    into: str = ""
    """The base branch, if not the recorded one."""


class RunPlannedPullRequestStep(
    UsesCallerEnvironment, Command[PullRequestJobProgress], name="run_pull_request_step", access=USER_ONLY
):
    """Open, update or merge a pull request, or clean up after it, as `PlanNextPullRequestStep` proposed.

    Refused if anything in that plan has changed.
    """

    agent: str
    fingerprint: str
    into: str = ""
    title: str = ""
    body: str = ""
    draft: bool = False
    method: str = ""
    clean: bool = True


class ReadPullRequestFeedback(
    UsesCallerEnvironment, Command[PullRequestJobProgress], name="read_pull_request_feedback", access=USER_ONLY
):
    """Fetch the failed checks' logs and the unresolved comments of a pull request. Nothing is sent to the agent."""

    agent: str


class WaitForPullRequestJob(Command[PullRequestJobProgress], name="wait_for_pull_request_job", access=WRITES):
    """Wait until a background pull request job makes progress, or for a few seconds, and return its progress."""

    id: str


class CancelPullRequestJob(Command[CommandOutcome], name="cancel_pull_request_job", access=WRITES):
    """Cancel a background pull request job while it runs the project's check command.

    If the job has already begun to push or merge, that step still completes.
    """

    id: str


class MarkPullRequestFeedbackHandled(Command[CommandOutcome], name="mark_feedback_handled", access=WRITES):
    """Mark these items of a pull request's feedback as handled, so that they no longer ask for the user's attention."""

    agent: str
    feedback_ids: tuple[str, ...]
