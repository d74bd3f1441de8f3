"""Each request takes one valid answer, which goes to that request only, and the result is reported truthfully."""

import asyncio
from functools import partial
from types import SimpleNamespace
from unittest.mock import AsyncMock, Mock

import pytest

from sot_tui.agents.adapters.interface import ProposedPlan
from sot_tui.agents.adapters.server import ServerRequest
from sot_tui.agents.channels import request_form
from sot_tui.agents.channels.effects import ALLOW_ONCE
from sot_tui.agents.channels.request_form import ReplyToAgentRequest
from sot_tui.agents.report import StatusReport
from sot_tui.base.errors import RefusedError
from sot_tui.command_types.answers import KeyboardOnlyDialogs
from sot_tui.engine.answers import identical, pending, screen_dialogs
from sot_tui.engine.answers.open_requests import OpenRequests
from sot_tui.engine.answers.plan_requests import PlanApprovalTracker
from sot_tui.engine.answers.server_requests import ServerRequestTracker, SubagentDialogCloser
from sot_tui.engine.client import AllowRequests, AnswerAgentRequest, CommandOutcome
from sot_tui.engine.commands import CommandContext
from sot_tui.engine.planned.judge import POLL_SECS
from sot_tui.engine.planned.places import Places
from sot_tui.engine.terminals.services import TerminalServices
from sot_tui.fleet.roster import get_roster
from sot_tui.fleet.values.mail import InboxSummary
from sot_tui.fleet.values.requests import PendingAgentRequest
from sot_tui.fleet.values.terminals import RowSnapshot
from sot_tui.wake.choices import OptionSelectionMethod, ParsedDialog
from tests.answers.request_scene import SESSION, core, returning, show_session, show_terminals
from tests.support.screens.fleets import NOW
from tests.support.screens.scenes import Scene
from tests.support.simulated_engine import run_inline

__all__ = ["core"]


FORM = request_form.build_permission_form(
    "Bash", {"command": "make"}, {"Yes": {"allow": True}, "No": {}}, lambda reason: ReplyToAgentRequest({}, reason)
)
DIALOG = ParsedDialog(("Run make?", "1. Yes", "2. No"), ("Yes", "No"), OptionSelectionMethod.NUMBER, numbered=True)
MENU = DIALOG.replace(labels=("Yes, implement this plan", "No, stay in Plan mode"), kind="plan")
PLAN = ProposedPlan("s1", "api", NOW, "Implement this plan?", "# Plan")
MAKE = PendingAgentRequest(
    "make", "s1", "hook", NOW, "permission", "Run?", ("make",), ("Yes", "No"), effects=("allow", "deny"), command="make"
)


@pytest.mark.parametrize(("on_screen", "answers"), [("make db", 1), ("git push", 0)])
async def test_allowed_command_is_answered_by_keys_only_if_the_dialog_shows_it(core, monkeypatch, on_screen, answers):
    fleet = Scene({"api": "o"}).fleet
    agent = get_roster(fleet).find_in_terminal("api")
    request = PendingAgentRequest("id", "api", "", NOW, "permission", "Run?", ("make db",), (), command="make db")
    dialog = request.replace(lines=(on_screen,), effects=(ALLOW_ONCE,))
    monkeypatch.setattr(identical, "read_screen_dialogs_as_requests", AsyncMock(return_value={agent.id: dialog}))
    monkeypatch.setattr(identical.AllowedRequests, "_find", lambda *_: (agent, request))
    core.fleet = fleet
    core.provide(TerminalServices, Mock())
    core.provide(identical.Places, Mock()).count_free_places.return_value = 1
    context = AsyncMock()
    await identical.AllowedRequests(core)._allow_in_turn(context, "id")
    assert context.run_command.await_count == answers


class Terminals:
    """Shows the same dialog in every terminal, and records the keys."""

    def __init__(self, dialog=DIALOG):
        self.dialog = dialog
        self.typed = []
        self.outcome = CommandOutcome(succeeded=True)

    async def read_parsed_dialog(self, *_, **__):
        return self.dialog

    async def answer_dialog(self, _rows, command):
        self.typed.append((command.row, command.key))
        return self.outcome


def add_request(core, request_id="a", form=FORM, send=None):
    """List a request, and return the list of the replies that it gets."""
    replies = []

    async def record(reply):
        replies.append(reply)
        return await send() if send else ""

    core.get(pending.PendingRequests).add(pending.PendingRequest(request_id, "s1", "", "hook", NOW, form, record))
    return replies


async def answer(core, request_id, numbers=(1,), text=""):
    return await core.get(pending.PendingRequests).answer(AnswerAgentRequest(request_id, numbers, text))


@pytest.mark.guard
@pytest.mark.parametrize(
    ("form", "numbers", "text", "reason"),
    [
        (FORM, (1,), "but not that", "either a number or"),
        (FORM, (0, 1), "", "cannot be combined"),
        (FORM, (1, 2), "", "only one answer"),
        (FORM, (3,), "", "has no answer 3"),
        (FORM, (-1,), "", "has no answer -1"),
        (FORM, (), "x" * (pending.MAX_ANSWER_CHARS + 1), "has up to"),
        (FORM.replace(words=""), (), "no", "no words"),
        (FORM.replace(lines=("x" * request_form.MAX_CHARS,)), (1,), "", "answer it in its terminal"),
        (FORM.replace(refusal=None), (0,), "", "answer it in its terminal"),
    ],
    ids=["both", "0 and 1", "two", "too high", "negative", "too long", "words", "not shown whole", "no refusal"],
)
async def test_answer_that_does_not_fit_the_request_is_not_sent(core, form, numbers, text, reason):
    replies = add_request(core, form=form)
    with pytest.raises(RefusedError, match=reason):
        await answer(core, "a", numbers, text)
    assert not replies


@pytest.mark.guard
async def test_answer_given_twice_at_once_reaches_its_own_request_once(core):
    other = add_request(core, "other")
    replies = add_request(core, send=asyncio.Event().wait)
    await core.start(answer(core, "a"))
    assert pending.ALREADY_ANSWERED in (await core.start(answer(core, "a"))).result().message
    assert (other, len(replies)) == ([], 1)


@pytest.mark.guard
async def test_invisible_characters_in_a_request_are_shown(core):
    add_request(core, form=FORM.replace(lines=("r\u200bm",), options=("Y\u202ees",)))
    assert (core.fleet.requests["a"].lines, core.fleet.requests["a"].options) == (("r<U+200B>m",), ("Y<U+202E>es",))


@pytest.mark.guard
async def test_answer_to_a_mailed_question_that_copies_a_request_id_approves_nothing(core):
    replies = add_request(core)
    core.update_fleet(mail={"operator-box": InboxSummary(questions=(MAKE.replace(id="a"),))})
    with pytest.raises(RefusedError, match="same id"):
        await answer(core, "a")
    assert not replies
    assert (await answer(core, *core.fleet.requests)).succeeded


@pytest.mark.guard
async def test_answer_to_a_screen_dialog_sends_a_key_only_to_the_terminal_with_that_id():
    terminals = Terminals()
    fleet = Scene({"api": "? make", "web": "? make", "docs": "o"}).fleet
    listed = await screen_dialogs.read_screen_dialogs_as_requests(terminals, None, fleet, NOW)
    ids = {request.session: request.id for request in listed.values()}
    assert ids.keys() == {"api", "web"}
    answer_by_keys = partial(screen_dialogs.answer_dialog_by_typing_keys, terminals, None, fleet, NOW)
    assert not (await answer_by_keys(AnswerAgentRequest("stale", (1,)))).succeeded
    assert (await answer_by_keys(AnswerAgentRequest(ids["web"], (2,)))).succeeded
    assert terminals.typed == [("web", "2")]
    assert not await screen_dialogs.read_screen_dialogs_as_requests(Terminals("it is cut off"), None, fleet, NOW)


@pytest.mark.guard
async def test_screen_dialog_that_its_hook_has_reported_is_not_listed_twice(core):
    show_terminals(core, Scene({"api": "? make"}))
    core.update_fleet(sessions={"row:api": SESSION.replace(row="api")}, requests={"make": MAKE})
    assert not await screen_dialogs.read_screen_dialogs_as_requests(Terminals(), None, core.fleet, NOW)
    requests = OpenRequests(core, returning(KeyboardOnlyDialogs()))
    await requests.refresh(0)
    assert [need.request for need in requests.list_all()] == [MAKE]


@pytest.mark.guard
async def test_lasting_dialog_is_read_once_and_again_after_an_answer(core):
    show_terminals(core, Scene({"api": "? make", "docs": "o"}))
    commands = []

    async def run_command(command):
        commands.append(command)
        return KeyboardOnlyDialogs()

    requests = OpenRequests(core, run_command)
    await requests.refresh(5)
    assert (commands, requests.is_incomplete) == ([], True)
    await core.advance(5)
    await requests.refresh(5)
    await requests.refresh(5)
    (need,) = requests.list_all()
    assert (len(commands), requests.is_incomplete) == (1, False)
    await requests.answer(need, 1)
    await requests.refresh(0)
    assert len(commands) == 3


async def show_plan(core, terminals, screen="plan"):
    core.update_fleet(
        rows={
            "api": RowSnapshot("api", "api", "api", "/src", "codex", "ready", screen_report=StatusReport(kind=screen))
        }
    )
    tracker = PlanApprovalTracker(core.get(pending.PendingRequests), terminals, lambda: terminals)
    await tracker.sync_with_proposed_plans([PLAN], core.fleet)
    return tracker


@pytest.mark.guard
@pytest.mark.parametrize(
    ("screen", "menu"), [("", MENU), ("plan", DIALOG), ("plan", MENU.replace(is_truncated=True)), ("plan", "gone")]
)
async def test_plan_is_not_listed_unless_its_whole_menu_is_on_screen(core, screen, menu):
    await show_plan(core, Terminals(menu), screen)
    assert not core.fleet.requests


@pytest.mark.guard
@pytest.mark.parametrize("menu", [MENU, MENU.replace(labels=MENU.labels[::-1]), "gone"])
async def test_answer_to_a_plan_is_typed_only_into_the_same_menu(core, menu):
    terminals = Terminals(MENU)
    await show_plan(core, terminals)
    terminals.dialog = menu
    assert (await answer(core, *core.fleet.requests)).succeeded == (menu == MENU)
    assert terminals.typed == [("api", "1")] * (menu == MENU)


@pytest.mark.guard
async def test_plan_stays_open_until_it_is_settled_if_typing_fails(core):
    terminals = Terminals(MENU)
    tracker = await show_plan(core, terminals)
    await tracker.sync_with_proposed_plans([PLAN], core.fleet)
    (request_id,) = core.fleet.requests
    terminals.outcome = CommandOutcome.failure("it did not react")
    with pytest.raises(RefusedError, match="did not react"):
        await answer(core, request_id)
    assert request_id in core.fleet.requests
    await tracker.sync_with_proposed_plans([], core.fleet)
    assert pending.TOO_LATE in (await answer(core, request_id)).message


@pytest.mark.guard
@pytest.mark.parametrize(("result", "reason"), [(False, pending.TOO_LATE), (OSError(), pending.NOT_CONFIRMED)])
async def test_answer_that_the_server_does_not_accept_is_reported(core, result, reason):
    def answer_request(*_):
        if result:
            raise result

    tracker = ServerRequestTracker(core.get(pending.PendingRequests), run_inline, None)
    request = ServerRequest(1, "thread", "turn", "item", NOW, FORM, "s1", "")
    tracker.sync_with_open_requests([(SimpleNamespace(answer_request=answer_request), request)])
    outcome = await answer(core, *core.fleet.requests)
    assert not outcome.succeeded
    assert reason in outcome.message


@pytest.mark.guard
@pytest.mark.parametrize(
    ("thread", "labels", "count", "key"),
    [
        ("Ada", ("Yes", "No"), 1, "2"),
        ("Bob", ("Yes", "No"), 1, None),
        ("Ada", ("No", "Yes"), 1, None),
        ("Ada", ("Yes", "No"), 2, None),
    ],
)
async def test_leftover_dialog_is_closed_only_with_no_and_only_if_it_is_the_same_one(core, thread, labels, count, key):
    requests = {str(number): MAKE.replace(id=str(number), asker="Ada") for number in range(count)}
    show_session(core, SESSION.replace(row="api"), requests=requests)
    terminals = Terminals(DIALOG.replace(lines=("Run?", f"Thread: {thread} [worker]"), labels=labels))
    keypress = await SubagentDialogCloser(core, terminals, lambda: terminals).find_keypress_to_close_dialog("s1", "Ada")
    assert (keypress and keypress.key) == key


class Allowing:
    """The service that allows requests in turn, with a given number of free places."""

    def __init__(self, core, places=1):
        self.core = core
        self.places = places
        self.answered = []
        core.provide(Places, self)

    def count_free_places(self):
        return self.places

    async def run_command(self, command):
        self.answered.append((command.id, command.numbers))

    async def allow(self, *ids):
        service = identical.AllowedRequests(self.core)
        service.add(self, list(ids))
        self.task = await self.core.start(service.run(lambda: None))


@pytest.mark.guard
@pytest.mark.parametrize(
    ("request_now", "answers"),
    [
        (MAKE.replace(effects=("lasting", "allow")), [("make", (2,))]),
        (MAKE.replace(id="push", command="git push"), []),
        (MAKE.replace(effects=("lasting", "deny")), []),
    ],
    ids=["the same", "another", "no plain yes"],
)
async def test_only_the_allowed_request_is_approved_once_when_a_slot_is_free(core, request_now, answers):
    allowing = Allowing(core, places=0)
    show_session(core, requests={"make": MAKE})
    await allowing.allow("make")
    assert not allowing.answered
    core.update_fleet(requests={request_now.id: request_now})
    allowing.places = 1
    await core.advance(POLL_SECS)
    assert allowing.answered == answers
    assert core.fleet.allowed_request_ids == ("make",) * len(answers), "its place is taken until the agent has reacted"
    assert not allowing.task.done()


@pytest.mark.guard
@pytest.mark.parametrize("dialogs", [{"session:claude:s1": MAKE}, {}])
async def test_no_key_is_typed_if_an_allowed_request_is_settled_while_its_screen_is_read(core, monkeypatch, dialogs):
    async def read_screens(*_):
        core.update_fleet(requests={})
        return dialogs

    monkeypatch.setattr(identical, "read_screen_dialogs_as_requests", read_screens)
    core.provide(TerminalServices, SimpleNamespace(dialogs=None, require_rows=lambda: None))
    show_session(core, requests={"make": MAKE.replace(channel="")})
    allowing = Allowing(core)
    await allowing.allow("make")
    assert (allowing.answered, core.fleet.requests, allowing.task.done()) == ([], {}, False)


@pytest.mark.guard
async def test_allowing_requests_that_are_already_settled_fails(core):
    outcome = await CommandContext(core).run_command(AllowRequests(("make",)))
    assert (outcome.succeeded, core.fleet.allowed_request_ids) == (False, ())


@pytest.mark.guard
async def test_repeated_answer_does_not_answer_the_next_question_of_a_series(core, monkeypatch):
    monkeypatch.setattr(pending, "MAX_RETIRED_IDS", 1)
    form = request_form.build_question_form([{"options": [{"label": "Red"}]}] * 3, ReplyToAgentRequest)
    replies = add_request(core, form=form)
    assert (await answer(core, "a")).succeeded
    assert pending.ALREADY_ANSWERED in (await answer(core, "a")).message
    assert (await answer(core, *core.fleet.requests)).succeeded
    assert (replies, await answer(core, "a")) == ([], None)


@pytest.mark.guard
async def test_subagent_dialog_is_closed_after_an_answer_through_the_server(core):
    show_session(core, SESSION.replace(row="api"))
    terminals = Terminals(DIALOG.replace(lines=("Run?", "Thread: Ada")))
    closer = SubagentDialogCloser(core, terminals, lambda: terminals)
    tracker = ServerRequestTracker(core.get(pending.PendingRequests), returning(True), closer)
    request = ServerRequest(1, "thread", "turn", "item", NOW, FORM, "s1", "Ada")
    tracker.sync_with_open_requests([(SimpleNamespace(answer_request=None), request)])
    assert (await answer(core, *core.fleet.requests)).succeeded
    assert terminals.typed == [("api", "2")]


@pytest.mark.parametrize(
    ("kind", "shown"), [(request_form.QUESTION, "می\u200cرود"), (request_form.PERMISSION, "می<U+200C>رود")], ids=ascii
)
async def test_persian_joiner_is_spelled_out_only_in_a_permission_request(core, kind, shown):
    add_request(core, form=FORM.replace(kind=kind, lines=("می\u200cرود",)))
    assert core.fleet.requests["a"].lines == (shown,)
