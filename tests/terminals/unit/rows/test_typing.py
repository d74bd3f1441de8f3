"""Keys reach only a ready terminal and the dialog that the user saw, and an unknown outcome is reported as unknown."""

from types import SimpleNamespace

import pytest

from sot_tui.command_types.answers import AnswerDialog
from sot_tui.engine.terminals import dialogs, typist
from sot_tui.engine.terminals.capsule import capsule_client
from sot_tui.engine.terminals.capsule.capsule_client import CapsuleUnreachable
from sot_tui.engine.terminals.capsule.write_results import WriteRefused, WriteUnanswered
from sot_tui.engine.terminals.row import Row, TerminalPhase
from sot_tui.engine.terminals.row_screens import RowScreens
from sot_tui.engine.terminals.terminal_values import TerminalSnapshot
from sot_tui.wake.choices import OptionSelectionMethod, ParsedDialog
from sot_tui.wake.intake import InputIntake
from tests.support.fake_system import JumpingClock

pytestmark = [
    pytest.mark.guard,
    pytest.mark.shorten(dialogs, REREAD_SECS=0),
    pytest.mark.shorten(typist, KEY_SECS=0),
    pytest.mark.shorten(capsule_client, STILL_SECS=0.0006),
]


ASKED = ParsedDialog(("Run make?",), ("Yes", "No"), OptionSelectionMethod.NUMBER, body=("Run make?",))
OTHER = ASKED.replace(lines=("Run rm?",), body=("Run rm?",))
CUT = ASKED.replace(is_truncated=True)
MENU = ASKED.replace(method=OptionSelectionMethod.DOWN)


class Terminal:
    """One row and its connection. Each read shows the next of `screens`, and the last one stays."""

    def __init__(self, *screens, phase=TerminalPhase.READY, after_key=(None,), tall=None, error="", **state):
        self.row = Row("ws-1", "shop", "shop", "/", 1, phase=phase)
        self.client = self
        self.clock = JumpingClock()
        self.shown = list(screens)
        self.after_key = after_key
        self.tall = tall
        self.error = error
        self.state = {"lag": 0, "synchronizing": False, **state}
        self.typed = []
        self.lines = 24
        self.typist = None
        self.screens = RowScreens(lambda _: self, self.clock)

    def find_terminal(self, key):
        return self.row if key == "shop" else None

    def get_capsule_client(self, _key):
        return self

    async def fetch_screen_snapshot(self):
        self.clock.advance(0.1)
        screen = self.shown.pop(0) if self.shown[1:] else self.shown[0]
        return TerminalSnapshot(self.tall if self.tall and self.lines > 24 else screen, "ready", **self.state)

    async def fetch_terminal_status(self):
        self.clock.advance(2e-4)
        revision = self.shown.pop(0) if self.shown else 0
        return SimpleNamespace(cols=80, lines=self.lines, sized_by="", revision=revision)

    async def resize(self, _columns, lines, _who):
        self.lines = lines

    async def send_keys(self, keys):
        if not self.error:
            self.typed += (key.name for key in keys)
            self.shown = list(self.after_key)
            self.tall = None
        return self.error

    async def send_raw_input(self, data, *_, **__):
        if data in self.state:
            return self.state[data]()
        self.typed.append((data, len(self.shown)))
        return ""

    type_if_screen_unchanged = send_raw_input


@pytest.fixture(autouse=True)
def screens_are_dialogs(monkeypatch):
    monkeypatch.setattr(dialogs.choices, "parse_dialog", lambda screen: screen)


@pytest.mark.parametrize(
    ("screens", "options", "key", "typed", "sentence"),
    [
        ([ASKED], {}, "1", "1", "Answered “Yes”"),
        ([ASKED], {}, "0", "2", "Answered “No”"),
        ([ASKED], {}, "3", "", "has no option 3"),
        ([ASKED], {"phase": TerminalPhase.ENDING}, "1", "", "not ready"),
        ([ASKED], {"lag": 1}, "1", "", "still changing"),
        ([ASKED], {"synchronizing": True}, "1", "", "still changing"),
        ([ASKED], {"queued": 1}, "1", "", "not reading"),
        ([ASKED], {"intake": InputIntake(is_shown=False, silent_secs=3)}, "1", "", "has not shown"),
        ([ASKED], {"error": "input is full"}, "1", "", "input is full"),
        ([None], {}, "1", "", "too late"),
        ([OTHER], {}, "1", "", "too late"),
        ([OTHER], {}, "0", "", "too late"),
        ([ASKED.replace(lines=(*ASKED.lines, "And rm?"))], {}, "1", "", "too late"),
        ([OTHER, OTHER, ASKED, OTHER], {}, "1", "", "too late"),
        ([CUT] * 5, {}, "1", "", "does not show all"),
        ([CUT] * 5, {"tall": ASKED}, "0", "escape", "Answered “Esc”"),
        ([CUT] * 5, {"tall": ASKED}, "1", "1", "Answered “Yes”"),
        ([MENU], {"after_key": [MENU.replace(focused=1)]}, "2", "down enter", "Answered “No”"),
        ([MENU], {"after_key": [MENU]}, "2", "down", "did not follow"),
        ([MENU], {"after_key": [MENU.replace(focused=1, body=OTHER.body)]}, "2", "down", "did not follow"),
    ],
)
async def test_answer_goes_only_to_the_whole_dialog_that_was_seen(screens, options, key, typed, sentence):
    terminal = Terminal(*screens, **options)
    controller = dialogs.TerminalDialogController(terminal.clock)
    outcome = await controller.answer_dialog(terminal, AnswerDialog("shop", key, ASKED.lines))
    assert sentence in outcome.message
    assert (terminal.typed, outcome.succeeded, terminal.lines) == (typed.split(), "Answered" in sentence, 24)


async def test_answer_pressed_twice_sends_the_dialog_one_key():
    terminal = Terminal(ASKED, after_key=[ASKED, ASKED, ASKED, OTHER])
    controller = dialogs.TerminalDialogController(terminal.clock)
    outcomes = [
        await controller.answer_dialog(terminal, AnswerDialog(row, "1", ASKED.lines)) for row in ("shop", "shop", "x")
    ]
    assert ([outcome.succeeded for outcome in outcomes], terminal.typed) == ([True, False, False], ["1"])


async def test_dialog_that_is_cut_off_even_in_a_tall_terminal_is_not_offered():
    terminal = Terminal(*[CUT] * 4)
    content = await dialogs.TerminalDialogController(terminal.clock).read_dialog(terminal, "shop", enlarge=True)
    assert content.error == dialogs.DIALOG_CUT_OFF


def lose_connection():
    raise CapsuleUnreachable("gone")


@pytest.mark.parametrize(
    ("failures", "enter", "outcome", "typed"),
    [
        ({}, True, "sent", [b"hi", b"\r"]),
        ({}, False, "not_sent", [b"hi"]),
        ({b"hi": lambda: "full"}, True, "capsule_input_failed", []),
        ({b"hi": lose_connection}, True, "capsule_input_unknown", []),
        ({b"\r": lambda: "full"}, True, "not_sent", [b"hi"]),
        ({b"\r": lose_connection}, True, "unknown", [b"hi"]),
    ],
)
async def test_result_says_how_far_typing_got(failures, enter, outcome, typed):
    terminal = Terminal()
    terminal.state = failures
    result = await RowScreens(lambda _: terminal, terminal.clock).type_input("shop", b"hi", enter=enter)
    assert (getattr(result, "enter", None) or result.code, [data for data, _ in terminal.typed]) == (outcome, typed)


async def test_enter_waits_while_the_screen_still_changes():
    terminal = Terminal(*range(1, 9))
    await RowScreens(lambda _: terminal, terminal.clock).type_input("shop", b"hi", enter=True)
    assert terminal.typed == [(b"hi", 8), (b"\r", 0)]


async def test_nothing_is_typed_if_the_agent_is_not_ready():
    terminal = Terminal(phase=TerminalPhase.STARTING)
    screens = RowScreens(lambda _: terminal, terminal.clock)
    assert (await screens.type_input("shop", b"hi", enter=True)).code == "capsule_not_ready"
    assert await screens.type_if_screen_unchanged("shop", b"hi", None) == WriteRefused("the row is not ready")
    assert terminal.typed == []
    terminal = Terminal()
    terminal.state = {b"hi": lose_connection}
    assert await screens.type_if_screen_unchanged("shop", b"hi", None) == WriteUnanswered()


async def test_reading_the_screen_over_a_lost_connection_is_an_error():
    terminal = Terminal()
    terminal.fetch_screen_snapshot = lose_connection
    controller = dialogs.TerminalDialogController(terminal.clock)
    screens = RowScreens(lambda _: terminal, terminal.clock)
    assert ((await controller.read_dialog(terminal, "shop")).error, (await screens.read_screen("shop")).message) == (
        "gone",
        "gone",
    )
    terminal.client = None
    assert (await screens.read_screen("shop")).code == "capsule_not_ready"
