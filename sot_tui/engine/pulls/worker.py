"""The pull request worker: a process that runs one job for the engine, and exits.

A job plans a step (such as a push or a merge), performs one, or fetches a pull request's feedback. The worker talks to
the engine over a socket, like `merges/worker.py`. If the engine goes away, the project's check command is stopped, but
a push or merge that has begun is completed.
"""

from functools import partial

from msgspec.structs import astuple

from sot_tui.base.errors import RefusedError
from sot_tui.base.text import sanitize_line
from sot_tui.command_types.pulls import (
    MAX_PLAN_LINES,
    NO_GITHUB_REMOTE,
    PullRequestFeedbackPreview,
    PullRequestJobProgress,
    PullRequestPreview,
)
from sot_tui.engine.jobs.worker_main import ProgressReporter, WorkerConnection, receive_and_run_one_job
from sot_tui.engine.pulls.worker_jobs import FetchFeedback, PlanStep, PullRequestWorkerJob, RunStep
from sot_tui.git import checkout
from sot_tui.git.merges.context import MergeContext
from sot_tui.git.pulls import description, feedback, steps, wording
from sot_tui.git.pulls.plan import PullRequestPlan, PullRequestStep, plan_pull_request
from sot_tui.git.pulls.remotes import NotOnGitHubError
from sot_tui.git.pulls.tracking import PullRequestTracker
from sot_tui.git.working_copy import approval

_MAX_SUBJECT_CHARS = 200


def build_pull_request_preview(plan: PullRequestPlan) -> PullRequestPreview:
    """Convert a pull request plan to its preview for the dialog. Raises RefusedError if it has too many commits."""

    def format_plan_details(*, clean: bool) -> tuple[tuple[str, str], ...]:
        details = wording.list_pull_request_plan_details(plan, clean=clean)
        return tuple((label, text if label else sanitize_line(text, _MAX_SUBJECT_CHARS)) for label, text in details)

    details = format_plan_details(clean=True)
    if len(details) > MAX_PLAN_LINES:
        raise RefusedError("That is too many commits to show here. Use sot-tui merge --pr")
    merges = plan.step in {PullRequestStep.MERGE, PullRequestStep.AUTO_MERGE} and not plan.blocker
    can_keep = plan.step is PullRequestStep.MERGE and plan.removal and not plan.removal.keep_reason
    is_merged = plan.step is PullRequestStep.CLEAN_UP
    blocker = plan.blocker
    if not blocker and is_merged and plan.removal and plan.removal.keep_reason:
        blocker = f"Its folder stays: {plan.removal.keep_reason}"
    return PullRequestPreview(
        steps.compute_plan_fingerprint(plan),
        wording.format_plan_title(plan),
        wording.format_pull_request_button_label(plan),
        details,
        details_if_kept=format_plan_details(clean=False) if can_keep else (),
        opens=plan.step is PullRequestStep.OPEN and not plan.blocker,
        title=plan.text.title,
        body=plan.text.body,
        merge_methods=plan.merge_methods if merges else (),
        is_merged=is_merged and not plan.blocker,
        blocker=blocker,
        fix_prompt=wording.build_unblock_pull_request_prompt(plan),
    )


def _run_confirmed_step(engine: WorkerConnection, job: RunStep) -> PullRequestJobProgress:
    command = job.command
    plan = plan_pull_request(engine.home, job.folder, engine.list_agents_with_folders(), command.into)
    if steps.compute_plan_fingerprint(plan) != command.fingerprint:
        raise RefusedError(steps.describe_outdated_plan(plan))
    if job.is_script and plan.checking:
        settings = plan.checking.settings
        commands = approval.list_commands(plan.checking.common, check=settings.check, setup=settings.setup)
        approval.refuse_unapproved(commands)
    reporter = ProgressReporter(engine)
    context = MergeContext(
        engine.home, engine.list_agents_with_folders, partial(engine.call_engine_function, "end"), reporter.add_output,
        on_stage=reporter.set_stage, is_cancelled=reporter.is_cancelled,
        log=lambda *_: None,  # the engine logs the result, with who asked for it
    )  # fmt: skip
    # The user has seen the plan, and its button said so if the push is forced.
    options = steps.PullRequestOptions(
        command.title, command.body, command.draft, command.method, command.clean, allow_force=True
    )
    result = steps.execute_pull_request_plan(context, plan, options, is_fresh=True)
    return PullRequestJobProgress(
        done=True, succeeded=result.ok, message=result.message, output=result.output, fix_prompt=result.fix_prompt
    )


def _plan_step(engine: WorkerConnection, job: PlanStep) -> PullRequestJobProgress:
    conversation = description.read_session_title_and_last_answer(job.session)
    try:
        plan = plan_pull_request(engine.home, job.folder, engine.list_agents_with_folders(), job.into, conversation)
    except NotOnGitHubError as error:
        return PullRequestJobProgress(done=True, succeeded=False, message=error.message, cause=NO_GITHUB_REMOTE)
    quoted_lines = len(conversation.last_answer.splitlines())
    return PullRequestJobProgress(done=True, plan=build_pull_request_preview(plan).replace(quoted_lines=quoted_lines))


def _run_job(engine: WorkerConnection, job: PullRequestWorkerJob) -> PullRequestJobProgress:
    match job:
        case PlanStep():
            return _plan_step(engine, job)
        case RunStep():
            return _run_confirmed_step(engine, job)
        case FetchFeedback(folder):
            tracker = PullRequestTracker(engine.home)
            prompt = feedback.build_feedback_prompt(tracker, folder, checkout.find_checkout(folder))
            return PullRequestJobProgress(done=True, feedback=PullRequestFeedbackPreview(*astuple(prompt)))


if __name__ == "__main__":
    receive_and_run_one_job(PullRequestWorkerJob, _run_job)
