"""Names the agents whose unmerged work a failed check may have lacked, such as one that has announced a rename.

This is only a hint. The check's result stands, and no task comes to depend on another.
"""

from sot_tui.fleet import labels
from sot_tui.fleet.checks.current import has_local_work
from sot_tui.fleet.lifecycle.phases import Phase
from sot_tui.fleet.lifecycle.status import get_task_status
from sot_tui.fleet.roster import get_roster
from sot_tui.fleet.status.peer_mail import count_senders
from sot_tui.git.checks.inputs import find_repository_without_git
from sot_tui.git.checks.results import CheckState, WorkCheck
from sot_tui.git.checks.values import CheckReport
from sot_tui.git.merges.prompts import add_unlanded_work_exception
lazy from sot_tui.comm.home import CommHome
lazy from sot_tui.fleet.agent_view import AgentView
lazy from sot_tui.fleet.values.fleet import Fleet

_MAX_MESSAGES = 200
_MAX_NAMES = 3


def add_unlanded_senders(home: CommHome, fleet: Fleet, agent: AgentView, report: CheckReport) -> CheckReport:
    """Return the report with those agents' names, for the user and in the agent's prompt. It blocks."""
    check, details = report.check, report.details
    roster = get_roster(fleet)
    agent = roster.refresh(agent)
    if check.state is not CheckState.FAILED or not agent.mail.total:
        return report
    senders = map(roster.at_address, count_senders(home, agent, _MAX_MESSAGES))
    others = (sender for sender in senders if sender.work_folder != agent.work_folder)
    unlanded = [sender for sender in others if _may_lack_work_of(fleet, sender, check, home.clock.now())]
    if not unlanded:
        return report
    names = tuple(labels.display_name(fleet, sender) for sender in unlanded[-_MAX_NAMES:])
    return CheckReport(
        check.replace(doubts=check.doubts.replace(unlanded_senders=names)),
        details.replace(fix_prompt=add_unlanded_work_exception(details.fix_prompt, names)),
    )


def _may_lack_work_of(fleet: Fleet, sender: AgentView, check: WorkCheck, now: float) -> bool:
    if not has_local_work(sender) or find_repository_without_git(sender.work_folder) != check.repository:
        return False
    if sender.check and (sender.check.state is CheckState.NO_CHANGES or sender.check.branch == check.base):
        return False
    task = get_task_status(fleet, sender, now)
    return task is None or task.phase not in {Phase.LANDED, Phase.REJECTED}
