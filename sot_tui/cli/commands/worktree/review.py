"""`sot-tui review`: have Claude Code or Codex review an agent's changes. An agent can only propose that."""

import os
from contextlib import closing

from sot_tui.agents.reviewers import REVIEWERS, choose_reviewer
from sot_tui.base import options
from sot_tui.base.errors import ExitCode, RefusedError
from sot_tui.base.text import sanitize_line, sanitize_lines
from sot_tui.cli.commands.tasks import proposing
from sot_tui.cli.shared import agent_lookup, fleet_snapshot, lost_folder
from sot_tui.cli.shared.console import print_json, print_result, print_stderr, report_failure
from sot_tui.cli.shared.engine_start import start_service_for_person
from sot_tui.client.local_engine import NO_ENGINE, LocalEngineClient
from sot_tui.comm.home import CommHome, get_current_comm_home
from sot_tui.fleet.planned.proposals import Proposal, check_proposed_text
from sot_tui.fleet.roster import get_roster
from sot_tui.fleet.status import reviews
from sot_tui.git.reviews.comments import format_findings
from sot_tui.git.reviews.objects import ReviewDiffReader
from sot_tui.git.reviews.reviewer_run import NO_CHANGES
from sot_tui.git.reviews.store import ReviewStore
from sot_tui.git.reviews.values import DiffRange, ReviewedVersion
from sot_tui.identity.user_check import explain_why_caller_is_not_user
lazy from sot_tui.command_types.reviews import CancelReview, RequestReview

USAGE = """\
Examples:
  sot-tui review @shop                  have the other agent review the changes, and print its findings
  sot-tui review @shop --by claude      choose the reviewer: claude or codex
  sot-tui review @shop --after-check    review once the check has passed; do not wait
  sot-tui review @shop --cancel         stop the review
  sot-tui review -- 'the rounding'      as an agent: ask the user for a review of your own changes

Usage: sot-tui review @AGENT [--by REVIEWER] [--json | --after-check]
       sot-tui review @AGENT --cancel
       sot-tui review [--by REVIEWER] [-- REQUEST]

The reviewer's provider gets your prompts, the changes and the files that it may read. The reviewer cannot write.
Its findings become draft comments in the dashboard. The exit code is 1 if the review failed, and 0 with any findings.
An agent's request starts nothing until you agree. The agent then gets the findings as a message.
"""
_POLL_SECS = 0.5


def main(argv: list[str]) -> int:
    """Run `sot-tui review`. Exit codes: 0, 1 (refused, failed or cancelled), 2 (usage).

    The engine runs the review. This command waits for its findings, except with `--cancel` or `--after-check`.
    """
    args = options.parse_args(argv, USAGE)
    reviewer = args.values_by_option_name.get("--by", "")
    as_json = args.has_option("--json")
    after_check = args.has_option("--after-check")
    cancels = args.has_option("--cancel")
    home = get_current_comm_home()
    request = argv[argv.index("--") + 1 :] if "--" in argv else []
    names_agent = args.positionals != request
    is_proposal = not names_agent and bool(explain_why_caller_is_not_user(home, os.environ, home.procs.pid()))
    error = _find_usage_error(args, reviewer, is_proposal=is_proposal)
    if error:
        raise options.CommandLineError(error)
    if is_proposal:
        return _propose_review(home, reviewer, " ".join(request).strip())
    code = agent_lookup.run_on_agents_machine(home, ["review", *argv], args.positionals)
    if code is not None:
        return code
    start_service_for_person(home)
    engine = LocalEngineClient(home, os.environ)
    if not engine.endpoint:
        return report_failure(f"sot-tui review: {NO_ENGINE}")
    fleet = fleet_snapshot.read_all_agent_states(home)
    if fleet is None:
        return ExitCode.FAILED
    try:
        agent = agent_lookup.resolve_agent(home, fleet, args.positionals[0])
        folder = agent_lookup.require_local_agent_folder(agent)
        if cancels:
            outcome = engine.run(CancelReview(folder))
        else:
            lost_folder.refuse_agent(agent)
            outcome = engine.run(RequestReview(folder, reviewer, after_check))
        if cancels or after_check:
            print_result(sanitize_line(outcome.message))
        else:
            print_stderr(f"{outcome.message}. Ctrl+C stops waiting, but not the review")
            _print_findings(folder, _wait_for_review(home, engine, folder), as_json=as_json)
    except RefusedError as refused:
        return report_failure(f"sot-tui review: {sanitize_line(refused.message)}")
    return ExitCode.OK


def _find_usage_error(args: options.ParsedArgs, reviewer: str, *, is_proposal: bool) -> str:
    if reviewer and reviewer not in REVIEWERS:
        return f"--by takes {' or '.join(REVIEWERS)}"
    modes = [name for name in ("--json", "--after-check", "--cancel") if args.has_option(name)]
    if is_proposal:
        return f"{modes[0]} is only for the user" if modes else ""
    if len(args.positionals) != 1:
        return "name one agent"
    if len(modes) > 1 or (reviewer and "--cancel" in modes):
        return "these options do not go together"
    return ""


def _propose_review(home: CommHome, wanted: str, request: str) -> int:
    """Ask the user for a review of the calling agent's changes. Nothing is run. Raises SotError."""
    caller = proposing.identify_proposer(home)
    check_proposed_text(request)
    fleet = fleet_snapshot.read_all_agent_states(home)
    if fleet is None:
        return ExitCode.FAILED
    agent = get_roster(fleet).at_address(caller.name)
    if agent.proposed_review and agent.proposed_review.has_review_started:
        raise RefusedError("your last review is still running. End your turn; a message brings the findings")
    folder = agent_lookup.require_local_agent_folder(agent)
    reviewer = choose_reviewer(home.disk, os.environ, wanted, author=agent.kind)
    if not _has_changes(folder):
        raise RefusedError(
            f"{NO_CHANGES} in {folder}. Commits of the base branch, and edits from before you started, do not count"
        )
    proposal = Proposal(
        id=os.urandom(12).hex(),
        address=caller.name,
        row=caller.row,
        root=folder,
        text=request,
        proposed_at=home.clock.now(),
        reviewer=reviewer,
    )
    proposing.submit_proposal(home, proposal)
    print_result(
        f"Asked your user to approve {proposal.review_title}. It starts when they agree. "
        "A message with the findings, or with their No, will wake you. "
        f"Until then, change no file: end your turn now with the line `SITREP-WAITING: for {proposal.review_title}`."
    )
    return ExitCode.OK


def _has_changes(folder: str) -> bool:
    with closing(ReviewDiffReader(os.environ, writes=False)) as reader:
        return bool(reader.build_diff(reader.take_snapshot(folder), DiffRange.SINCE_BASE, ReviewedVersion()).files)


def _wait_for_review(home: CommHome, engine: LocalEngineClient, folder: str) -> reviews.AgentReview:
    while True:
        review = reviews.REVIEW_FILE.load(home.disk, os.environ).get(folder, reviews.NO_REVIEW)
        if review.state == reviews.DONE:
            return review
        if review.state != reviews.RUNNING:
            raise RefusedError(review.describe() if review.error else "the review was cancelled")
        engine.send_request("ping")  # without an engine, the review would never end
        home.clock.sleep(_POLL_SECS)


def _print_findings(folder: str, review: reviews.AgentReview, *, as_json: bool) -> None:
    comments = [comment for comment in ReviewStore(os.environ, folder).load_comments().comments if comment.is_undecided]
    if as_json:
        summary = next((comment.text for comment in comments if not comment.severity), "")
        findings = [comment for comment in comments if comment.severity]
        listed = [
            {"file": item.path or None, "line": item.first or None, "severity": item.severity, "text": item.text}
            for item in findings
        ]
        print_json({"reviewer": review.reviewer, "summary": summary, "findings": listed})
        return
    print_result(sanitize_lines(f"{review.describe()}\n\n{format_findings(comments)}".rstrip()))
