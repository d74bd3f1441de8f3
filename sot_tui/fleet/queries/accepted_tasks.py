"""Selects the accepted tasks that `M` and `sot-tui merge --accepted` land. No I/O."""

from collections.abc import Callable, Iterable

from sot_tui.fleet.lifecycle.phases import Phase
lazy from sot_tui.fleet.overview import AgentListEntry
lazy from sot_tui.git.status import GitStatus


def select_accepted_work(
    lines: Iterable[AgentListEntry], find_git_status: Callable[[AgentListEntry], GitStatus | None]
) -> list[AgentListEntry]:
    """Return the accepted tasks that have work to merge, in the order given and one for each folder."""
    by_folder: dict[tuple[str, str], AgentListEntry] = {}
    for line in lines:
        if line.task_status is None or line.task_status.phase is not Phase.ACCEPTED or not line.has_result:
            continue
        # Right after the dashboard has opened, most folders are not read yet. Their work must not be left behind.
        git = find_git_status(line)
        has_work = git.can_merge if git else not line.is_accepted_without_changes
        if has_work:
            by_folder.setdefault((line.machine, line.folder), line)
    return list(by_folder.values())
