"""Brings the fleet up to date for a command, so that a script sees what it has just written."""

import asyncio
from collections.abc import Collection
from contextlib import suppress

from sot_tui.base.errors import RefusedError
from sot_tui.engine.checks.merged_tasks import MergedTaskTracker
from sot_tui.engine.checks.service import CheckService
from sot_tui.engine.comm.home_scan import MessageFolderScanner
from sot_tui.engine.git.status import GitStatusService
from sot_tui.engine.lifecycle.exchanges import ExchangeWatch
from sot_tui.engine.lifecycle.versions import VersionTracker
from sot_tui.engine.outcomes.tracker import OutcomeTracker
from sot_tui.engine.planned.proposals import ProposalStore
from sot_tui.engine.pulls.polling import PullRequestPoller
from sot_tui.engine.sessions.session_watch import create_session_watcher
from sot_tui.engine.terminals.services import TerminalServices
lazy from sot_tui.engine.core import EngineCore

PATIENCE_SECS = 3.0
"""How long a command waits for a service that is slow or has failed. It then gets what the dashboard shows."""


async def refresh_fleet(core: EngineCore, changed_folders: Collection[str]) -> None:
    """Read again all that other processes write. Git is asked only about `changed_folders`."""
    checks = core.get(CheckService)
    for folder in changed_folders:
        core.get(GitStatusService).request_refresh(folder)
    await core.get(MessageFolderScanner).scan_now()
    with suppress(TimeoutError, RefusedError):  # each service reports its own failure
        async with asyncio.timeout(PATIENCE_SECS):
            with suppress(RefusedError):  # a damaged file must not keep the rest from being read
                await core.get(ProposalStore).reload()
            await core.get(TerminalServices).apply_edited_definitions()
            await core.get(PullRequestPoller).publish_cached_statuses()
            await core.get(create_session_watcher).rescan_and_wait()
            await checks.wait_for_stored_results()
            # The deadline must not cut off a save.
            await asyncio.shield(core.get(VersionTracker).read_now(changed_folders))
            await core.get(OutcomeTracker).notice_missing_folders()
            await core.get(MergedTaskTracker).forget_undone(changed_folders)
            await checks.look_again(changed_folders)
            await asyncio.shield(core.get(ExchangeWatch).examine(changed_folders))
