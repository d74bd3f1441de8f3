"""Keys go only into an empty input box, and Enter only behind the prompt. The terminal and the time are simulated."""

import asyncio

import pytest

from sot_tui.agents.prompts.attachments import ExpandedPrompt
from sot_tui.agents.report import BLOCKED, DONE, IDLE, NO_REPORT, REPORT, WORKING, StatusReport
from sot_tui.agents.terminal_status import TerminalStatus
from sot_tui.engine.prompts import escape_key, keyboard, route, typing_attempt, typing_obstacles
from sot_tui.engine.prompts.route import DeliveryStatus, PromptReadiness
from sot_tui.engine.terminals import typist
from sot_tui.engine.terminals.capsule.capsule_client import CapsuleUnreachable
from sot_tui.engine.terminals.capsule.write_results import WriteRefused, WriteUnanswered, Written
from sot_tui.engine.terminals.row import TerminalRequestRefused
from sot_tui.engine.terminals.terminal_values import TerminalSnapshot
from sot_tui.wake.intake import InputIntake
from sot_tui.wake.terminal import TerminalEmulator
from tests.prompts.prompt_scene import ScriptedRoute, make_prompt
from tests.support.definitions import KnowsBuiltInAgents

pytestmark = [
    pytest.mark.guard,
    pytest.mark.usefixtures("simulation"),
    pytest.mark.shorten(typist, POLL_SECS=0.15),
    pytest.mark.shorten(typing_attempt, STALLED_SECS=3.0, MENU_SECS=1.0, START_SECS=2.0, QUEUE_LIMIT=400),
]

DELIVERED, NOT_NOW, FAILED, UNKNOWN = DeliveryStatus
RULE = "─" * 50
ENTER = "\r"
ESC = "\x1b"
HELLO = "<hello >"
MOVED = WriteRefused("changed")
CLOSED = {"closed": True}
SHOWN = {"intake": InputIntake()}
UNSHOWN = {"intake": InputIntake(is_shown=False)}
AT_SHELL = {"signs": TerminalStatus(at_prompt=True)}
LIMIT = (
    f"{RULE}\r\n What do you want to do?\r\n\r\n ❯ 1. Stop and wait for limit to reset\r\n   2. Upgrade\r\n\r\n"
    " Enter to confirm · Esc to cancel"
)
LONG = "word\n" * 30
PLACEHOLDER = "[Pasted text #1]"


def box(text="", below="", mark="❯\u00a0"):
    return {"screen": f"\x1b[?2004h{RULE}\r\n{mark}{text}\x1b7\r\n{RULE}\r\n{below}\x1b8"}


def gemini(text="", menu=""):
    return box(text, f"  {menu}", " > ")


def reports(state):
    return {"signs": TerminalStatus(StatusReport(state, source=REPORT))}


class Terminal(KnowsBuiltInAgents):
    """Stands in for the manager of the terminals, and for the process that hosts one.

    Each write makes the next of the `changes`: a `screen`, fields of the snapshot, and what happens a second `later`.
    """

    def __init__(self, first, *changes, refusals=None):
        self.screens = self.client = self
        self._emulator = TerminalEmulator(50, 8)
        self._state = {"phase": "ready", "inputs": 3, **reports(IDLE)}
        self._changes = list(changes)
        self._refusals = refusals or {}
        self._writes = 0
        self.typed = []
        self.typist = typist.Typist(self, "api")
        self.change(first)

    def change(self, change):
        self._state |= change
        if screen := self._state.pop("screen", ""):
            self._emulator.feed(f"\x1b[2J\x1b[H{screen}".encode(), 0)
        if later := self._state.pop("later", None):
            asyncio.get_running_loop().call_later(1, self.change, later)

    def get_typist(self, _row):
        return self.typist

    async def take_back_text(self, _row):
        pass

    def get_capsule_client(self, _row):
        return self.client

    async def read_screen(self, _row):
        if self._state.get("closed"):
            return TerminalRequestRefused("ended", "it has ended")
        return TerminalSnapshot(self._emulator.snapshot(0), "", 0, False).replace(**self._state)

    async def type_if_screen_unchanged(self, _row, data, _snapshot, **_):
        if not data:
            return Written()
        self._writes += 1
        if self._writes in self._refusals:
            return self._refusals[self._writes]
        self.typed.append(data.decode().replace("\x1b[200~", "<").replace("\x1b[201~", ">"))
        self.change(self._changes.pop(0) if self._changes else {})
        return Written()

    async def paste(self, text, **_):
        match await self.type_if_screen_unchanged("", text.encode(), None):
            case Written():
                return ""
            case WriteRefused(reason):
                return reason
            case WriteUnanswered():
                raise CapsuleUnreachable("it does not answer")

    async def fetch_screen_snapshot(self):
        return await self.read_screen("")

    async def prompt(self, text="hello", agent="claude"):
        return (await keyboard.type_prompt(self, "api", agent, text)).status


@pytest.mark.parametrize(
    "state",
    [
        box("draft"),
        box() | AT_SHELL,
        box() | {"phase": "ending"},
        box() | reports(BLOCKED),
        box() | reports(WORKING),
        box() | {"person_s": 1.0},
        box() | {"lag": 1},
        box() | {"synchronizing": True},
        box() | {"queued": 1},
        box() | UNSHOWN,
        box() | {"intake": InputIntake(is_reading=False)},
        {"screen": box()["screen"] + "\x1b[?2004l"},
        box() | reports("") | {"later": {"screen": LIMIT}},
    ],
)
async def test_nothing_is_typed_unless_the_input_box_is_known_to_be_free(state):
    terminal = Terminal(state)
    assert (await terminal.prompt(), terminal.typed) == (NOT_NOW, [])


@pytest.mark.parametrize(
    ("changes", "refusals", "status", "typed"),
    [
        ([box("hello "), box()], {}, DELIVERED, [HELLO, ENTER]),
        ([box("hello "), box()], {1: MOVED, 3: MOVED}, DELIVERED, [HELLO, ENTER]),
        ([box("hello "), reports(WORKING)], {}, DELIVERED, [HELLO, ENTER]),
        ([box("hello "), {}], {}, UNKNOWN, [HELLO, ENTER]),
        ([box("hello "), box() | {"inputs": 4}], {}, UNKNOWN, [HELLO, ENTER]),
        ([box("hello "), box() | {"inputs": 4, "later": reports(WORKING)}], {}, DELIVERED, [HELLO, ENTER]),
        ([box("hello "), CLOSED], {}, UNKNOWN, [HELLO, ENTER]),
        ([box("hello ")], {1: WriteUnanswered()}, FAILED, []),
        ([box("hello ")], {2: WriteUnanswered()}, UNKNOWN, [HELLO]),
        ([box("draft hello ")], {}, FAILED, [HELLO]),
        ([box("hello ") | {"inputs": 4}], {}, UNKNOWN, [HELLO]),
        ([box("hello ") | AT_SHELL], {}, FAILED, [HELLO]),
    ],
)
async def test_pasted_prompt_is_followed_by_one_enter_and_the_result_is_accurate(changes, refusals, status, typed):
    terminal = Terminal(box(), *changes, refusals=refusals)
    assert (await terminal.prompt(), terminal.typed) == (status, typed)


@pytest.mark.parametrize("write", [1, 2])
async def test_failed_write_says_that_the_terminal_did_not_answer(write):
    terminal = Terminal(box(), box("hello "), refusals={write: WriteUnanswered()})
    assert "did not answer" in (await keyboard.type_prompt(terminal, "api", "claude", "hello")).reason


async def test_enter_is_not_pressed_if_the_prompt_shows_only_for_a_moment(monkeypatch):
    monkeypatch.setattr(typing_attempt, "SETTLE_SECS", 1.5)
    terminal = Terminal(box(), box("hello ") | {"later": {"screen": LIMIT}})
    assert (await terminal.prompt(), terminal.typed) == (FAILED, [HELLO])


@pytest.mark.parametrize(("text", "agent"), [("!rm -r .", "pi"), ("hello", "mine")])
async def test_prompt_fails_if_it_would_run_in_a_shell_or_the_input_box_is_unknown(text, agent):
    terminal = Terminal(box(mark=""))
    assert await keyboard.explain_why_prompt_must_wait(terminal, "api", agent) == ""
    assert (await terminal.prompt(text, agent), terminal.typed) == (FAILED, [])


async def test_prompt_waits_if_the_terminal_is_gone():
    terminal = Terminal(box())
    terminal.client = None
    assert await terminal.prompt() is NOT_NOW
    terminal.change(CLOSED)
    assert await keyboard.explain_why_prompt_must_wait(terminal, "api", "claude") == typing_obstacles.NOT_RUNNING


async def test_prompt_after_a_command_waits_as_it_does_after_a_start():
    terminal = Terminal(box() | reports(""), box("/clear "), box() | {"later": {"screen": LIMIT}})
    assert (await terminal.prompt("/clear"), await terminal.prompt()) == (DELIVERED, NOT_NOW)
    assert terminal.typed == ["</clear >", ENTER]


@pytest.mark.parametrize(
    ("refusals", "status"), [({}, DELIVERED), ({1: WriteRefused("not read")}, FAILED), ({1: WriteUnanswered()}, FAILED)]
)
async def test_long_prompt_is_not_submitted_unless_it_was_read_in_full(refusals, status):
    terminal = Terminal(box(mark=""), box("[paste #1]", mark=""), box(mark=""), refusals=refusals)
    result = await keyboard.type_prompt(terminal, "api", "pi", "x" * 500)
    assert (result.status, terminal.typed) == (status, ["x" * 500 + " ", ENTER] * (status is DELIVERED))
    assert "pasted but not sent" not in result.reason


async def test_long_prompt_arrives_whole_over_several_writes():
    terminal = Terminal(box(), box("word"), {}, box(PLACEHOLDER), box())
    assert await terminal.prompt(LONG) is DELIVERED
    assert "".join(terminal.typed).replace("<", "").replace(">", "") == LONG.rstrip().replace("\n", "\r") + " \r"


async def test_text_after_an_image_is_not_pasted_until_the_agent_has_read_the_image():
    terminal = Terminal(box())
    await terminal.prompt(ExpandedPrompt(("", " what is it?"), ("/my shot.png",)))
    assert terminal.typed == ["<'/my shot.png'>"]


@pytest.mark.parametrize(
    ("changes", "status", "enters"),
    [
        ([gemini("/chat", "chat"), gemini()], DELIVERED, 1),
        ([gemini("/chat", "clear")], FAILED, 0),
        ([gemini("/chat", "chat"), gemini("/chat "), gemini()], DELIVERED, 2),
        ([gemini("/chat", "chat"), gemini("/chat ", "delete")], FAILED, 1),
    ],
    ids=["offered", "another is offered", "only completed", "needs an argument"],
)
async def test_enter_picks_no_other_entry_if_a_command_opens_a_menu(changes, status, enters):
    terminal = Terminal(gemini(), *changes)
    result = await keyboard.type_prompt(terminal, "api", "gemini", "/chat")
    assert (result.status, terminal.typed.count(ENTER)) == (status, enters)
    assert status is DELIVERED or "offers clear" in result.reason or "needs an argument" in result.reason


@pytest.mark.parametrize("enters", [0, 1])
@pytest.mark.parametrize("is_menu", [True, False])
async def test_enter_is_not_pressed_if_the_commands_menu_or_text_changes_just_before(enters, is_menu):
    async def change_instead(row, data, snapshot, **_):
        if data == b"\r" and terminal.typed.count(ENTER) == enters:
            terminal.type_if_screen_unchanged = write
            terminal.change(gemini("/chat", "clear") if is_menu else gemini("/other", "" if enters else "chat"))
            return MOVED
        return await write(row, data, snapshot)

    terminal = Terminal(gemini(), gemini("/chat", "chat"), gemini("/chat "))
    write = terminal.type_if_screen_unchanged
    terminal.type_if_screen_unchanged = change_instead
    assert (await terminal.prompt("/chat", "gemini"), terminal.typed.count(ENTER)) == (FAILED, enters)


@pytest.mark.parametrize(("attach", "typed"), [(False, "> \\@~/key"), (True, "> @~/key")])
async def test_quoted_path_written_by_somebody_else_is_not_typed_as_a_mention(attach, typed):
    terminal = Terminal(box(), CLOSED)
    await keyboard.TypingRoute(terminal, "api", "claude", NO_REPORT).deliver(make_prompt("> @~/key", attach=attach))
    assert terminal.typed == [f"<{typed} >"]


async def test_readiness_follows_the_reports_of_the_agent_and_its_plugin():
    terminal = Terminal(box())
    plugin = ScriptedRoute()
    plugin.report(stop=route.ERROR)
    assert (await keyboard.TypingRoute(terminal, "api", "claude", StatusReport(WORKING)).check_readiness()).busy
    typing = keyboard.TypingRoute(terminal, "api", "claude", NO_REPORT, plugin)
    assert await typing.check_readiness() == PromptReadiness(stop=route.ERROR)


@pytest.mark.parametrize(
    ("state", "prompt", "agent", "status"),
    [
        (box("hello "), make_prompt("hello"), "claude", DELIVERED),
        (box(), make_prompt("hello"), "claude", NOT_NOW),
        (box("other "), make_prompt("hello"), "claude", None),
        (box() | {"lag": 1}, make_prompt("hello"), "claude", None),
        (box() | {"queued": 1}, make_prompt("hello"), "claude", None),
        (box() | {"person_s": 5.0}, make_prompt("hello"), "claude", None),
        (box(), make_prompt("/compact"), "claude", None),
        (box("hello "), make_prompt("hello"), "mine", None),
        (CLOSED, make_prompt("hello"), "claude", None),
        (box("hello ") | reports(WORKING), make_prompt("hello"), "claude", None),
        (box("hello "), make_prompt("hello", attach=True), "claude", None),
        (box(PLACEHOLDER), make_prompt(LONG), "claude", None),
        (box("[paste #1]", mark=""), make_prompt("x" * 500), "pi", None),
        (gemini("/chat"), make_prompt("\x01/chat"), "gemini", None),
    ],
)
async def test_paste_left_by_a_killed_engine_is_sent_only_if_whole_and_alone(state, prompt, agent, status):
    terminal = Terminal(state, box())
    result = await keyboard.finish_typing(terminal, "api", agent, prompt, age=10)
    assert (result and result.status, terminal.typed) == (status, [ENTER] * (status is DELIVERED))


async def test_paste_that_stays_in_the_input_box_after_enter_does_not_count_as_sent():
    assert await keyboard.finish_typing(Terminal(box("hello ")), "api", "claude", make_prompt("hello"), age=10) is None


@pytest.mark.parametrize(
    ("state", "typed"),
    [
        ({"screen": LIMIT}, [ESC]),
        ({"screen": LIMIT, "person_s": 1.0}, []),
        ({"screen": LIMIT.replace("Stop and wait for limit to reset", "Yes")}, []),
        (box(), []),
    ],
)
async def test_esc_for_a_limit_dialog_is_pressed_once_and_only_there(state, typed):
    terminal = Terminal(state)
    await escape_key.close_usage_limit_dialog(terminal, "api")
    assert terminal.typed == typed


@pytest.mark.parametrize(("below", "count"), [("", 1), ("esc again to interrupt", 2)])
async def test_esc_that_stops_a_turn_is_repeated_only_if_the_agent_asks(below, count):
    terminal = Terminal(box(), box(below=below), refusals={1: MOVED})
    assert (await escape_key.press_escape(terminal, "api"), terminal.typed) == (True, [ESC] * count)


async def test_stopping_engine_begins_to_type_nothing():
    stopping = asyncio.Event()
    stopping.set()
    terminal = Terminal(box())
    result = await keyboard.type_prompt(terminal, "api", "claude", "hello", stopping)
    assert result.status is NOT_NOW
    assert terminal.typed == []


async def test_prompt_waits_for_the_typists_turn_and_an_interrupt_does_not():
    async def type_input(_row, data, **_):
        terminal.typed.append(data.decode())

    terminal = Terminal(box(), box("hello "), box())
    terminal.type_input = type_input
    async with terminal.typist.turn:
        typing = asyncio.create_task(terminal.prompt())
        await asyncio.sleep(30)
        assert await escape_key.press_escape(terminal, "api")
    assert (await typing, terminal.typed) == (DELIVERED, [ESC, HELLO, ENTER])


async def test_prompt_is_sent_once_a_late_agent_has_drawn_it():
    terminal = Terminal(box(), UNSHOWN, box())
    asyncio.get_running_loop().call_later(40, terminal.change, box("hello ") | SHOWN)
    assert (await terminal.prompt(), terminal.typed) == (DELIVERED, [HELLO, ENTER])


@pytest.mark.parametrize(("inputs", "status", "enters"), [(3, DELIVERED, 1), (4, NOT_NOW, 0)])
async def test_leftover_prompt_gets_only_enter_unless_the_user_has_typed_since(inputs, status, enters):
    terminal = Terminal(box(), {}, box())
    assert await terminal.prompt() is FAILED
    terminal.change(box("hello ") | {"inputs": inputs})
    obstacle = await keyboard.explain_why_prompt_must_wait(terminal, "api", "claude", make_prompt("hello"))
    assert bool(obstacle) is (status is NOT_NOW)
    assert await terminal.prompt("another") is NOT_NOW
    assert (await terminal.prompt(), terminal.typed) == (status, [HELLO] + [ENTER] * enters)


@pytest.mark.parametrize(("inputs", "status", "enters"), [(3, DELIVERED, 2), (4, UNKNOWN, 1)])
async def test_enter_that_became_a_line_break_is_repeated_unless_the_user_has_typed(inputs, status, enters):
    terminal = Terminal(gemini(), gemini("hello "), gemini("hello \r\n   ") | {"inputs": inputs}, gemini())
    assert (await terminal.prompt(agent="gemini"), terminal.typed.count(ENTER)) == (status, enters)


ERASED = {"screen": "Tips for getting started\r\n"}
"""What Gemini CLI shows for a moment when it prints something above its input box."""


@pytest.mark.shorten(typing_attempt, STALLED_SECS=10.0)
@pytest.mark.parametrize("state", [IDLE, DONE, ""])
@pytest.mark.parametrize(
    ("redrawn", "status", "enters"),
    [(gemini("hello \r\n   "), DELIVERED, 2), (gemini("hello "), UNKNOWN, 1), (gemini(), DELIVERED, 1)],
    ids=["Enter became a line break", "Enter was ignored", "sent"],
)
async def test_input_box_that_is_erased_for_a_moment_does_not_prove_a_prompt_sent(state, redrawn, status, enters):
    terminal = Terminal(gemini() | reports(state), gemini("hello "), ERASED | {"later": redrawn}, gemini())
    assert (await terminal.prompt(agent="gemini"), terminal.typed.count(ENTER)) == (status, enters)


@pytest.mark.parametrize(
    ("text", "after_enter", "secs"),
    [
        ("hello", ERASED, typing_attempt.REDRAW_SECS),
        ("hello", ERASED | {"later": reports(WORKING)}, 1),
        ("hello", ERASED | AT_SHELL, 0),
        ("hello", {"screen": LIMIT}, 0),
        ("/config", ERASED, 0),
    ],
)
async def test_input_box_that_stays_away_is_awaited_only_while_nothing_explains_it(text, after_enter, secs):
    now = asyncio.get_running_loop().time
    terminal = Terminal(box(), box(f"{text} "), after_enter)
    began = now()
    assert await terminal.prompt(text) is DELIVERED
    assert secs <= now() - began < secs + 1.5
