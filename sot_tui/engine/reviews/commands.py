"""Handlers of the commands that read an agent's changes, and store the user's review and a project's settings."""

import os
from functools import partial

from sot_tui.agents.definition import expand_home
from sot_tui.base import paths
from sot_tui.base.errors import SotError, describe_error
from sot_tui.engine.checks.base_trial import BaseTrials
from sot_tui.engine.checks.service import CheckService
from sot_tui.engine.client import (
    AnswerProjectQuestion,
    CancelReview,
    CommandOutcome,
    DiffResult,
    EventTopic,
    FileLinesResult,
    LoadReview,
    MarkChangesReviewed,
    MarkFileViewed,
    ProjectQuestionResult,
    ReadDiff,
    ReadFileLinesForDiff,
    ReadProjectQuestion,
    RefreshGitStatus,
    RequestReview,
    SavedCodeReview,
    SaveReviewComment,
)
from sot_tui.engine.commands import CommandContext, command_handler
from sot_tui.engine.git.status import GitStatusService
from sot_tui.engine.outcomes.missing_folders import explain_missing_folder, refuse_if_folder_is_lost
from sot_tui.engine.reviews.reviewers import ReviewerService
from sot_tui.engine.reviews.service import ReviewService
from sot_tui.git.working_copy import isolation, question


@command_handler(RefreshGitStatus, rescan=False)
async def _refresh_git_status(context: CommandContext, command: RefreshGitStatus) -> CommandOutcome:
    context.get(GitStatusService).prioritize_selected_folder(command.folder)
    return CommandOutcome(succeeded=True)


@command_handler(LoadReview, rescan=False)
async def _load_review(context: CommandContext, command: LoadReview) -> SavedCodeReview:
    return await context.get(ReviewService).load_review(command.folder)


@command_handler(ReadDiff, rescan=False)
async def _read_diff(context: CommandContext, command: ReadDiff) -> DiffResult:
    result = await context.get(ReviewService).read_diff(command)
    advice = await context.in_thread(explain_missing_folder, command.folder) if result.error else None
    return result.replace(error=advice) if advice else result


@command_handler(ReadFileLinesForDiff, rescan=False)
async def _read_file_lines(context: CommandContext, command: ReadFileLinesForDiff) -> FileLinesResult:
    return await context.get(ReviewService).read_file_lines(command)


@command_handler(SaveReviewComment, rescan=False)
async def _save_review_comment(context: CommandContext, command: SaveReviewComment) -> CommandOutcome:
    await context.get(ReviewService).update_review(command.folder, lambda store: store.save_comment(command.comment))
    await context.get(ReviewerService).recount_findings(command.folder)
    return CommandOutcome(succeeded=True)


@command_handler(RequestReview, log=EventTopic.ROW, rescan=False)
async def _request_review(context: CommandContext, command: RequestReview) -> CommandOutcome:
    await refuse_if_folder_is_lost(context.core, command.folder)
    review = await context.get(ReviewerService).request(
        command.folder, command.reviewer, after_check=command.after_check, caller_pid=command.caller_pid
    )
    return CommandOutcome(succeeded=True, message=review.describe())


@command_handler(CancelReview, log=EventTopic.ROW, rescan=False)
async def _cancel_review(context: CommandContext, command: CancelReview) -> CommandOutcome:
    was_pending = await context.get(ReviewerService).cancel(command.folder)
    return CommandOutcome(was_pending, "Stopped the review" if was_pending else "No review is running or planned")


@command_handler(MarkChangesReviewed, rescan=False)
async def _mark_changes_reviewed(context: CommandContext, command: MarkChangesReviewed) -> CommandOutcome:
    version = command.version.replace(at=context.home.clock.now())
    await context.get(ReviewService).update_review(
        command.folder, lambda store: store.save_last_reviewed_version(version)
    )
    return CommandOutcome(succeeded=True)


@command_handler(MarkFileViewed, rescan=False)
async def _mark_file_viewed(context: CommandContext, command: MarkFileViewed) -> CommandOutcome:
    await context.get(ReviewService).update_review(
        command.folder, lambda store: store.set_viewed_mark(command.fingerprint, viewed=command.viewed)
    )
    return CommandOutcome(succeeded=True)


@command_handler(ReadProjectQuestion, rescan=False)
async def _read_project_question(context: CommandContext, command: ReadProjectQuestion) -> ProjectQuestionResult:
    read = partial(
        question.read_question, expand_home(command.folder, context.environ), only_if_due=command.only_if_due
    )
    try:
        asked = await context.in_thread(read)
    except (SotError, OSError) as error:
        return command.build_failure(describe_error(error))
    trial = context.get(BaseTrials).latest.get(asked.folder)
    if trial is None or trial.result is None:
        return ProjectQuestionResult(asked, is_on_trial=trial is not None)
    return ProjectQuestionResult(asked, trial=CommandOutcome(trial.result.has_passed, trial.result.message))


@command_handler(AnswerProjectQuestion, log=EventTopic.MERGE, rescan=False)
async def _answer_project_question(context: CommandContext, command: AnswerProjectQuestion) -> CommandOutcome:
    if not os.path.isabs(command.folder):
        return command.build_refusal("a project's folder must be an absolute path")
    try:
        before = await context.in_thread(question.read_question, command.folder, only_if_due=True)
        if command.answer:
            home = paths.home_folder(context.environ)
            refusal = await context.in_thread(
                isolation.predict_refusal, before.folder, command.answer.setup, command.answer.check, home
            )
            if refusal:
                return command.build_refusal(refusal)
        warnings = await context.in_thread(
            question.save_answer,
            command.folder,
            command.answer,
            check_turns=command.check_turns,
            find_untested=command.find_untested,
        )
    except (SotError, OSError) as error:
        return command.build_failure(describe_error(error))
    context.get(CheckService).note_project_change()
    if command.try_base and command.answer and command.answer.check.strip() and command.answer != before.current:
        context.get(BaseTrials).start(before.folder, context.origin.pid)
        warnings.append("trying the check on the base")
    done = f"{'Saved' if command.answer else 'Did not change'} the settings of {os.path.basename(command.folder)}"
    return CommandOutcome(succeeded=True, message="; ".join((done, *warnings[:1])))
