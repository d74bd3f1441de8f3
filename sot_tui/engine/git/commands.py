"""Handlers of the commands that read an agent's changes and store the user's review."""

from __future__ import annotations

from sot_tui.engine.client import (
    CommandOutcome,
    DiffResult,
    FileLinesResult,
    LoadReview,
    MarkChangesReviewed,
    MarkFileViewed,
    ReadDiff,
    ReadFileLinesForDiff,
    RefreshGitStatus,
    SavedCodeReview,
    SaveReviewComment,
)
from sot_tui.engine.commands import CommandContext, command_handler


@command_handler(RefreshGitStatus, rescan=False)
async def _refresh_git_status(context: CommandContext, command: RefreshGitStatus) -> CommandOutcome:
    context.running.git.prioritize_selected_folder(command.folder)
    return CommandOutcome(good=True)


@command_handler(LoadReview, rescan=False)
async def _load_review(context: CommandContext, command: LoadReview) -> SavedCodeReview:
    return await context.running.reviews.load_review(command.folder)


@command_handler(ReadDiff, rescan=False)
async def _read_diff(context: CommandContext, command: ReadDiff) -> DiffResult:
    return await context.running.reviews.read_diff(command)


@command_handler(ReadFileLinesForDiff, rescan=False)
async def _read_file_lines(context: CommandContext, command: ReadFileLinesForDiff) -> FileLinesResult:
    return await context.running.reviews.read_file_lines(command)


@command_handler(SaveReviewComment, rescan=False)
async def _save_review_comment(context: CommandContext, command: SaveReviewComment) -> CommandOutcome:
    await context.running.reviews.update_review(command.folder, lambda store: store.save_comment(command.comment))
    return CommandOutcome(good=True)


@command_handler(MarkChangesReviewed, rescan=False)
async def _mark_changes_reviewed(context: CommandContext, command: MarkChangesReviewed) -> CommandOutcome:
    version = command.version._replace(at=context.home.clock.now())
    await context.running.reviews.update_review(command.folder, lambda store: store.save_last_reviewed_version(version))
    return CommandOutcome(good=True)


@command_handler(MarkFileViewed, rescan=False)
async def _mark_file_viewed(context: CommandContext, command: MarkFileViewed) -> CommandOutcome:
    await context.running.reviews.update_review(
        command.folder, lambda store: store.set_viewed_mark(command.fingerprint, viewed=command.viewed)
    )
    return CommandOutcome(good=True)
