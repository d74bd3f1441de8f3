"""The review with which the recording opens. It is the demo's, beside a few agents that do not need the user."""

from collections.abc import Sequence

from sot_tui.client import replying
from sot_tui.comm import questions
from sot_tui.fleet.agent_keys import make_terminal_agent_id
from tools import demo_review
from tools.pictures import terminals
from tools.pictures.day_data import AGENT_TURNS, HOST, USER_ADDRESS, SampleData, SampleMessage, SampleTurn
from tools.pictures.driver import DashboardDriver
from tools.pictures.svg import Frame

AUTHOR = f"{demo_review.PROJECT}-wt-{demo_review.WORKTREE}"
REVIEWER = demo_review.PROJECT
_AUTHORS_ADDRESS = f"{AUTHOR}-{HOST}"
_REVIEWERS_ADDRESS = f"{REVIEWER}-{HOST}"
_OTHER_TURNS = {name: AGENT_TURNS[name] for name in ("api", "billing", "mobile", "parser")}
_FIRST = questions.AgentToAgentQuestion("3fa9c210", _AUTHORS_ADDRESS, _REVIEWERS_ADDRESS, demo_review.REQUEST, ())
_SECOND = _FIRST.replace(id="7b02e4d1", text=demo_review.SECOND_REQUEST)


def _ask(sample_data: SampleData, question: questions.AgentToAgentQuestion, age: float) -> None:
    sample_data.deliver_message(SampleMessage(question.asker, question.to, question.body, age))
    sample_data.mark_as_read(question.to)


def _answer(sample_data: SampleData, question: questions.AgentToAgentQuestion, text: str, age: float) -> None:
    body = questions.QuestionReply(questions.ANSWER, text).format_body(question)
    sample_data.deliver_message(SampleMessage(question.to, question.asker, body, age))
    sample_data.mark_as_read(question.asker)
    replying.close_without_reply(sample_data.home, question)


def _show_pair(
    sample_data: SampleData, author: SampleTurn, reviewer: SampleTurn, authors_output: Sequence[str]
) -> None:
    sample_data.show_agents({**_OTHER_TURNS, AUTHOR: author, REVIEWER: reviewer})
    viewers = sample_data.scene.viewers
    viewers[AUTHOR] = terminals.SimulatedTerminal(authors_output)
    viewers[REVIEWER] = terminals.SimulatedCodexTerminal(terminals.REVIEWING_OUTPUT)


def prepare_request(sample_data: SampleData) -> None:
    sample_data.mark_as_read(USER_ADDRESS)
    _ask(sample_data, _FIRST, 9)
    author = SampleTurn("~", demo_review.TITLE, demo_review.WAITING, age=7)
    reviewer = SampleTurn("*", "", demo_review.DIFF_COMMAND, agent="codex", age=8)
    _show_pair(sample_data, author, reviewer, terminals.ASKING_OUTPUT)


def prepare_finding(sample_data: SampleData) -> None:
    sample_data.mark_as_read(USER_ADDRESS)
    _ask(sample_data, _FIRST, 40)
    _answer(sample_data, _FIRST, demo_review.FINDING, 6)
    author = SampleTurn("e", demo_review.TITLE, demo_review.FILE, age=5)
    reviewer = SampleTurn("o", "", demo_review.REVIEWED, agent="codex", age=3)
    _show_pair(sample_data, author, reviewer, terminals.ASKING_OUTPUT)


def prepare_result(sample_data: SampleData) -> None:
    sample_data.mark_as_read(USER_ADDRESS)
    _ask(sample_data, _FIRST, 75)
    _answer(sample_data, _FIRST, demo_review.FINDING, 41)
    _ask(sample_data, _SECOND, 25)
    _answer(sample_data, _SECOND, demo_review.APPROVAL, 9)
    author = SampleTurn("+", demo_review.TITLE, demo_review.RESULT, age=2)
    reviewer = SampleTurn("o", "", demo_review.REVIEWED_AGAIN, agent="codex", age=7)
    _show_pair(sample_data, author, reviewer, terminals.FINISHED_OUTPUT)


async def _select(driver: DashboardDriver, name: str, *texts: str) -> None:
    await driver.select_agent(make_terminal_agent_id(name))
    await driver.wait_for_text(*texts)


async def show_request(driver: DashboardDriver) -> None:
    await _select(driver, AUTHOR, "sot-tui ask", "To Codex")


async def show_finding(driver: DashboardDriver) -> None:
    await _select(driver, REVIEWER, "sot-tui answer", "To Claude")


async def record_result(driver: DashboardDriver) -> list[Frame]:
    """See that Claude Code has finished, and read its thread with Codex."""
    await _select(driver, AUTHOR, demo_review.RESULT, "From Codex")
    frames = [driver.capture("Only the result needs you. You have approved none of their messages.", 4)]

    await driver.pilot.press("m")
    await driver.wait_for_text("threads", demo_review.FINDING, demo_review.APPROVAL, "from You to")
    frames.append(driver.capture("Press m to read what they said, and r to step in.", 5))
    return frames
