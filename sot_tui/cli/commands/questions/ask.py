"""`sot-tui ask`: send a question that stays open until it is answered."""

import os

from sot_tui.agents import catalog
from sot_tui.base import options
from sot_tui.base.errors import ExitCode, RefusedError
from sot_tui.cli.commands.questions import wait
from sot_tui.cli.commands.send import parse_recipient
from sot_tui.cli.shared import addressing, lost_folder
from sot_tui.cli.shared.caller import identify_caller
from sot_tui.cli.shared.console import print_json, print_result, print_stderr, report_failure
from sot_tui.client import routes
from sot_tui.comm import names, questions, registry
from sot_tui.comm.home import CommHome, get_current_comm_home
from sot_tui.fleet import notice_policy
from sot_tui.fleet.reading.current import read_fleet
from sot_tui.fleet.roster import get_roster
from sot_tui.identity import handle_spelling, session_identity

USAGE = """\
Examples:
  sot-tui ask @Docs-mac 'which branch?' --choice main --choice v2    ask an agent, and print the question's ID
  sot-tui ask @operator 'ship it?' --choice yes --choice no          ask the user at this machine
  sot-tui ask @Docs-mac 'which port?' --wait --timeout 300           wait for the answer, and print it

Usage: sot-tui ask @ADDRESS QUESTION... [--choice TEXT] [--wait] [--timeout SECS] [--json]

Give --choice up to nine times. An agent can end its turn and still get the answer: the user's is a prompt, any other a
message. With --wait, the output and exit codes are those of sot-tui wait.
"""
_WILL_WAKE = "note: the answer wakes you, so you can end your turn"


def main(argv: list[str]) -> int:
    """Run `sot-tui ask`, which sends a question to an agent or the user.

    Exit codes: 0, 1 (not sent), 2 (usage). With `--wait`, the exit codes are those of `sot-tui wait`.
    """
    args = options.parse_args(argv, USAGE)
    target = parse_recipient(args.positionals)
    text = " ".join(args.positionals[1:]).strip()
    choices = tuple(" ".join(value.split()) for name, value in args.options if name == "--choice")
    error = _validate_question(args, target, text, choices)
    if error:
        raise options.CommandLineError(error)
    home = get_current_comm_home()
    seconds = wait.parse_timeout(args)
    caller = identify_caller(home)
    refusal = session_identity.explain_why_cannot_send(caller)
    if refusal or isinstance(caller.registry_snapshot, registry.RegistryReadFailed):
        return report_failure(f"FAILED -> {target}: {refusal}")
    try:
        address = addressing.resolve_address(home, caller.registry_snapshot, target)
    except RefusedError as refused:
        return report_failure(f"FAILED -> {target}: {refused.message}")
    to = handle_spelling.resolve_handle_spelling(home, caller.registry_snapshot, address)
    lost_folder.note_address(caller.registry_snapshot, to)
    if not names.is_file_safe_handle(to):
        raise RefusedError(names.format_invalid_handle_error(to))
    if to == caller.name:
        return report_failure(f"FAILED -> @{to}: a session cannot ask itself")
    question = questions.AgentToAgentQuestion(os.urandom(4).hex(), caller.name, to, text, choices)
    registry.update_last_seen(home, caller.name)  # before sending: the answer may come at once, and needs a live handle
    sent = routes.send_message(home, caller.name, caller.project.repo, to, question.body)
    print_stderr(*sent.note.splitlines())
    if isinstance(sent, routes.SendFailure):
        return report_failure(sent.message, advise=True)
    if args.has_option("--wait"):
        print_stderr(f"asked @{to} (question {question.id}); waiting for up to {seconds:g} s")
        return wait.AgentWaiter(home, to, question, caller.name).wait_and_report(
            seconds, as_json=args.has_option("--json")
        )
    if args.has_option("--json"):
        print_json({"id": question.id, "from": caller.name, "to": to, "choices": choices})
    else:
        print_result(question.id)
    if note := _explain_how_answer_comes(home, caller.registry_snapshot, question):
        print_stderr(note)
    return ExitCode.OK


def _explain_how_answer_comes(
    home: CommHome, snapshot: registry.Registry, question: questions.AgentToAgentQuestion
) -> str:
    """Return a note for a caller that is known to be an agent, or else ""."""
    if any(os.environ.get(agent.session_variable) for agent in catalog.PROTOCOL_AGENTS):
        return _WILL_WAKE
    agent = get_roster(read_fleet(home, os.environ, snapshot, is_brief=True)).at_address(question.asker)
    if not agent.kind:
        return ""
    if notice_policy.does_new_mail_start_turn(agent):
        return _WILL_WAKE
    return f"note: the answer will not wake you. To get it, run: sot-tui wait @{question.to} --reply {question.id}"


def _validate_question(args: options.ParsedArgs, target: str, text: str, choices: tuple[str, ...]) -> str:
    """Return the usage error in a question and its choices; "" if there is none."""
    if not (target and text):
        return "give @ADDRESS and a question"
    if len(text) > questions.MAX_TEXT_CHARS:
        return f"a question has up to {questions.MAX_TEXT_CHARS:,} characters; put the rest in a file"
    if len(choices) > questions.MAX_CHOICES or len(set(choices)) < len(choices):
        return f"give up to {questions.MAX_CHOICES} choices, all different"
    if not all(0 < len(choice) <= questions.MAX_CHOICE_CHARS for choice in choices):
        return f"a choice has 1 to {questions.MAX_CHOICE_CHARS} characters"
    return "--timeout needs --wait" if args.has_option("--timeout") and not args.has_option("--wait") else ""
