"""What the user should know about a task before it lands. The dashboard's and the command's plans both show it."""

from sot_tui.base.plurals import pluralize
from sot_tui.fleet.checks.current import get_current_check
from sot_tui.fleet.checks.turn_end import describe_missing_report
from sot_tui.fleet.checks.wording import explain_check
from sot_tui.fleet.lifecycle.phases import Cause
from sot_tui.fleet.lifecycle.status import get_task_status
from sot_tui.fleet.status.peer_mail import describe_open_mail
from sot_tui.git.checks.results import CheckState
lazy from sot_tui.fleet.agent_view import AgentView
lazy from sot_tui.fleet.values.fleet import Fleet


def list_merge_warnings(fleet: Fleet, agent: AgentView, now: float) -> list[str]:
    """Return the warnings about a task, as sentences without their full stops.

    The warnings about tests and an open question are given even if the user has accepted the task.
    """
    check = get_current_check(agent, now)
    task = get_task_status(fleet, agent, now)
    warnings = []
    has_failed = check is not None and check.state in {CheckState.FAILED, CheckState.BASE_FAILS}
    if has_failed:
        senders = " and ".join(check.doubts.unlanded_senders) if check else ""
        warnings.append(f"Its last check failed without the work of {senders}" if senders else "Its last check failed")
    elif task and not task.is_sound and (check or task.cause in {Cause.WAIT, Cause.DEAD_END, Cause.REJECTED}):
        warnings.append(f"It {task.cause.value}")
    elif check and check.turn_end.has_question:  # the user has accepted it without an answer
        warnings.append(f"It {Cause.QUESTION.value}")
    if missing_report := describe_missing_report(agent, now):
        warnings.append(missing_report)
    if check and check.doubts.lost_tests:
        warnings.append(f"Tests lost in {', '.join(check.doubts.lost_tests)}")
    if check and check.has_doubtful_tests and not has_failed:
        warnings += ["It passed with changed tests", explain_check(check).removesuffix(".")]
    review = fleet.reviews.get(agent.work_folder)
    if review and review.open_findings:
        warnings.append(f"Its review has {pluralize(review.open_findings, 'open finding')}")
    if open_mail := describe_open_mail(agent):
        warnings.append(f"It has {open_mail}")
    if agent.task:
        warnings += agent.task.weaker_guards
    return warnings
