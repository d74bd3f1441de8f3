"""`sot-tui answer`: answer a question sent to this session, or a request listed by `sot-tui needs`.

The engine decides whether this process may answer on the user's behalf.
"""

import os
import re
from typing import Any

from sot_tui.agents.channels.effects import NO_NUMBER
from sot_tui.base import options
from sot_tui.base.errors import ExitCode, RefusedError
from sot_tui.base.text import sanitize_line
from sot_tui.cli.commands.machines import remote_agents
from sot_tui.cli.shared.console import print_result
from sot_tui.cli.shared.engine_start import start_service_for_person
from sot_tui.client import replying
from sot_tui.client.local_engine import NOT_A_PERSON, NOT_RUNNING, EngineRefusal, LocalEngineClient
from sot_tui.comm import questions, registry
from sot_tui.comm.home import get_current_comm_home
from sot_tui.identity import operators, session_identity
lazy from sot_tui.client.machines.daemon_connection import RemoteDaemonConnection
lazy from sot_tui.client.machines.stored import RemoteMachine
lazy from sot_tui.command_types.answers import AnswerAgentRequest

USAGE = """\
Examples:
  sot-tui answer 3fa9c210 1                         choose the first answer
  sot-tui answer 3fa9c210 0                         say no to a permission, or decline a choice
  sot-tui answer 3fa9c210 1,3                       choose several, if the question allows it
  sot-tui answer 3fa9c210 the one from Monday       answer a question in your own words
  sot-tui answer 3fa9c210 --text 'use make test'    send exactly these words; this denies a permission, with a reason
  sot-tui answer 3fa9c210@atlas 1                   answer an agent on the machine atlas

Usage: sot-tui answer ID NUMBER[,NUMBER...]
       sot-tui answer ID WORDS...
       sot-tui answer ID --text WORDS

sot-tui needs lists what waits for you. Only you can answer that: agents, and shells started from the dashboard, cannot.
An agent answers the questions that were sent to it with sot-tui ask; the ID is in the message.
The exit code is 1 if the answer was not used, for example because the ID is unknown or already answered.
"""


def main(argv: list[str], on: RemoteMachine | None = None) -> int:
    """Run `sot-tui answer`: answer a question or an agent's request. Exit codes: 0, 1 (answer not used), 2 (usage).

    An id is first looked up among the questions that were mailed to the calling session. Any other id is taken to be an
    agent's request to the user, and goes to the engine.
    """
    args = options.parse_args(argv, USAGE)
    text = args.values_by_option_name.get("--text", "")
    words = " ".join(args.positionals[1:])
    has_answer = bool((text + words).strip())
    has_two_answers = bool(words and args.values_by_option_name)
    if not args.positionals or not has_answer or has_two_answers:
        raise options.CommandLineError("give an id, and either a number, words or --text")
    home = get_current_comm_home()
    request_id = args.positionals[0].strip().lower()
    request_id, machine = remote_agents.split_name_and_machine(home, request_id, on)
    if machine:
        with remote_agents.open_remote_daemon_session(home, machine) as session:
            return _answer_as_user(session, request_id, words, text)
    caller = session_identity.resolve_identity(home, os.environ, session_identity.get_working_folder())
    is_session = not session_identity.explain_why_cannot_send(caller) and not operators.is_operator_handle(
        home, caller.name
    )
    question = questions.read_questions(home, caller.name).get(request_id) if is_session else None
    if question:
        reply = question.parse_answer(words) if words else questions.QuestionReply(questions.ANSWER, text)
        sent = replying.send_reply_to_mail_question(home, os.environ, caller.project.repo, question, reply)
        print_result(sanitize_line(f"sent {sent.choice} to {sent.recipient}"))
        registry.update_last_seen(home, caller.name)
        return ExitCode.OK
    start_service_for_person(home)
    try:
        return _answer_as_user(LocalEngineClient(home, os.environ), request_id, words, text)
    except EngineRefusal as refused:
        # A session has most likely mistyped the id of a question, so say that first.
        if is_session and refused.code in {NOT_RUNNING, NOT_A_PERSON}:
            no_question = f"@{caller.name} was asked no question with the id {request_id[:40]}"
            raise RefusedError(f"{no_question}; if it is from sot-tui needs: {refused.message}") from refused
        raise


def _answer_as_user(engine: LocalEngineClient | RemoteDaemonConnection, need_id: str, words: str, text: str) -> int:
    by_number = re.fullmatch(r" *(0|[1-9][0-9]{0,3})( *, *[0-9]{1,4})* *", words)
    numbers = [int(word) for word in words.split(",")] if by_number else []
    if numbers == [NO_NUMBER] and any(
        _is_free_text_question(need, need_id) for need in engine.fetch_attention_items()["needs"]
    ):
        # The 0 is a literal answer, as to "How many retries?"
        numbers = []
        text = words
    elif words and not numbers:
        # Free text denies a permission, which is not what `answer ID yes` means.
        if any(
            (need["id"], need["kind"]) == (need_id, "permission") for need in engine.fetch_attention_items()["needs"]
        ):
            raise options.CommandLineError("a permission takes a number, or --text to deny it with a reason")
        text = words
    print_result(sanitize_line(engine.run(AnswerAgentRequest(need_id, tuple(numbers), text)).message))
    return ExitCode.OK


def _is_free_text_question(need: dict[str, Any], need_id: str) -> bool:
    return (need["id"], need["kind"], need["answers"]) == (need_id, "question", []) and bool(need["words"])
